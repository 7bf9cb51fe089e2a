// Testcontainers' module starts the image that $IMAGE names; a group reads the $VALUE that was written.
const { KafkaContainer } = require("@testcontainers/kafka");
const { RedpandaContainer } = require("@testcontainers/redpanda");
const { Kafka, logLevel } = require("kafkajs");
// package.json pins 12.2.1, because later versions ignore the wait strategy that these two modules pass on.
const { Wait } = require("testcontainers");

function define(mode = "", image = "") {
  if (mode === "redpanda") return new RedpandaContainer(image);
  // Podman 4.3 reports the port that an image exposes as one to be published, and the module waits for that.
  const definition = new KafkaContainer(image).withExposedPorts(9092).withStartupTimeout(60_000);
  // Without a strategy, the module returns before it has launched the broker.
  definition.withWaitStrategy(Wait.forListeningPorts());
  if (mode === "registry") definition.withEnvironment({ OTTLA_SCHEMA_REGISTRY: "8081" }).withExposedPorts(8081);
  return mode === "kraft" ? definition.withKraft() : definition;
}

async function main() {
  const { MODE: mode, IMAGE: image, VALUE: value = "" } = process.env;
  const container = await define(mode, image).start();
  console.log("started");
  if (mode === "registry" || mode === "redpanda") {
    const answer = await fetch(`http://${container.getHost()}:${container.getMappedPort(8081)}/subjects`);
    console.log("subjects", (await answer.text()).trim());
  }
  const port = container.getMappedPort(mode === "redpanda" ? 9092 : 9093);
  const kafka = new Kafka({ brokers: [`${container.getHost()}:${port}`], logLevel: logLevel.ERROR });

  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic: "orders", messages: [{ value }] });
  await producer.disconnect();

  const consumer = kafka.consumer({ groupId: "readers", maxWaitTimeInMs: 100 });
  await consumer.subscribe({ topic: "orders", fromBeginning: true });
  const read = await new Promise((resolve, reject) => {
    consumer.run({ eachMessage: async ({ message }) => resolve(message.value) }).catch(reject);
  });
  console.log(`read ${read}`);
  await consumer.disconnect();
  await container.stop();
}

main();
