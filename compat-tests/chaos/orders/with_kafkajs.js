// The order service with KafkaJS. ../count_orders.py describes the steps.
const { once } = require('node:events')
const { Kafka } = require('kafkajs')

const ORDERS = 50, BATCH = 10, PARTITIONS = 3
const batches = Array.from({ length: ORDERS / BATCH }, (_, batch) => Array.from({ length: BATCH }, (_, index) => batch * BATCH + index))
const kafka = new Kafka({ clientId: 'shop', brokers: process.env.KAFKA_BOOTSTRAP_SERVERS.split(',') })

async function subscribed(groupId, topic = 'orders') {
  const consumer = kafka.consumer({ groupId })
  consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || fail(payload.error))
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  return consumer
}

// Returns whether the transaction was committed.
async function tryTransaction(producer, batch) {
  const transaction = await producer.transaction()
  try {
    // If one broker rejects its part of a send, KafkaJS also repeats the parts that are still in flight, as new records.
    for (let partition = 0; partition < PARTITIONS; partition++) {
      const messages = batch.filter(order => order % PARTITIONS === partition).map(order => ({ value: `${order}`, partition }))
      await transaction.send({ topic: 'results', messages })
    }
    const partitions = [{ partition: 0, offset: `${batch.at(-1) + 1}` }]
    await transaction.sendOffsets({ consumerGroupId: 'copier', topics: [{ topic: 'orders', partitions }] })
  } catch (error) {
    console.error(`Aborting the transaction: ${error}`)
    await transaction.abort()
    return false
  }
  for (;;) {
    try {
      await transaction.commit()
      return true
    } catch (error) {
      if (!error.retriable) throw error
      console.error(`Repeating the commit: ${error}`)
    }
  }
}

const steps = {
  async write() {
    const producer = kafka.producer()
    await producer.connect()
    for (const batch of batches) {
      await producer.send({ topic: 'orders', messages: batch.map(order => ({ key: `${order}`, value: `${order}` })) })
    }
    await producer.disconnect()
  },

  async glance() {
    const consumer = await subscribed('audit'), seen = new Set()
    await new Promise(done => consumer.run({ eachMessage: ({ message }) => seen.add(`${message.value}`).size === ORDERS && done() }))
    await consumer.disconnect()
  },

  async transact() {
    const producer = kafka.producer({ transactionalId: 'copier', idempotent: true, maxInFlightRequests: 1 })
    await producer.connect()
    for (const batch of batches) {
      while (!(await tryTransaction(producer, batch)));
    }
    await producer.disconnect()
  },

  // Only for compat/suites/chaos_client_bugs: consumes a single record, and waits for its automatic commit.
  async 'commit-one'() {
    const producer = kafka.producer(), name = `single-${process.pid}`
    await producer.connect()
    await producer.send({ topic: name, messages: [{ value: 'only' }] })
    await producer.disconnect()
    const consumer = await subscribed(name, name)
    let heartbeats = 0
    const onHeartbeat = () => ++heartbeats === 5 && fail('The record is not committed after five heartbeats.')
    const committed = new Promise(done => consumer.on(consumer.events.COMMIT_OFFSETS, done))
    await consumer.run({ eachMessage: () => consumer.on(consumer.events.HEARTBEAT, onHeartbeat) })
    await committed
    await consumer.disconnect()
  },

  async serve() {
    const consumer = await subscribed('billing')
    await consumer.run({ eachMessage: ({ partition, message }) => console.log(`processed ${partition} ${message.offset} ${message.value}`) })
    await once(process.stdin.resume(), 'end')
    await consumer.disconnect()
  },
}

function fail(error) {
  console.error(error)
  process.exit(1)
}

async function main() {
  for (const step of process.argv.slice(2)) {
    console.error(`step ${step}`)
    await steps[step]()
  }
}

main().catch(fail)
