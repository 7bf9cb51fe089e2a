// The scenarios of compat-tests/scenarios.toml with kafkajs.
//
// Usage: scenarios.js BOOTSTRAP NAME…; prints `NAME ok` or `NAME fail REASON` for each.
'use strict'

const crypto = require('crypto')
const { performance } = require('perf_hooks')
const { AssignerProtocol, CompressionCodecs, CompressionTypes, ConfigResourceTypes, Kafka, PartitionAssigners, logLevel } = require('kafkajs')

CompressionCodecs[CompressionTypes.Snappy] = require('kafkajs-snappy')
process.env.KAFKAJS_NO_PARTITIONER_WARNING = '1'
process.removeAllListeners('warning') // Node's, of the library's timers

const [bootstrap, ...wanted] = process.argv.slice(2)
// By default a broker has one second to answer ApiVersions, and some scenarios allow no retry.
const kafka = (more = {}) =>
  new Kafka({ clientId: 'someone', brokers: [bootstrap], logLevel: logLevel.NOTHING, connectionTimeout: 30_000, ...more })
const admin = kafka().admin()
const scenarios = {}
let counter = 0

const name = () => `kafkajs-${process.pid}-${Date.now()}-${counter++}`
const sleep = ms => new Promise(resolve => setTimeout(resolve, ms))

function check(good, what) {
  if (!good) throw new Error(what)
}

function same(expected, got) {
  const [a, b] = [JSON.stringify(expected), JSON.stringify(got)]
  check(a === b, `expected ${a.slice(0, 300)}, got ${b.slice(0, 300)}`)
}

/** The types of errors in an error, its causes and its parts. */
function types(error) {
  if (!error) return []
  const parts = [...(error.errors || []), ...(error.partitions || []).map(p => p.error)]
  return [error.type, error.name, ...types(error.cause), ...types(error.originalError), ...parts.flatMap(types)]
}

async function fails(type, call) {
  try {
    await call
  } catch (error) {
    check(types(error).includes(type), `expected ${type}, got ${types(error)}: ${error.message}`)
    return
  }
  throw new Error('no error')
}

async function until(what, condition, seconds = 25) {
  const deadline = performance.now() + seconds * 1000
  while (!(await condition())) {
    check(performance.now() < deadline, `waited in vain: ${what}`)
    await sleep(5)
  }
}

/** Without waiting for the leaders: this broker's answer is enough. */
const create = (topic, numPartitions = 1, replicationFactor = 1, configs = {}, options = {}) =>
  admin.createTopics({
    waitForLeaders: false,
    ...options,
    topics: [{ topic, numPartitions, replicationFactor, configEntries: Object.entries(configs).map(([name, value]) => ({ name, value })) }],
  })

async function topic(partitions = 1, configs = {}) {
  const made = name()
  await create(made, partitions, 1, configs)
  return made
}

async function producing(settings, use) {
  const producer = kafka(settings.kafka).producer({ allowAutoTopicCreation: false, ...settings })
  await producer.connect()
  try {
    return await use(producer)
  } finally {
    await producer.disconnect()
  }
}

/** Messages to partition 0; returns the broker's answers. */
const send = (topic, messages, options = {}, settings = {}) =>
  producing(settings, producer => producer.send({ topic, messages: messages.map(m => ({ partition: 0, ...m })), ...options }))

/** A group consumer that reads until it is closed: this client has no other. */
async function join(topics, groupId, settings = {}, run = {}) {
  const { kafka: more, fromBeginning = true, ...rest } = settings
  const consumer = kafka(more).consumer({ groupId, heartbeatInterval: 300, maxWaitTimeInMs: 100, allowAutoTopicCreation: false, ...rest })
  const member = { consumer, records: [], assigned: [], assignments: 0, error: null }
  consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => {
    member.assigned = Object.values(payload.memberAssignment).flat().sort()
    member.assignments++
  })
  consumer.on(consumer.events.REBALANCING, () => (member.assigned = []))
  consumer.on(consumer.events.CRASH, ({ payload }) => (member.error = payload.error))
  member.close = () => consumer.disconnect()
  await consumer.connect()
  await consumer.subscribe({ topics, fromBeginning })
  await consumer.run({ ...run, eachMessage: async record => void member.records.push({ topic: record.topic, ...record.message }) })
  return member
}

