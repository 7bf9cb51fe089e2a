// Holds a broker: see compat/holders.py.
const { createInterface } = require("node:readline");
const { start, startCluster } = require("ottla");

const words = process.argv.slice(2);
const settings = Object.fromEntries(words.flatMap((key, at) => (at % 2 ? [] : [[key, words[at + 1]]])));
const { NODES, AS_VERSION, SCHEMA_REGISTRY, STRICT } = process.env;
const strict = STRICT ? STRICT === "true" : undefined;
const options = { asVersion: AS_VERSION, schemaRegistry: Boolean(SCHEMA_REGISTRY), strict };
(NODES ? startCluster(Number(NODES), settings, options) : start(settings, options)).then(async (broker) => {
  console.log(broker.bootstrapServers);
  for await (const line of createInterface({ input: process.stdin })) {
    if (line === "end") break;
    const [action, node] = line.replace("clear", "clearFaults").split(" ");
    try {
      if (action === "registry") console.log(broker.schemaRegistryUrl);
      else console.log((await Reflect.get(broker, action)(Number(node))) ?? "");
    } catch (error) {
      console.log(`error: ${error}`);
    }
    console.log("idle");
  }
  process.stdin.destroy();
});
