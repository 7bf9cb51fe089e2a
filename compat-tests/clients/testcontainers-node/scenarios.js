// Testcontainers' module starts the image that $IMAGE names; a group reads the $VALUE that was written.
const { KafkaContainer } = require("@testcontainers/kafka");
const { Kafka, logLevel } = require("kafkajs");

async function main() {
  const { MODE: mode, IMAGE: image = "", VALUE: value = "" } = process.env;
  // Podman 4.3 reports the port that an image exposes as one to be published, and the module waits for that.
  const definition = new KafkaContainer(image).withExposedPorts(9092).withStartupTimeout(60_000);
  if (mode === "registry") definition.withEnvironment({ OTTLA_SCHEMA_REGISTRY: "8081" }).withExposedPorts(8081);
  const container = await (mode === "kraft" ? definition.withKraft() : definition).start();
  console.log("started");
  if (mode === "registry") {
    const answer = await fetch(`http://${container.getHost()}:${container.getMappedPort(8081)}/subjects`);
    console.log("subjects", (await answer.text()).trim());
  }
  const kafka = new Kafka({ brokers: [`${container.getHost()}:${container.getMappedPort(9093)}`], logLevel: logLevel.ERROR });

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