async function readAll(topic, count, settings = {}) {
  const member = await join([topic], name(), settings)
  try {
    await until(`${count} records`, () => member.error || member.records.length >= count, 15)
    if (member.error) throw member.error
    same(count, member.records.length)
    return member.records
  } finally {
    await member.close()
  }
}

const texts = n => Array.from({ length: n }, (_, i) => ({ value: String(i) }))
const show = bytes => (bytes === null ? 'null' : JSON.stringify(bytes.toString()))
const listed = async topic => (await admin.listTopics()).includes(topic)

for (const [codec, compression] of [['none', CompressionTypes.None], ['gzip', CompressionTypes.GZIP], ['snappy', CompressionTypes.Snappy]]) {
  scenarios[`codec-${codec}`] = async () => {
    const t = await topic()
    const sent = Array.from({ length: 100 }, (_, i) => ({ key: `k${i}`, value: 'abc '.repeat(100) + i }))
    await send(t, sent, { compression })
    const got = await readAll(t, 100)
    same(sent, got.map(r => ({ key: r.key.toString(), value: r.value.toString() })))
    same(sent.map((_, i) => String(i)), got.map(r => r.offset))
  }
}

scenarios.headers = async () => {
  const t = await topic()
  await send(t, [{ value: 'v', headers: { a: ['1', '2', '1'], c: '' } }])
  const { headers } = (await readAll(t, 1))[0]
  same(['1', '2', '1'], headers.a.map(String))
  same('', headers.c.toString())
}

scenarios.nulls = async () => {
  const t = await topic()
  await send(t, [{ value: 'v' }, { key: 'k', value: null }, { key: '', value: 'v' }, { key: 'k', value: '' }, { value: null }])
  same(['null:"v"', '"k":null', '"":"v"', '"k":""', 'null:null'], (await readAll(t, 5)).map(r => `${show(r.key)}:${show(r.value)}`))
}

scenarios['large-record'] = async () => {
  const t = await topic()
  const [big, medium] = [crypto.randomBytes(900_000), crypto.randomBytes(50_000)]
  await send(t, [{ value: big }])
  for (let i = 0; i < 20; i++) await send(t, Array(10).fill({ value: medium }))
  const got = await readAll(t, 201)
  check(got[0].value.equals(big), 'the large record changed')
  check(got.slice(1).every(r => r.value.equals(medium)), 'a record changed')
}

scenarios.acks = async () => {
  const t = await topic()
  for (const acks of [0, 1, -1]) await send(t, texts(10), { acks })
  same(30, (await readAll(t, 30)).length)
}

scenarios['idempotent-order'] = async () => {
  const t = await topic()
  await producing({ idempotent: true, maxInFlightRequests: 1 }, async producer => {
    // One after the other: sends that are under way together reach the connection in any order.
    for (let i = 0; i < 2000; i += 20)
      await producer.send({ topic: t, messages: texts(2000).slice(i, i + 20).map(m => ({ partition: 0, ...m })) })
  })
  same(texts(2000).map(m => m.value), (await readAll(t, 2000)).map(r => r.value.toString()))
}

scenarios.timestamps = async () => {
  const [kept, stamped, timestamp] = [await topic(), await topic(1, { 'message.timestamp.type': 'LogAppendTime' }), '1500000000000']
  await send(kept, [{ value: 'x', timestamp }])
  same(timestamp, (await readAll(kept, 1))[0].timestamp)
  const before = Date.now()
  const answered = (await send(stamped, [{ value: 'x', timestamp }]))[0].logAppendTime
  check(Math.abs(Number(answered) - before) < 10_000, `LogAppendTime answered ${answered}`)
}

scenarios['seek-offset'] = async () => {
  const t = await topic()
  await send(t, texts(20))
  const member = await join([t], name())
  await until('all', () => member.records.length === 20)
  member.consumer.seek({ topic: t, partition: 0, offset: '12' })
  await until('the rest again', () => member.records.length === 28)
  same('12', member.records[20].offset)
  await member.close()
  same(['0', '20'], (await admin.fetchTopicOffsets(t)).flatMap(o => [o.low, o.high]))
}

