const { after, afterEach, before, describe, test } = require("node:test");

require("./failing")({ afterAll: after, afterEach, beforeAll: before, describe, test: (name, body) => test(name, body) });
