// Naive programs for KafkaJS. See compat/suites/verdicts for the rules.
const assert = require('node:assert')
const { ConfigResourceTypes, Kafka } = require('kafkajs')
const { client, main, name } = require('./naive')

const kafka = new Kafka(client)
const messages = [{ value: 'hello' }]

async function connected(client) {
  await client.connect()
  return client
}

async function createTopic(options) {
  const admin = await connected(kafka.admin())
  await admin.createTopics({ topics: [{ topic: name }], ...options })
  return admin
}

async function subscribe(topic) {
  const consumer = await connected(kafka.consumer({ groupId: name }))
  await consumer.subscribe({ topic, fromBeginning: true })
  return consumer
}

main({
  async 'first-group'() {
    const started = Date.now()
    const consumer = await subscribe('orders')
    const { message } = await new Promise((eachMessage, reject) => consumer.run({ eachMessage }).catch(reject))
    assert.equal(message.value.toString(), 'hello')
    console.log(`first record after ${Date.now() - started} ms`)
  },

  async 'first-transaction'() {
    const producer = await connected(kafka.producer({ transactionalId: name, maxInFlightRequests: 1, idempotent: true }))
    for (let i = 0; i < 2; i++) {
      const transaction = await producer.transaction()
      await transaction.send({ topic: 'events', messages })
      await transaction.commit()
    }
  },

  async 'produce-to-missing-topic'() {
    const producer = await connected(kafka.producer())
    await producer.send({ topic: name, messages })
  },

  async 'subscribe-to-missing-topic'() {
    await subscribe(name)
  },

  async 'create-then-offsets'() {
    const admin = await createTopic()
    assert.equal((await admin.fetchTopicOffsets(name))[0].high, '0')
  },

  async 'create-then-subscribe'() {
    await createTopic({ waitForLeaders: false })
    await subscribe(name)
  },

  async 'alter-then-describe'() {
    const admin = await connected(kafka.admin())
    const resource = { type: ConfigResourceTypes.TOPIC, name: 'events' }
    const value = String(Date.now())
    await admin.alterConfigs({ resources: [{ ...resource, configEntries: [{ name: 'retention.ms', value }] }] })
    const { resources } = await admin.describeConfigs({ resources: [{ ...resource, configNames: ['retention.ms'] }] })
    assert(resources[0].configEntries[0].configValue === value, 'the setting has its old value')
  },
})