scenarios['seek-timestamp'] = async () => {
  const t = await topic()
  await send(t, texts(10).map((m, i) => ({ ...m, timestamp: String(1_000_000 + i * 1000) })))
  const after = async ms => (await admin.fetchTopicOffsetsByTimestamp(t, ms))[0].offset
  same(['0', '4', '10'], [await after(1), await after(1_003_500), await after(2_000_000)]) // the library turns "none" into the end
}

scenarios['offset-out-of-range'] = async () => {
  const [t, group] = [await topic(), name()]
  await send(t, texts(3))
  await admin.setOffsets({ groupId: group, topic: t, partitions: [{ partition: 0, offset: '50' }] })
  const member = await join([t], group)
  await until('the records', () => member.records.length === 3)
  same('0', member.records[0].offset)
  await member.close()
}

scenarios['empty-fetch'] = async () => {
  const t = await topic()
  const member = await join([t], name(), { maxWaitTimeInMs: 50 })
  let empty = 0
  member.consumer.on(member.consumer.events.FETCH, () => empty++)
  await until('empty fetches', () => empty > 5)
  same([0, null], [member.records.length, member.error])
  await send(t, texts(1))
  await until('the record', () => member.records.length === 1)
  await member.close()
}

scenarios['group-resume'] = async () => {
  const [t, group] = [await topic(), name()]
  await send(t, texts(10))
  const first = await join([t], group, {}, { autoCommit: false })
  await until('all', () => first.records.length === 10)
  await first.consumer.commitOffsets([{ topic: t, partition: 0, offset: '4', metadata: 'half way' }])
  await first.close()
  const committed = async () => (await admin.fetchOffsets({ groupId: group, topics: [t] }))[0].partitions[0]
  same('4', (await committed()).offset)
  const second = await join([t], group)
  await until('the rest', () => second.records.length === 6)
  same('4', second.records[0].offset)
  await second.close() // commits
  same('10', (await committed()).offset)
}

scenarios['group-eager'] = async () => {
  const [t, group] = [await topic(4), name()]
  const first = await join([t], group)
  await until('all partitions', () => first.assigned.length === 4)
  const second = await join([t], group)
  await until('two and two', () => first.assigned.length === 2 && second.assigned.length === 2)
  check(!first.assigned.some(p => second.assigned.includes(p)), 'assigned twice')
  await second.close()
  await until('all partitions again', () => first.assigned.length === 4)
  await first.close()
}

scenarios['pattern-subscription'] = async () => {
  const prefix = name()
  await create(`${prefix}-one`)
  await create(`${prefix}-two`)
  for (const t of ['one', 'two']) await send(`${prefix}-${t}`, texts(1))
  const member = await join([new RegExp(`^${prefix}-.*`)], name())
  await until('both', () => member.records.length === 2)
  same([`${prefix}-one`, `${prefix}-two`], member.records.map(r => r.topic).sort())
  await member.close() // it looks for topics once, when it begins
}

scenarios['read-committed'] = async () => {
  const t = await topic()
  await send(t, texts(5))
  same(5, (await readAll(t, 5, { readUncommitted: false })).length)
}

scenarios['auto-create-producer'] = async () => {
  const t = name()
  same('0', (await send(t, texts(1), {}, { allowAutoTopicCreation: true }))[0].baseOffset)
  check(await listed(t), 'it was not made')
}

scenarios['auto-create-consumer'] = async () => {
  const t = name()
  // The client does not retry the error that the creating request gets.
  await fails('UNKNOWN_TOPIC_OR_PARTITION', join([t], name(), { allowAutoTopicCreation: true }))
  await until('it is made', () => listed(t))
}

scenarios['created-topic-serves'] = async () => {
  for (let i = 0; i < 20; i++) await send(await topic(), texts(1), {}, { kafka: { retry: { retries: 0 } } })
}

scenarios['auto-create-refused'] = async () => {
  const t = name()
  await fails('UNKNOWN_TOPIC_OR_PARTITION', join([t], name(), { kafka: { retry: { retries: 1 } } }))
  check(!(await listed(t)), 'it was made')
}

