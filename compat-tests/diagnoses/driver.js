// Takes the steps that standard input names, with KafkaJS. See compat/suites/diagnoses/stage.py.
'use strict'

const readline = require('readline')
const { setTimeout: sleep } = require('timers/promises')
const { Kafka, Partitioners, logLevel } = require('kafkajs')

process.removeAllListeners('warning') // Node's, of the library's timers

const producers = new Map()
const members = new Map()

const settingsOf = words => Object.fromEntries(words.map(word => word.split('=')))

function kafka(clientId, settings, retries) {
  return new Kafka({
    clientId,
    brokers: settings['bootstrap.servers'].split(','),
    ssl: settings['security.protocol'] === 'SSL',
    connectionTimeout: 10_000,
    retry: { initialRetryTime: 100, maxRetryTime: 500, retries },
    logLevel: logLevel.NOTHING,
  })
}

/** The library fails if it subscribes to a topic that this request auto-creates. */
async function subscribe(consumer, subscription) {
  for (;;) {
    try {
      return await consumer.subscribe(subscription)
    } catch (error) {
      if (error.type !== 'UNKNOWN_TOPIC_OR_PARTITION') throw error
      await sleep(100)
    }
  }
}

const steps = {
  async producer(name, ...words) {
    const settings = settingsOf(words)
    const transactionalId = settings['transactional.id']
    // The library has no time limit for a send, only a number of retries.
    const client = kafka(name, settings, Math.floor(settings['timeout.ms'] / 1000))
    const producer = client.producer({ transactionalId, createPartitioner: Partitioners.DefaultPartitioner })
    producers.set(name, { producer, acks: Number(settings.acks ?? -1) })
    if (transactionalId) await producer.connect()
  },

  async send(name, topic, count, size) {
    const { producer, transaction, acks } = producers.get(name)
    const messages = Array.from({ length: count }, (_, number) => ({ key: `key-${number}`, value: Buffer.alloc(Number(size)) }))
    if (!transaction) await producer.connect()
    await (transaction ?? producer).send({ topic, messages, acks })
  },

  async begin(name) {
    producers.get(name).transaction = await producers.get(name).producer.transaction()
  },

  commit: name => producers.get(name).transaction.commit(),

  async consumer(name, topic, ...words) {
    const settings = settingsOf(words)
    const sessionTimeout = Number(settings['session.timeout.ms'] ?? 30_000)
    const consumer = kafka(name, settings, 40).consumer({
      groupId: settings['group.id'],
      sessionTimeout,
      heartbeatInterval: Number(settings['heartbeat.interval.ms']),
      readUncommitted: settings['isolation.level'] !== 'read_committed',
      maxWaitTimeInMs: 200,
    })
    const member = { consumer, partitions: 0, records: [] }
    members.set(name, member)
    consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => { member.partitions = payload.memberAssignment[topic]?.length ?? 0 })

    async function eachMessage({ partition, message: { offset } }) {
      member.records.push(`${partition}:${offset}`)
      if (settings['on.record'] === 'seek') {
        await sleep(100)
        consumer.seek({ topic, partition, offset })
      } else if (settings['on.record'] === 'stall') {
        // No heartbeat is sent meanwhile.
        await sleep(2 * sessionTimeout)
      }
    }
    await consumer.connect()
    await subscribe(consumer, { topic, fromBeginning: settings['auto.offset.reset'] === 'earliest' })
    // It returns when the member has joined, which some cases prevent.
    consumer.run({ autoCommit: settings['enable.auto.commit'] !== 'false', eachMessage }).catch(console.error)
  },

  state: async name => [members.get(name).partitions, ...members.get(name).records].join(' '),

  async close(name) {
    await (producers.get(name)?.producer ?? members.get(name).consumer).disconnect()
    producers.delete(name)
    members.delete(name)
  },
}

const describe = error => error.cause instanceof Error ? describe(error.cause) : `${error.type ?? error.name}: ${error.message}`

async function main() {
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [verb, ...words] = line.split(' ')
    console.log(await steps[verb](...words).then(result => `ok ${result ?? ''}`, error => `error ${describe(error).replace(/\n/g, ' ')}`))
  }
  process.exit(0)
}

main()
