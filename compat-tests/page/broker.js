// Ottla as a process, and the kafkajs clients that give the page something to show.
'use strict'

const { spawn, execFileSync } = require('child_process')
const { once } = require('events')
const fs = require('fs')
const os = require('os')
const path = require('path')
const { setTimeout: sleep } = require('timers/promises')
const { Kafka, logLevel } = require('kafkajs')

process.env.KAFKAJS_NO_PARTITIONER_WARNING = '1'
process.removeAllListeners('warning') // Node's, of the library's timers

/** Only there so that a hang ends. */
const PATIENCE_MS = 60_000
const SETTINGS = ['group.initial.rebalance.delay.ms=0', 'offsets.topic.num.partitions=3', 'transaction.state.log.num.partitions=3']
/** With these a development node keeps deleted topics, however full this machine's disk is. */
const KEEPING = ['deleted.topic.retention.ms=86400000', 'deleted.topic.free.disk.percent=0']
const running = new Set()
process.on('exit', () => running.forEach(broker => broker.child?.kill()))

/** Runs `check` until it does not throw, and gives its result. */
async function eventually(check) {
  for (const deadline = Date.now() + PATIENCE_MS; ; await sleep(50)) {
    try {
      return await check()
    } catch (error) {
      if (Date.now() > deadline) throw error
    }
  }
}

class Broker {
  directory = fs.mkdtempSync(path.join(os.tmpdir(), 'ottla-page-'))
  clients = []

  /** `ottla ARGUMENTS` with these settings, on free ports. */
  constructor(args, settings = []) {
    const place = args.includes('cluster') ? [] : ['--ephemeral', '--port', '0']
    this.args = [...args, ...place, '--ui', ...[...SETTINGS, ...settings].flatMap(it => ['--override', it])]
    this.env = { PATH: process.env.PATH, TMPDIR: this.directory, XDG_STATE_HOME: this.directory, OTTLA_CLUSTER_DIR: path.join(this.directory, 'cluster') }
    if (args.includes('--schema-registry')) this.env.OTTLA_SCHEMA_REGISTRY_FILE = path.join(this.directory, 'registry')
    running.add(this)
  }

  /** A later start has the admin listener's address of the first. */
  async start() {
    const [ready, admin, log] = ['ready', 'admin', 'log'].map(name => path.join(this.directory, name))
    const again = this.url ? ['--admin-listener', new URL(this.url).host] : []
    const output = fs.openSync(log, 'a')
    this.child = spawn(process.env.OTTLA_BIN, [...this.args, ...again, '--ready-file', ready, '--admin-file', admin],
      { env: this.env, stdio: ['ignore', output, output] })
    fs.closeSync(output)
    this.bootstrap = await eventually(() => this.child.exitCode === null && fs.readFileSync(ready, 'utf8').trim().split(','))
    if (!this.bootstrap) throw new Error(`ottla has ended:\n${fs.readFileSync(log, 'utf8')}`)
    this.urls = fs.readFileSync(admin, 'utf8').trim().split(',')
    this.url = this.urls[0]
    return this
  }

  async stop() {
    await Promise.allSettled(this.clients.splice(0).map(client => client.disconnect()))
    if (this.child?.kill()) await once(this.child, 'exit')
  }

  async remove() {
    await this.stop()
    running.delete(this)
    fs.rmSync(this.directory, { recursive: true, force: true })
  }

  /** Calls the schema registry of a node that has `--schema-registry`. */
  async registry(method, route, body) {
    const [url] = fs.readFileSync(this.env.OTTLA_SCHEMA_REGISTRY_FILE, 'utf8').trim().split(',')
    const answer = await fetch(url + route, { method, headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) })
    if (!answer.ok) throw new Error(`${method} ${route}: ${await answer.text()}`)
    return answer.json()
  }

  /** Another command of ottla, such as `cluster kill 2`. */
  command(...args) {
    execFileSync(process.env.OTTLA_BIN, args, { env: this.env, timeout: PATIENCE_MS, stdio: 'pipe' })
  }

  /** A connected `admin`, `producer` or `consumer`. */
  async client(kind, options = {}, connection = {}) {
    const common = { clientId: 'shop', brokers: this.bootstrap, logLevel: logLevel.NOTHING, connectionTimeout: PATIENCE_MS, sasl: this.sasl }
    const client = new Kafka({ ...common, retry: { initialRetryTime: 50, retries: 10 }, ...connection })[kind](options)
    this.clients.push(client)
    await client.connect()
    return client
  }

  /** Makes a topic with these records. */
  async topic(topic, messages = [], options = {}) {
    const admin = await this.client('admin')
    await admin.createTopics({ topics: [{ topic, numPartitions: 1, ...options }], timeout: PATIENCE_MS })
    const producer = await this.client('producer')
    const send = messages => producer.send({ topic, messages })
    if (messages.length) await send(messages)
    return { admin, send }
  }

  /** A member of a group that reads from the beginning, and the records that it has got so far. */
  async member(groupId, topic, connection) {
    const consumer = await this.client('consumer', { groupId, maxWaitTimeInMs: 100, heartbeatInterval: 200 }, connection)
    const records = []
    await consumer.subscribe({ topic, fromBeginning: true })
    await consumer.run({ eachMessage: async ({ message }) => void records.push(message) })
    return { consumer, records }
  }

  /** Commits an offset of partition 0, as a consumer that has left did. */
  async commit(groupId, topic, offset, connection) {
    const consumer = await this.client('consumer', { groupId, maxWaitTimeInMs: 100 }, connection)
    await consumer.subscribe({ topic })
    await consumer.run({ autoCommit: false, eachBatch: async () => {} })
    await consumer.commitOffsets([{ topic, partition: 0, offset: `${offset}` }])
    await consumer.disconnect()
  }

  /** An open transaction with these records. */
  async transaction(transactionalId, topic, messages) {
    const producer = await this.client('producer', { transactionalId, transactionTimeout: 600_000, retry: { initialRetryTime: 50, retries: 10 } })
    const transaction = await producer.transaction()
    await transaction.send({ topic, messages })
    return transaction
  }
}

module.exports = { Broker, eventually, KEEPING, PATIENCE_MS }