scenarios['delete-and-recreate'] = async () => {
  const t = await topic()
  await producing({ metadataMaxAge: 300 }, async producer => {
    for (let i = 0; i < 3; i++) await producer.send({ topic: t, messages: [{ value: 'old' }] })
    await admin.deleteTopics({ topics: [t] })
    await create(t)
    same('0', (await producer.send({ topic: t, messages: [{ value: 'new' }] }))[0].baseOffset)
  })
  same('new', (await readAll(t, 1))[0].value.toString())
}

scenarios['admin-topics'] = async () => {
  const t = name()
  same(true, await create(t, -1, -1, {}, { waitForLeaders: true }))
  same(false, await create(t, -1, -1)) // it exists
  const { partitions } = (await admin.fetchTopicMetadata({ topics: [t] })).topics[0]
  same([1, 1, 1], [partitions.length, partitions[0].replicas.length, partitions[0].isr.length])
  await create(name(), 3, 1, {}, { validateOnly: true })
  check(await listed(t), 'not listed')
  await admin.deleteTopics({ topics: [t] })
  check(!(await listed(t)), 'still listed')
}

scenarios['admin-partitions'] = async () => {
  const t = await topic(2)
  const update = count => admin.createPartitions({ topicPartitions: [{ topic: t, count }] })
  await update(4)
  same(4, (await admin.fetchTopicMetadata({ topics: [t] })).topics[0].partitions.length)
  await fails('INVALID_PARTITIONS', update(4))
  await fails('INVALID_PARTITIONS', update(1))
}

async function config(of, type = ConfigResourceTypes.TOPIC) {
  const { resources } = await admin.describeConfigs({ includeSynonyms: true, resources: [{ type, name: of }] })
  return Object.fromEntries(resources[0].configEntries.map(entry => [entry.configName, entry.configValue]))
}

/** This client replaces all of a topic's configuration. */
const alter = (of, configs) =>
  admin.alterConfigs({
    validateOnly: false,
    resources: [{ type: ConfigResourceTypes.TOPIC, name: of, configEntries: Object.entries(configs).map(([name, value]) => ({ name, value })) }],
  })

scenarios['admin-configs'] = async () => {
  const t = await topic(1, { 'retention.ms': '3600000' })
  let c = await config(t)
  check(Object.keys(c).length > 25, `only ${Object.keys(c).length} keys`)
  same(['3600000', '1073741824'], [c['retention.ms'], c['segment.bytes']])
  await alter(t, { 'max.message.bytes': '12345', 'cleanup.policy': 'delete,compact' })
  c = await config(t)
  same(['12345', 'delete,compact', '604800000'], [c['max.message.bytes'], c['cleanup.policy'], c['retention.ms']])
  c = await config('1', ConfigResourceTypes.BROKER)
  check(Object.keys(c).length > 150, `a broker has only ${Object.keys(c).length} keys`)
}

scenarios['admin-groups'] = async () => {
  const [t, group] = [await topic(), name()]
  const describe = async () => (await admin.describeGroups([group])).groups[0]
  const member = await join([t], group)
  await until('all partitions', () => member.assigned.length === 1)
  const seen = await describe()
  same(['Stable', 'RoundRobinAssigner', 'someone'], [seen.state, seen.protocol, seen.members.map(m => m.clientId).join()])
  check((await admin.listGroups()).groups.some(g => g.groupId === group), 'not listed')
  await fails('NON_EMPTY_GROUP', deleteGroup(group))
  await member.close()
  await until('an empty group', async () => (await describe()).state === 'Empty')
  await deleteGroup(group)
  await fails('GROUP_ID_NOT_FOUND', deleteGroup(group))
}

/** The client's error has a list of groups with their errors. */
async function deleteGroup(group) {
  try {
    await admin.deleteGroups([group])
  } catch (error) {
    throw error.groups ? error.groups[0].error : error
  }
}

