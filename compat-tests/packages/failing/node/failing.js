// Tests that fail on purpose, under each runner: see compat/failed_tests.py.
const assert = require("node:assert/strict");
const { Kafka, logLevel } = require("kafkajs");
const { reportFailures, start, startCluster } = require("ottla");

const SETTINGS = { nonsense: 1 };
const TIMEOUT_MS = 120_000;

async function beRefused(server, name) {
  const clientId = `client-${name}`;
  const kafka = new Kafka({ brokers: [server.bootstrapServers], clientId, logLevel: logLevel.NOTHING });
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic: "orders", messages: [{ value: "placed" }], acks: 1 });
  await server.fault("Produce", { error: "TOPIC_AUTHORIZATION_FAILED" });
  await assert.rejects(producer.send({ topic: "orders", messages: [{ value: "paid" }] }));
  await producer.disconnect();
}

module.exports = ({ afterAll, afterEach, beforeAll, beforeEach, describe, test }) => {
  reportFailures(afterEach, beforeEach);

  for (const [name, begin] of Object.entries({ passes: start, own: start, cluster: (it) => startCluster(1, it) })) {
    describe(`with a new broker: ${name}`, () => {
      let server;
      afterAll(() => server?.stop(), TIMEOUT_MS);
      test(name, async () => {
        server = await begin(SETTINGS);
        await beRefused(server, name);
        assert.match(await server.report(), new RegExp(`client-${name}`));
        if (name !== "passes") throw new Error("on purpose");
      }, TIMEOUT_MS);
    });
  }

  test("stopped", async () => {
    const broker = await start(SETTINGS);
    await beRefused(broker, "stopped");
    await broker.stop();
    throw new Error("on purpose");
  }, TIMEOUT_MS);

  describe("with a shared broker", () => {
    let broker;
    beforeAll(async () => void (broker = await start(SETTINGS)), TIMEOUT_MS);
    afterAll(() => broker.stop(), TIMEOUT_MS);
    test("a reset", () => broker.reset(), TIMEOUT_MS);
    test("earlier", async () => {
      const brokers = [broker.bootstrapServers];
      const producer = new Kafka({ brokers, clientId: "earlier-client", logLevel: logLevel.NOTHING }).producer();
      await producer.connect();
      const [sent] = await producer.send({ topic: "orders", messages: [{ value: "old" }] });
      await producer.disconnect();
      assert.equal(sent.baseOffset, "0");
    }, TIMEOUT_MS);
    test("shared", async () => {
      await beRefused(broker, "shared");
      throw new Error("on purpose");
    }, TIMEOUT_MS);
  });
};
