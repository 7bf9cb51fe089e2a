"use strict";

const assert = require("node:assert/strict");
const { after, afterEach, before, beforeEach, describe, it } = require("node:test");
const { reportFailures, start, startCluster } = require("../../../src/packages/node");

const LONG = 9007199254740993n;
const BINARY = Buffer.from([0, 255, 254, 10]);
const SASL = {
  "listeners": "SASL_PLAINTEXT://127.0.0.1:0",
  "inter.broker.listener.name": "SASL_PLAINTEXT",
  "sasl.enabled.mechanisms": "PLAIN",
  "sasl.mechanism.inter.broker.protocol": "PLAIN",
  "listener.name.sasl_plaintext.plain.sasl.jaas.config": "org.apache.kafka.common.security.plain.PlainLoginModule required username=\"ann\" password=\"a\" user_ann=\"a\";",
};
const values = (records) => records.map((record) => record.value);

describe("records and produce", () => {
  let broker;
  before(async () => (broker = await start({}, { seed: process.env.SEED })));
  after(() => broker.stop());
  reportFailures(afterEach, beforeEach);

  it("keep bytes, text, empty fields and tombstones", async () => {
    const view = new Uint8Array([9, ...BINARY]).subarray(1);
    for (const value of [view, 'é "\n🙂', "", "123", null, false]) await broker.produce("plain", { key: value, value });
    const records = await broker.records("plain");
    const expected = [BINARY, 'é "\n🙂', "", "123", null, "false"];
    assert.deepEqual([records.map((record) => record.key), values(records)], [expected, expected]);
    assert.deepEqual([records[0].valueBytes, records[0].keyText], [BINARY, "\0\ufffd\ufffd\n"]);
    assert.deepEqual([records[2].valueBytes, records[4].valueBytes, records[4].valueText], [Buffer.alloc(0), null, null]);
  });

  it("keep headers, the partition and the time", async () => {
    const headers = [["a", "1"], ["binary", BINARY], ["none", null], ["a", "é"]];
    const begin = Date.now();
    assert.deepEqual(await broker.produce("wide", { headers, partition: 2 }), { partition: 2, offset: 0 });
    const [record] = await broker.records("wide");
    assert.deepEqual([record.topic, record.partition, record.offset], ["wide", 2, 0]);
    assert.ok(Math.abs(record.timestamp - begin) < 3_600_000);
    assert.deepEqual(record.rawHeaders, headers.map(([name, value]) => [name, value && Buffer.from(value)]));
    assert.deepEqual([record.headers.a, record.headers.none], ["é", null]);
  });

  it("round no number", async () => {
    await broker.produce("numbers", { value: { id: LONG, in: new Set([-LONG]), by: new Map([["é", 0.1]]) } });
    await broker.produce("numbers", { value: '[19.90, 1e3, -0.0, 0.1234567890123456789012, 1e400, "9007199254740993\\""]' });
    const [first, second] = await broker.records("numbers");
    assert.equal(first.valueText, '{"id":9007199254740993,"in":[-9007199254740993],"by":{"é":0.1}}');
    assert.deepEqual(first.value, { id: LONG, in: [-LONG], by: { é: 0.1 } });
    assert.deepEqual(second.value, [19.9, 1000, -0, "0.1234567890123456789012", "1e400", '9007199254740993"']);
    await broker.produce("numbers", { value: second.value });
    assert.deepEqual((await broker.records("numbers"))[2].value, second.value);
  });

  it("use the topic's schema", async () => {
    const payment = { id: LONG, amount: "12345678901234567890.10" };
    await broker.produce("payments", { value: payment });
    await broker.produce("payments", { value: Buffer.from([0, 0, 0, 0, 1, 255]) });
    await assert.rejects(broker.produce("payments", { value: { id: "x" } }), /does not match schema 1/);
    const [good, corrupt] = await broker.records("payments");
    assert.deepEqual([good.value, good.valueBytes[0]], [payment, 0]);
    assert.throws(() => corrupt.value, /the value at offset 1 of payments-0 cannot be decoded: ./);
    assert.equal(corrupt.valueBytes.length, 6);
    assert.deepEqual([good.keySchemaId, good.valueSchemaId], [null, 1]);
  });

  it("do not decode plain JSON in a topic with a subject", async () => {
    await broker.produce("payments", { value: Buffer.from('{"id":1}') });
    const [record] = await broker.records("payments");
    assert.throws(() => record.value, /it has no schema id/);
    assert.deepEqual([record.valueText, record.valueSchemaId], ['{"id":1}', null]);
  });

  it("set a timestamp", async () => {
    const yesterday = Date.now() - 86_400_000;
    for (const timestamp of [yesterday, new Date(yesterday + 1)]) await broker.produce("events", { timestamp });
    await assert.rejects(broker.produce("events", { timestamp: new Date("soon") }), /the timestamp is Invalid Date/);
    assert.deepEqual((await broker.records("events")).map((record) => record.timestamp), [yesterday, yesterday + 1]);
  });

  it("filter by key and header, and wait for a record", async () => {
    const waiting = broker.records("filtered", { count: 1, key: { id: LONG }, headers: { trace: BINARY } });
    await broker.produce("filtered", { key: "a", value: "one", headers: { trace: BINARY } });
    await broker.produce("filtered", { key: { id: LONG }, value: "two", headers: { trace: null } });
    await broker.produce("filtered", { key: { id: LONG }, value: "three", headers: { trace: BINARY } });
    assert.deepEqual(values(await waiting), ["three"]);
    assert.deepEqual(values(await broker.records("filtered", { key: "a" })), ["one"]);
    assert.deepEqual(values(await broker.records("filtered", { headers: { trace: null } })), ["two"]);
  });

  it("explain a timeout, and never return a truncated list", async () => {
    await broker.produce("invoice", { value: "misplaced" });
    const explanation = /^Error: Expected 1 record in topic "invoices", but found 0 within 1 ms\.\n.*invoice\b/s;
    await assert.rejects(broker.records("invoices", { count: 1, timeoutMs: 1 }), explanation);
    await assert.rejects(broker.records("many", { fromBeginning: true }), /limited to 10000 records/);
  });

  it("reject arguments that would silently mean something else", async () => {
    await assert.rejects(broker.records("plain", 1), /the query is 1: expected \{ count,/);
    await assert.rejects(broker.produce("plain", "text"), /the record is 'text': expected \{ key,/);
    await assert.rejects(broker.produce("plain", { items: 2 }), /there is no option items/);
    await assert.rejects(broker.produce("plain", { value: { price: NaN } }), /NaN cannot be written as JSON/);
    await assert.rejects(broker.produce("plain", { value: { raw: BINARY } }), /the field raw has bytes/);
    await assert.rejects(broker.produce("plain", { headers: { attempt: 1 } }), /the header attempt is 1/);
  });

  for (const own of ["first", "second"]) {
    it(`see only the records of the ${own} test`, async (t) => {
      await broker.produce("shared", { value: own });
      assert.deepEqual(values(await broker.records("shared")), [own]);
      assert.equal((await broker.records("shared", { fromBeginning: true }))[0].value, "first");
      // node:test then runs no `afterEach`, and the next test must still get its own start.
      if (own === "first") t.skip();
    });
  }

  it("leave out the seed, also after a reset or a restore", async (t) => {
    const own = await start({}, { seed: process.env.SEED });
    t.after(own.stop);
    await own.snapshot("seeded");
    for (const rewind of [() => {}, own.reset, () => own.restore("seeded")]) {
      await rewind();
      await own.produce("seeded", { value: "new" });
      assert.deepEqual(values(await own.records("seeded")), ["new"]);
      assert.deepEqual(values(await own.records("seeded", { fromBeginning: true })), ["old", "new"]);
    }
  });

  it("keep the order of many concurrent writes", async () => {
    const sent = Array.from({ length: 200 }, (_, at) => `${at}`);
    await Promise.all(sent.map((value) => broker.produce("ordered", { value })));
    for (const records of await Promise.all(sent.slice(0, 30).map(() => broker.records("ordered")))) {
      assert.deepEqual(values(records), sent);
    }
  });

  it("leave out the seed after a login", async (t) => {
    const own = await start(SASL, { seed: process.env.SEED });
    t.after(own.stop);
    own.login("ann", "a");
    await own.produce("seeded", { value: "new" });
    assert.deepEqual(values(await own.records("seeded")), ["new"]);
  });

  it("explain a pending call in the report of a test that the runner has ended", async () => {
    let afterTest;
    reportFailures((hook) => (afterTest = hook));
    const waiting = broker.records("late", { count: 1 });
    await broker.produce("lately", { value: "misplaced" });
    const lines = [];
    await afterTest({ name: "slow", error: new Error("timeout"), diagnostic: (line) => lines.push(line) });
    assert.match(lines.join("\n"), /still waiting for records:\n  Expected 1 record in topic "late", but found 0 so far\..*lately/s);
    await broker.produce("late", { value: "v" });
    await waiting;
  });

  it("work on a cluster", async (t) => {
    const cluster = await startCluster(3, {}, { seed: process.env.SEED });
    t.after(cluster.stop);
    for (const partition of [0, 1, 2]) await cluster.produce("wide", { value: `${partition}`, partition });
    assert.deepEqual(values(await cluster.records("wide", { count: 3 })).sort(), ["0", "1", "2"]);
    assert.deepEqual(await cluster.records("seeded"), []);
  });
});

it("records never returns an earlier test's records if a node is down", async (t) => {
  const cluster = await startCluster(3, { "default.replication.factor": 3 });
  t.after(cluster.stop);
  let beforeTest;
  reportFailures(() => {}, (hook) => (beforeTest = hook));
  await cluster.produce("orders", { value: "first" });
  await cluster.kill(3);
  await beforeTest(t);
  await cluster.produce("orders", { value: "second" });
  await cluster.restart(3);
  assert.deepEqual(values(await cluster.records("orders")), ["second"]);
  await cluster.pause(3);
  await beforeTest(t);
  await assert.rejects(cluster.records("orders"), /the test's start is unknown/);
  await cluster.resume(3);
  assert.deepEqual(await cluster.records("orders"), []);
});