scenarios['admin-group-offsets'] = async () => {
  const [t, group] = [await topic(2), name()]
  await send(t, texts(5))
  await admin.setOffsets({ groupId: group, topic: t, partitions: [{ partition: 0, offset: '3' }, { partition: 1, offset: '0' }] })
  const offsets = async topics => {
    const { partitions } = (await admin.fetchOffsets({ groupId: group, topics }))[0]
    return partitions.sort((a, b) => a.partition - b.partition).map(p => p.offset)
  }
  same(['3', '0'], await offsets([t]))
  same(['3', '0'], await offsets())
  const member = await join([t], group)
  await until('the rest', () => member.records.length === 2)
  same('3', member.records[0].offset)
  await member.close()
  await admin.resetOffsets({ groupId: group, topic: t, earliest: true })
}

scenarios['admin-delete-records'] = async () => {
  const t = await topic()
  await send(t, texts(10))
  const remove = offset => admin.deleteTopicRecords({ topic: t, partitions: [{ partition: 0, offset }] })
  await admin.fetchTopicOffsets(t) // it must know the topic's leaders already
  await remove('4')
  same('4', (await readAll(t, 6))[0].offset)
  await fails('OFFSET_OUT_OF_RANGE', remove('99'))
  await remove('-1')
  same('10', (await admin.fetchTopicOffsets(t))[0].low)
}

scenarios['admin-list-offsets'] = async () => {
  const t = await topic()
  for (const ms of ['1000', '5000', '3000']) await send(t, [{ value: 'x', timestamp: ms }])
  same(['0', '3'], (await admin.fetchTopicOffsets(t)).flatMap(o => [o.low, o.high]))
  same('1', (await admin.fetchTopicOffsetsByTimestamp(t, 2000))[0].offset)
}

scenarios['admin-cluster'] = async () => {
  const { brokers, controller, clusterId } = await admin.describeCluster()
  same([1, 1, 22], [brokers.length, controller, clusterId.length])
}

scenarios['error-topic-exists'] = async () => {
  const t = await topic() // its administration answers false for this error
  same(false, await create(t))
}

scenarios['error-topic-name'] = async () => {
  for (const bad of ['a b', 'a/b', '..', 'x'.repeat(250)]) await fails('INVALID_TOPIC_EXCEPTION', create(bad))
}

scenarios['error-topic-missing'] = () => fails('UNKNOWN_TOPIC_OR_PARTITION', admin.deleteTopics({ topics: [name()] }))

scenarios['error-partitions'] = () => fails('INVALID_PARTITIONS', create(name(), 0))

scenarios['error-replication-factor'] = async () => {
  await fails('INVALID_REPLICATION_FACTOR', create(name(), 1, 3))
  await fails('INVALID_REPLICATION_FACTOR', create(name(), 1, 0))
}

scenarios['error-config-create'] = async () => {
  for (const bad of [{ 'no.such.key': '1' }, { 'retention.ms': 'soon' }, { 'cleanup.policy': 'shred' }])
    await fails('INVALID_CONFIG', create(name(), 1, 1, bad))
}

scenarios['error-config-alter'] = async () => {
  const t = await topic()
  await fails('INVALID_CONFIG', alter(t, { 'no.such.key': '1' }))
  await fails('INVALID_CONFIG', alter(t, { 'segment.bytes': '1' }))
  await fails('UNKNOWN_TOPIC_OR_PARTITION', alter(name(), { 'retention.ms': '1' }))
}

const once = { kafka: { retry: { retries: 0 } } }

scenarios['error-message-too-large'] = async () => {
  const t = await topic(1, { 'max.message.bytes': '2000' })
  await send(t, texts(1))
  await fails('MESSAGE_TOO_LARGE', send(t, [{ value: Buffer.alloc(5000) }], {}, once))
  await send(t, texts(1))
  same(2, (await readAll(t, 2)).length)
}

scenarios['error-compacted-keyless'] = async () => {
  const t = await topic(1, { 'cleanup.policy': 'compact' })
  for (const compression of [CompressionTypes.None, CompressionTypes.GZIP]) {
    await fails('INVALID_RECORD', send(t, [{ value: 'x'.repeat(200) }], { compression }, once))
    await send(t, [{ key: 'k', value: 'x' }])
  }
  same(2, (await readAll(t, 2)).length)
}

