// Writes and reads orders with Confluent's serializers or with those of kafkajs. compat/suites/schema_registry/languages.py
// has the protocol. The records travel by kafkajs in both cases.
"use strict";
const fs = require("node:fs");
const path = require("node:path");
const { Kafka, Partitioners, logLevel } = require("kafkajs");

const work = JSON.parse(fs.readFileSync(0, "utf8"));
const file = (name) => fs.readFileSync(path.join(work.schemas, name));

function confluent() {
  const sr = require("@confluentinc/schemaregistry");
  const { create, createFileRegistry, createMutableRegistry, fromBinary } = require("@bufbuild/protobuf");
  const { FileDescriptorSetSchema } = require("@bufbuild/protobuf/wkt");
  const registry = createMutableRegistry(createFileRegistry(fromBinary(FileDescriptorSetSchema, file("descriptors"))));
  const name = { AVRO: "Avro", JSON: "Json", PROTOBUF: "Protobuf" };
  const make = (job, kind, config) => {
    const client = new sr.SchemaRegistryClient({ baseURLs: [work.registry] });
    const own = { JSON: { validate: true }, PROTOBUF: { registry } }[job.type];
    return new sr[name[job.type] + kind](client, sr.SerdeType.VALUE, { ...config, ...own });
  };
  return {
    async encode(job) {
      const serializer = make(job, "Serializer", {
        autoRegisterSchemas: job.how === "register",
        useLatestVersion: job.how === "latest" || job.how === "header",
        ...(job.how === "header" && { schemaIdSerializer: sr.HeaderSchemaIdSerializer }),
      });
      const headers = {};
      const order = job.type === "PROTOBUF" ? create(registry.getMessage(job.message), job.order) : job.order;
      return { value: await serializer.serialize(job.topic, order, headers), headers };
    },
    decode: (job, { value, headers }) => make(job, "Deserializer", {}).deserialize(job.topic, value, headers),
  };
}

function kafkajs() {
  const { SchemaRegistry } = require("@kafkajs/confluent-schema-registry");
  // Its validator knows draft 7 alone, and Go's client writes 2020-12.
  const make = () => new SchemaRegistry({ host: work.registry }, { JSON: { validateSchema: false, strict: false } });
  const languages = {
    AVRO: ["avsc", "shop.Customer"],
    JSON: ["json", "customer.json"],
    PROTOBUF: ["proto", "customer.proto"],
  };
  async function register(client, { type, topic }) {
    const [suffix, name] = languages[type];
    const subject = `customer.${suffix}`;
    await client.register({ type, schema: file(subject).toString() }, { subject });
    const order = { type, schema: file(`order.${suffix}`).toString(), references: [{ name, subject, version: 1 }] };
    return (await client.register(order, { subject: `${topic}-value` })).id;
  }
  return {
    async encode(job) {
      const client = make();
      const id = await (job.how === "register" ? register(client, job) : client.getLatestSchemaId(`${job.topic}-value`));
      return { value: await client.encode(id, job.order) };
    },
    decode: (job, { value }) => make().decode(value),
  };
}

async function firstRecords(kafka, topics) {
  const consumer = kafka.consumer({ groupId: `${work.client}-${process.pid}`, maxWaitTimeInMs: 100 });
  const records = new Map();
  await consumer.connect();
  await consumer.subscribe({ topics, fromBeginning: true });
  await new Promise((resolve, reject) => {
    const eachMessage = async ({ topic, message }) => records.set(topic, message).size === topics.length && resolve();
    consumer.run({ eachMessage }).catch(reject);
  });
  await consumer.disconnect();
  return records;
}

async function main() {
  const client = { "confluent-node": confluent, kafkajs }[work.client]();
  const kafka = new Kafka({ brokers: [work.bootstrap], logLevel: logLevel.NOTHING });
  const producer = kafka.producer({ createPartitioner: Partitioners.DefaultPartitioner });
  const records = work.action === "read" && (await firstRecords(kafka, work.jobs.map((job) => job.topic)));
  await producer.connect();
  async function run(job) {
    if (records) {
      const { item, count, customer } = await client.decode(job, records.get(job.topic));
      return { item, count, customer: { name: customer.name } };
    }
    const message = await client.encode(job);
    if (work.action === "write") await producer.send({ topic: job.topic, messages: [message] });
    return null;
  }
  const results = {};
  for (const job of work.jobs) results[job.topic] = await run(job).catch((error) => String(error.stack ?? error));
  await producer.disconnect();
  console.log(JSON.stringify(results));
}

main();
