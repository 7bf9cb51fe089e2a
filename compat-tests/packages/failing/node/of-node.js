const { after, afterEach, before, beforeEach, describe, test } = require("node:test");

const hooks = { afterAll: after, afterEach, beforeAll: before, beforeEach };
require("./failing")({ ...hooks, describe, test: (name, body) => test(name, body) });
