"use strict";

const assert = require("node:assert/strict");
const { spawn } = require("node:child_process");
const { test } = require("node:test");
const { start } = require("../../../src/packages/node");

test("checkout", async (t) => {
  const broker = await start({}, { topics: ["carts", "orders", "orders.dlq"] });
  const service = spawn(process.env.CHECKOUT, [broker.bootstrapServers], { stdio: ["pipe", "ignore", "inherit"] });
  t.after(() => (service.kill(), broker.stop()));

  await broker.produce("carts", { key: "c1", value: { id: 9007199254740993n, cents: 1999 } });
  const [order] = await broker.records("orders", { count: 1 });
  assert.deepEqual([order.key, order.value], ["c1", { cart: 9007199254740993n, total: "19.99" }]);
  await broker.wait("checkout", { caughtUp: true });
  assert.equal((await broker.records("orders")).length, 1);
  assert.deepEqual(await broker.records("orders.dlq"), []);
});