scenarios['error-timestamp'] = async () => {
  const t = await topic()
  await fails('INVALID_TIMESTAMP', send(t, [{ value: 'x', timestamp: String(Date.now() + 2 * 3600_000) }], {}, once))
  await send(t, texts(1))
}

async function refused(type, topics, group, settings) {
  const member = await join(topics, group, { ...once, ...settings }).catch(error => ({ error, close: async () => {} }))
  try {
    await until('refused', () => member.error)
    check(types(member.error).includes(type), `expected ${type}, got ${types(member.error)}`)
  } finally {
    await member.close()
  }
}

scenarios['error-session-timeout'] = async () => refused('INVALID_SESSION_TIMEOUT', [await topic()], name(), { sessionTimeout: 1000 })

scenarios['error-inconsistent-protocol'] = async () => {
  const [t, group] = [await topic(), name()]
  const member = await join([t], group)
  await until('all partitions', () => member.assigned.length === 1)
  const other = details => ({ ...PartitionAssigners.roundRobin(details), name: 'other', protocol: ({ topics }) => ({
    name: 'other', metadata: AssignerProtocol.MemberMetadata.encode({ version: 0, topics, userData: Buffer.alloc(0) }) }) })
  await refused('INCONSISTENT_GROUP_PROTOCOL', [t], group, { partitionAssigners: [other] })
  await member.close()
}

const transactional = (transactionalId, use) => producing({ transactionalId, idempotent: true, maxInFlightRequests: 1 }, use)

/** Begins a transaction with one record, which is in the log afterwards. */
async function begin(producer, topic, value) {
  const transaction = await producer.transaction()
  await transaction.send({ topic, messages: [{ partition: 0, value }] })
  return transaction
}

async function sees(topic, isolation, ...expected) {
  const records = await readAll(topic, expected.length, { readUncommitted: isolation === 'read_uncommitted' })
  same(expected, records.map(r => `${r.offset} ${r.value}`))
}

scenarios['transaction-isolation'] = () =>
  transactional(name(), async producer => {
    const t = await topic()
    await (await begin(producer, t, 'a')).commit()
    await (await begin(producer, t, 'b')).abort()
    const open = await begin(producer, t, 'c')
    await sees(t, 'read_uncommitted', '0 a', '2 b', '4 c')
    await sees(t, 'read_committed', '0 a')
    await open.commit()
    await sees(t, 'read_committed', '0 a', '4 c')
  })

scenarios['transaction-fenced'] = async () => {
  const [t, id] = [await topic(), name()]
  await transactional(id, async first => {
    const fenced = await begin(first, t, 'a')
    await transactional(id, async second => {
      const open = await begin(second, t, 'b')
      await fails('INVALID_PRODUCER_EPOCH', fenced.commit())
      await open.commit()
    })
  })
  await sees(t, 'read_committed', '2 b')
}

scenarios['transaction-offsets'] = () =>
  transactional(name(), async producer => {
    const [source, t, groupId] = [await topic(), await topic(), name()]
    for (const [offset, end] of [['1', 'commit'], ['2', 'abort']]) {
      const transaction = await begin(producer, t, end)
      await transaction.sendOffsets({ consumerGroupId: groupId, topics: [{ topic: source, partitions: [{ partition: 0, offset }] }] })
      await transaction[end]()
    }
    await (await begin(producer, t, 'c')).commit()
    same('1', (await admin.fetchOffsets({ groupId, topics: [source] }))[0].partitions[0].offset)
  })

const limit = (promise, ms) => Promise.race([promise, sleep(ms).then(() => { throw new Error(`no end within ${ms} ms`) })])

async function main() {
  await admin.connect()
  for (const one of wanted) {
    let answer = 'fail not implemented'
    if (scenarios[one]) {
      try {
        await limit(scenarios[one](), 60_000)
        answer = 'ok'
      } catch (error) {
        const at = /scenarios\.js:(\d+)/.exec((error.stack || '').split('\n').filter(l => !/at (check|same|fails|until|readAll)/.test(l)).join('\n'))
        answer = `fail ${at ? `line ${at[1]}: ` : ''}${error.name}: ${error.message}`.replace(/\n/g, ' ')
      }
    }
    console.log(`${one} ${answer}`)
  }
  process.exit(0)
}

main()
