// The package's test controls, as far as the recipes do not use them.
import assert from "node:assert/strict";
import { test } from "node:test";
import kafkajs from "kafkajs";
import { start, startCluster } from "ottla";

const AWKWARD = 'a "b" \\ {ü}';
const SASL = {
  listeners: "SASL_PLAINTEXT://127.0.0.1:0",
  "inter.broker.listener.name": "SASL_PLAINTEXT",
  "sasl.enabled.mechanisms": "PLAIN",
  "sasl.mechanism.inter.broker.protocol": "PLAIN",
  "listener.name.sasl_plaintext.plain.sasl.jaas.config":
    'org.apache.kafka.common.security.plain.PlainLoginModule required username="ann" password="s:ü" user_ann="s:ü";',
};
const ORDER = { topic: "orders", messages: [{ value: "paid" }] };

/** @param {{bootstrapServers: string}} server */
const kafka = (server) =>
  new kafkajs.Kafka({ brokers: server.bootstrapServers.split(","), logLevel: kafkajs.logLevel.NOTHING });
/** @type {(url: string) => Promise<object[]>} */
const listed = async (url) => JSON.parse(await (await fetch(`${url}/control/faults`)).text()).faults;

test("every field of a fault arrives", async (t) => {
  const broker = await start();
  t.after(broker.stop);
  await broker.fault("Fetch", { topic: "orders", partition: 0, clientId: AWKWARD, delayMs: 2000, times: 3 });
  await broker.fault("Heartbeat", { group: "billing", disconnect: true, loseReply: false, forMs: 3_600_000 });
  await broker.fault("EndTxn", { transactionalId: "till", loseReply: true });
  const expected = [
    { api: "Fetch", topic: "orders", partition: 0, client_id: AWKWARD, delay_ms: 2000, times: 3 },
    { api: "Heartbeat", group: "billing", disconnect: true, for_ms: 3_600_000 },
    { api: "EndTxn", transactional_id: "till", lose_reply: true },
  ];
  const faults = await listed(broker.adminUrl);
  assert.deepEqual(faults, expected.map((fields, at) => ({ ...faults[at], ...fields })));
  await broker.clearFaults();
  assert.deepEqual(await listed(broker.adminUrl), []);
});

test("disposal removes its fault alone and keeps the hits", async (t) => {
  const broker = await start();
  const producer = kafka(broker).producer();
  t.after(() => producer.disconnect().finally(broker.stop));
  await producer.connect();
  const other = await broker.fault("Fetch", { disconnect: true });
  const fault = await broker.fault("Produce", { delayMs: 1 });
  await producer.send(ORDER);
  await fault[Symbol.asyncDispose]();
  await producer.send(ORDER);
  await fault.remove();
  assert.deepEqual([await fault.hits(), await other.hits(), (await listed(broker.adminUrl)).length], [1, 0, 1]);
});

test("a fault that is gone has no hits and needs no removal", async (t) => {
  const broker = await start();
  t.after(broker.stop);
  for (const end of [broker.clearFaults, broker.reset, broker.restart, broker.kill]) {
    const fault = await broker.fault("Produce", { disconnect: true });
    await end();
    await fault.remove();
    await assert.rejects(fault.hits(), /are gone/);
  }
});

test("a handle from before a restart leaves new faults alone", async (t) => {
  const broker = await start();
  t.after(broker.stop);
  const fault = await broker.fault("Produce", { disconnect: true });
  await broker.restart();
  await broker.fault("Produce", { disconnect: true });
  await fault.remove();
  assert.equal((await listed(broker.adminUrl)).length, 1);
});

test("a refusal has the reason", async (t) => {
  const broker = await start();
  t.after(broker.stop);
  await assert.rejects(broker.fault("Produse", { disconnect: true }), /Produse.*Produce/);
  // @ts-expect-error: a mistyped field
  await assert.rejects(broker.fault("Produce", { disconnect: true, topik: "orders" }), /topik/);
  await assert.rejects(broker.restore("absent"), /absent/);
});

test("a fenced producer cannot commit", async (t) => {
  const broker = await start();
  const producer = kafka(broker).producer({ transactionalId: "till" });
  t.after(() => producer.disconnect().finally(broker.stop));
  await producer.connect();
  const transaction = await producer.transaction();
  await transaction.send(ORDER);
  await broker.fence("till");
  await assert.rejects(transaction.commit(), { type: "INVALID_PRODUCER_EPOCH" });
});

test("a broker with SASL needs a login", async (t) => {
  const broker = await start(SASL);
  t.after(broker.stop);
  await assert.rejects(broker.clearFaults());
  broker.login("ann", "s:ü");
  assert.equal(await (await broker.fault("Produce", { disconnect: true })).hits(), 0);
});

test("leaders and coordinators move", async (t) => {
  const cluster = await startCluster();
  const [admin, producer] = [kafka(cluster).admin(), kafka(cluster).producer({ transactionalId: "till" })];
  t.after(() => Promise.all([admin.disconnect(), producer.disconnect()]).finally(cluster.stop));
  await Promise.all([admin.connect(), producer.connect()]);
  await admin.createTopics({ topics: [{ topic: "orders" }] });
  // The coordinators exist once a client has needed them.
  await Promise.all([admin.describeGroups(["billing"]), producer.transaction()]);
  const leader = async () => (await admin.fetchTopicMetadata({ topics: ["orders"] })).topics[0].partitions[0].leader;

  const before = await leader();
  assert.notEqual(await cluster.moveLeader("orders", 0), before);
  assert.equal(await cluster.moveLeader("orders", 0, before), before);
  for (const of of [{ group: "billing" }, { transactionalId: "till" }]) {
    const to = (((await cluster.moveCoordinator(of)) + 1) % 3) + 1;
    assert.equal(await cluster.moveCoordinator(of, to), to);
  }
  assert.equal(cluster.adminUrls.length, 3);
});
