// The package's chaos options, and the controls `evict` and `wait`.
import assert from "node:assert/strict";
import { test } from "node:test";
import kafkajs from "kafkajs";
import { start, startCluster } from "ottla";

/** @type {(url: string) => Promise<{seed: number, kinds: string[], text: string}>} */
const chaosOf = async (url) => JSON.parse(await (await fetch(`${url}/control/chaos`)).text());

test("wait and evict follow a group", async (t) => {
  const broker = await start({}, { topics: ["orders"] });
  const kafka = new kafkajs.Kafka({ brokers: [broker.bootstrapServers], logLevel: kafkajs.logLevel.NOTHING });
  const consumer = kafka.consumer({ groupId: "billing", maxWaitTimeInMs: 100 });
  t.after(() => consumer.disconnect().finally(broker.stop));
  await consumer.subscribe({ topics: ["orders"] });
  await consumer.run({ eachMessage: async () => {} });
  await broker.wait("billing", { members: 1, caughtUp: true, topics: ["orders"], timeoutMs: 120_000 });
  await assert.rejects(broker.wait("billing", { members: 0, timeoutMs: 100 }), /billing/);
  await assert.rejects(broker.evict("billing", "nobody"), /nobody/);
  assert.equal((await broker.evict("billing")).length, 1);
});

test("the variable enables chaos, and its seed survives a restart", async (t) => {
  process.env.OTTLA_CHAOS = "7";
  const [broker, calm] = await Promise.all([start(), start({}, { chaos: false })]);
  delete process.env.OTTLA_CHAOS;
  t.after(() => Promise.all([broker.stop(), calm.stop()]));
  await broker.restart();
  assert.equal((await chaosOf(broker.adminUrl)).seed, 7);
  assert.match(await broker.report(), /ottla: chaos:\n.+\nTo repeat this run, set OTTLA_CHAOS=7$/s);
  assert.doesNotMatch(await calm.report(), /chaos/i);
  await assert.rejects(start({}, { chaos: -1 }), /chaos is -1/);
});

test("a cluster that injected no fault warns once", async (t) => {
  const cluster = await startCluster(1, {}, { chaos: 9, chaosOnly: ["evict"] });
  const { seed, kinds, text } = await chaosOf(cluster.adminUrls[0]);
  const warn = t.mock.method(process, "emitWarning", () => {});
  await cluster.stop();
  await cluster.stop();
  assert.deepEqual([seed, kinds], [9, ["evict"]]);
  assert.deepEqual(warn.mock.calls.map((call) => call.arguments[0]), [`ottla: ${text.trimEnd()}`]);
});
