// The producers and listeners of an application that keeps running. See compat/suites/resets.
const readline = require('node:readline');
const { Kafka, Partitioners, logLevel } = require('kafkajs');

const clients = new Map();
const kafka = (step) => new Kafka({ brokers: step.bootstrap.split(','), logLevel: logLevel.NOTHING });

async function producer(step) {
  const transactionalId = step.transactional_id ?? undefined;
  const own = transactionalId ? { transactionalId, idempotent: true, maxInFlightRequests: 1 } : {};
  const writer = kafka(step).producer({ createPartitioner: Partitioners.DefaultPartitioner, ...own });
  await writer.connect();
  return {
    async send({ topic, values }) {
      const transaction = transactionalId && (await writer.transaction());
      await (transaction || writer).send({ topic, messages: values.map((value) => ({ key: value, value })) });
      if (transaction) await transaction.commit();
    },
    close: () => void writer.disconnect().catch(() => {}),
  };
}

async function listener(step) {
  const received = [];
  const reader = kafka(step).consumer({ groupId: step.group, heartbeatInterval: step.heartbeat_ms });
  await reader.connect();
  await reader.subscribe({ topics: [step.topic], fromBeginning: step.start === 'earliest' });
  await reader.run({ eachMessage: async ({ message }) => void received.push(message.value.toString()) });
  return { received: () => received, close: () => void reader.disconnect().catch(() => {}) };
}

async function take(step) {
  const open = { producer, listener }[step.step];
  if (!open) return clients.get(step.client)[step.step](step);
  clients.set(step.client, await open(step));
}

readline
  .createInterface({ input: process.stdin })
  .on('line', (line) => {
    const step = JSON.parse(line);
    take(step)
      .then((result) => ({ result: result ?? null }), (error) => ({ error: String(error) }))
      .then((outcome) => console.log(JSON.stringify({ id: step.id, ...outcome })));
  })
  .on('close', () => process.exit(0));
