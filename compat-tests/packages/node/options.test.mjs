// The package's options, and what a reset or restore keeps.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { pathToFileURL } from "node:url";
import kafkajs from "kafkajs";
import { start, startCluster } from "ottla";

/** @typedef {{bootstrapServers: string}} Server */

/** @param {Server} server */
const kafka = (server) =>
  new kafkajs.Kafka({ brokers: server.bootstrapServers.split(","), logLevel: kafkajs.logLevel.NOTHING });

/** @type {(server: Server, topic: string) => Promise<void>} */
async function send(server, topic) {
  const producer = kafka(server).producer();
  await producer.connect();
  await producer.send({ topic, messages: [{ value: "paid" }] }).finally(() => producer.disconnect());
}

/**
 * The records in each partition of each topic.
 * @param {Server} server
 */
async function counts(server) {
  const admin = kafka(server).admin();
  await admin.connect();
  const topics = (await admin.listTopics()).filter((topic) => !topic.startsWith("_"));
  const entries = [];
  for (const topic of topics) {
    entries.push([topic, (await admin.fetchTopicOffsets(topic)).map(({ low, high }) => Number(high) - Number(low))]);
  }
  await admin.disconnect();
  return Object.fromEntries(entries);
}

test("a broker and a cluster declare state and serve the UI", async (t) => {
  const directory = mkdtempSync(join(tmpdir(), "a seed "));
  t.after(() => rmSync(directory, { recursive: true }));
  const seed = join(directory, "seed.yaml");
  writeFileSync(seed, "topics: [{name: seeded, records: [{key: a, value: b}]}]\n");
  const broker = await start({}, { topics: ["orders:2", "audit"], seed, ui: true });
  t.after(broker.stop);
  const cluster = await startCluster(1, {}, { topics: { orders: 2, audit: 1 }, seed: pathToFileURL(seed), ui: true });
  t.after(cluster.stop);
  await broker.restart();
  for (const server of [broker, cluster]) {
    assert.deepEqual(await counts(server), { orders: [0, 0], audit: [0], seeded: [1] });
  }
  for (const url of [broker.adminUrl, ...cluster.adminUrls]) assert.equal((await fetch(url)).status, 200);
});

test("a variable switches the UI on", async (t) => {
  t.after(() => delete process.env.OTTLA_UI);
  for (const value of ["0", "1"]) {
    process.env.OTTLA_UI = value;
    const broker = await start();
    t.after(broker.stop);
    assert.equal((await fetch(broker.adminUrl)).ok, value === "1");
  }
});

test("a mistyped option is refused with what is allowed", async (t) => {
  const allowed = /no option topic; allowed: asVersion, schemaRegistry, topics, seed, ui/;
  // @ts-expect-error: a mistyped option
  await assert.rejects(start({}, { topic: ["orders"] }), allowed);
  // @ts-expect-error: a mistyped option
  await assert.rejects(startCluster(3, {}, { topic: ["orders"] }), allowed);
  // @ts-expect-error: topics of another type
  await assert.rejects(start({}, { topics: [{ name: "orders" }] }), /topics is .*name: 'orders'.*expected/);
  await assert.rejects(start({ ui: true }), /ui is an option/);
  const broker = await start({}, { asVersion: undefined, seed: undefined });
  t.after(broker.stop);
  // @ts-expect-error: a mistyped option
  await assert.rejects(broker.reset({ keep_topics: true }), /no option keep_topics; allowed: keepTopics/);
});

test("reset and stop serve as hooks, which get a context or are asked for their parameters", async (t) => {
  const broker = await start();
  t.after(broker.stop);
  t.beforeEach(broker.reset);
  await send(broker, "orders");
  await t.test("after the reset", async () => assert.deepEqual(await counts(broker), {}));
  assert.deepEqual([broker.reset.length, broker.stop.length], [0, 0]);
  // Vitest and Playwright read the parameters from the source.
  assert.match(`${broker.reset}`, /^[^(]*\(\)/);
});

test("a reset and a restore can keep topics, and a snapshot survives a restart", async (t) => {
  const broker = await start();
  t.after(broker.stop);
  await send(broker, "orders");
  await broker.snapshot("one");
  await broker.restart();
  await send(broker, "later");
  await broker.reset({ keepTopics: true });
  assert.deepEqual(await counts(broker), { orders: [0], later: [0] });
  await broker.restore("one", { keepTopics: true });
  assert.deepEqual(await counts(broker), { orders: [1], later: [0] });
  await broker.restore("one");
  assert.deepEqual(await counts(broker), { orders: [1] });
});

test("a fault selects a node", async (t) => {
  const broker = await start();
  t.after(broker.stop);
  await broker.fault("Produce", { node: 1, disconnect: true });
  assert.equal(JSON.parse(await (await fetch(`${broker.adminUrl}/control/faults`)).text()).faults[0].node, 1);
});
