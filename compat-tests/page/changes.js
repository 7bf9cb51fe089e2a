// What the page changes with --ui-write, as clients see it.
'use strict'

const assert = require('assert/strict')
const fs = require('fs')
const path = require('path')
const { eventually } = require('./broker')

const WRITABLE = ['--ui-write']
const WITH_REGISTRY = [...WRITABLE, '--schema-registry', '0']
const MARKUP = '<img src=x onerror=alert(1)>'
const FIELDS = [
  { name: 'id', type: 'long' },
  { name: 'status', type: { type: 'enum', name: 'Status', symbols: ['PAID', 'DECLINED'] } },
  { name: 'note', type: ['null', 'string'], default: null },
  { name: 'amount', type: { type: 'bytes', logicalType: 'decimal', precision: 9, scale: 2 } },
]
const payment = (...more) => JSON.stringify({ type: 'record', name: 'Payment', fields: [...FIELDS, ...more] })

const inDialog = (page, label) => page.getByRole('dialog').last().getByLabel(label, { exact: true })
const refuses = (page, text) => page.locator('dialog .problem', { hasText: text }).waitFor()
const committed = async (admin, groupId) => (await admin.fetchOffsets({ groupId }))
  .flatMap(it => it.partitions).sort((a, b) => a.partition - b.partition).map(it => Number(it.offset))

module.exports = {
  async 'a new broker leads to a first topic, which is configured, emptied and deleted'({ start, tab, page }) {
    const broker = await start(WRITABLE)
    const admin = await broker.client('admin')
    tab.expected = /40[49]/
    await tab.visit(broker.url, 'topics')
    await page.getByText(/^bootstrap\.servers=\S+:\d+$/).waitFor()
    await tab.click('button', 'Create the first topic')
    await tab.field('Name').fill(MARKUP)
    await tab.click('button', 'Create')
    await refuses(page, MARKUP)
    await tab.field('Name').fill('orders')
    await inDialog(page, 'Partitions').fill('2')
    await tab.click('button', '+ cleanup.policy')
    await page.keyboard.type('compact')
    await tab.click('button', 'Create')
    await tab.sees('The topic orders is created.')
    await tab.click('button', 'Produce a record')
    await inDialog(page, 'Key').fill('k')
    await inDialog(page, 'Value').fill(MARKUP)
    await tab.click('button', 'Produce')
    await tab.sees('at offset 0.')
    await tab.click('button', 'Close')
    await tab.shows('Records', 'Value', [MARKUP])

    await tab.click('button', 'Add partitions')
    await tab.click('button', 'Add them')
    await tab.sees('The topic has 3 partitions now.')
    const empty = async () => {
      await tab.click('button', 'Empty')
      await tab.field('Type the topic’s name').fill('orders')
      await tab.click('button', 'Delete the records')
    }
    await empty()
    await refuses(page, 'only compacted')
    await tab.click('button', 'Cancel')
    for (const key of ['remote.storage.enable', 'delete.retention.ms', 'min.compaction.lag.ms']) {
      await tab.click('button', 'Configure')
      await tab.click('button', '+ another key')
      await page.keyboard.type(key)
      await inDialog(page, `Value of ${key}`).fill('0')
      await tab.click('button', 'Save')
      await tab.sees(`${key}: default → 0`)
      await tab.click('button', 'Cancel')
      await tab.click('button', 'Close')
    }
    await tab.click('button', 'Configure')
    await tab.click('button', 'Remove cleanup.policy')
    await tab.click('button', '+ retention.ms')
    await page.keyboard.type('86400000')
    await tab.click('button', 'Save')
    await tab.sees('cleanup.policy: compact → default')
    await tab.click('button', 'Change it')
    await tab.sees('The configuration is saved.')
    const { resources } = await admin.describeConfigs({ resources: [{ type: 2, name: 'orders', configNames: ['cleanup.policy', 'retention.ms'] }] })
    assert.deepEqual(resources[0].configEntries.map(it => it.configValue).sort(), ['86400000', 'delete'])
    await empty()
    await tab.sees('The topic is emptied.')
    await tab.shows('Records', 'Value', [])
    assert.deepEqual((await admin.fetchTopicOffsets('orders')).map(it => it.high - it.low), [0, 0, 0])

    await tab.click('button', 'Delete')
    await tab.field('Type the topic’s name').fill('order')
    assert.equal(await page.locator('dialog form').evaluate(form => form.checkValidity()), false)
    await admin.deleteTopics({ topics: ['orders'] })
    await broker.topic('orders')
    await tab.field('Type the topic’s name').fill('orders')
    await tab.click('button', 'Delete the topic')
    await refuses(page, 'created again')
    await tab.click('button', 'Cancel')
    await tab.click('button', 'Delete')
    await tab.field('Type the topic’s name').fill('orders')
    await page.keyboard.press('Enter')
    await tab.sees('The topic orders is deleted.')
    assert.deepEqual(await admin.listTopics(), [])
  },

  async 'offsets are reset as previewed once the group is empty, and the group is deleted'({ start, tab, page }) {
    const broker = await start(WRITABLE)
    const messages = [0, 0, 0, 1].map((partition, at) => ({ partition, value: `${at}` }))
    const { admin, send } = await broker.topic('orders', messages, { numPartitions: 2 })
    const { consumer } = await broker.member(MARKUP, 'orders')
    await eventually(async () => assert.deepEqual(await committed(admin, MARKUP), [3, 1]))
    tab.expected = /40[49]/
    await tab.visit(broker.url, `groups/${encodeURIComponent(MARKUP)}`)
    await tab.click('button', 'Reset offsets')
    await tab.field('To').selectOption('Shift by')
    await tab.field('Records (negative goes back)').fill('-2')
    await tab.click('button', 'Preview')
    await tab.shows('New offsets', ['Partition', 'Now', 'New'], [[0, 3, 1], [1, 1, 0]])
    await tab.click('button', 'Reset to these offsets')
    await refuses(page, 'The group has members')
    await consumer.disconnect()
    await tab.click('button', 'Reset to these offsets')
    await tab.sees('The offsets of 2 partitions are reset.')
    assert.deepEqual(await committed(admin, MARKUP), [1, 0])

    await tab.click('button', 'Reset offsets')
    await tab.click('button', 'Preview')
    await tab.shows('New offsets', 'New', [0, 0])
    await inDialog(page, 'Partition').fill('0')
    await tab.shows('New offsets', 'New', [])
    await tab.field('To').selectOption('Latest')
    await tab.click('button', 'Preview')
    await tab.shows('New offsets', 'New', [3])
    await send([{ partition: 0, value: 'after the preview' }])
    await tab.click('button', 'Reset to these offsets')
    await tab.sees('The offsets of 1 partition are reset.')
    assert.deepEqual(await committed(admin, MARKUP), [3, 0])

    await tab.click('button', 'Delete')
    await tab.click('button', 'Delete the group')
    await tab.sees('is deleted.')
    assert.deepEqual((await admin.listGroups()).groups, [])
  },

  async 'a schema is registered, refused with reasons, and compared'({ start, tab, page }) {
    const broker = await start(WITH_REGISTRY)
    tab.expected = /409/
    await tab.visit(broker.url, 'schemas')
    await tab.click('button', 'Register a schema')
    await tab.field('Subject').fill('payments-value')
    await inDialog(page, 'Schema').fill(payment())
    await tab.click('button', 'Register')
    await tab.sees('It is schema 1, version 1.')
    await tab.click('button', 'New version')
    await inDialog(page, 'Schema').fill(payment({ name: 'currency', type: 'string' }))
    await tab.click('button', 'Register')
    await refuses(page, 'READER_FIELD_MISSING_DEFAULT_VALUE')
    await inDialog(page, 'Schema').fill(payment({ name: 'currency', type: 'string', default: MARKUP }))
    await tab.click('button', 'Check compatibility')
    await tab.sees('It is compatible.')
    assert.deepEqual(await broker.registry('GET', '/subjects/payments-value/versions'), [1])
    await tab.click('button', 'Register')
    await tab.sees('It is schema 2, version 2.')
    await tab.click('link', 'Compare with version 1')
    await tab.sees('5 lines added, 0 removed')
    assert.ok((await page.locator('.diff ins').allTextContents()).join('').includes(MARKUP))
  },

  async 'a record is produced by its schema, and again with its very bytes'({ start, tab, page }) {
    const broker = await start(WITH_REGISTRY)
    await broker.registry('POST', '/subjects/payments-value/versions', { schema: payment() })
    await broker.registry('POST', '/subjects/events/versions',
      { schemaType: 'PROTOBUF', schema: 'syntax = "proto3"; message A { string a = 1; } message B { int32 b = 1; }' })
    const headers = { text: 'a=b', binary: Buffer.from([0, 255]), lines: 'one\r\ntwo' }
    // The value is a B, with a field that the schema lacks.
    await broker.topic('payments', [{ key: Buffer.from([0, 1]), value: Buffer.from('0000000002020208011001', 'hex'), headers }])
    const { records } = await broker.member('check', 'payments')
    const produced = async (offset, value) => {
      await tab.click('button', 'Produce')
      await eventually(() => assert.equal(records[offset]?.value.toString('hex'), value))
    }
    tab.expected = /400/
    await tab.visit(broker.url, 'topics/payments?record=0-0')
    await tab.click('button', 'Produce again')
    await produced(1, '0000000002020208011001')
    assert.deepEqual([records[1].key, records[1].headers], [records[0].key, records[0].headers])
    await inDialog(page, 'Value').fill('{"b": 2}')
    await tab.click('button', 'Produce')
    await tab.sees('changes more than you have edited, because it has fields that its schema does not declare.')
    await tab.field('Produce it anyway').check()
    await produced(2, '000000000202020802')
    await tab.click('button', 'Close')

    await tab.click('button', 'Produce a record')
    await tab.sees('encoded as Avro with schema 1')
    await produced(3, '0000000001' + '000002000200')
    await inDialog(page, 'Value').fill('{"id": 1, "status": "LOST", "amount": 1}')
    await tab.click('button', 'Produce')
    await refuses(page, "in the field 'status'")
    const shown = '{"id":9007199254740993,"status":"DECLINED","note":"ü","amount":"-1.50"}'
    await inDialog(page, 'Value').fill(shown)
    await produced(4, '0000000001' + '8280808080808020' + '02' + '0204c3bc' + '04ff6a')
    await tab.showsRow('Records', { Value: shown })
    await tab.field('Format of the value').selectOption('Text')
    await tab.sees('Its consumers may fail on this one.')
    await produced(5, Buffer.from(shown).toString('hex'))
    await tab.field('Format of the value').selectOption('By another subject')
    await tab.field('Subject of the value').fill('events')
    await page.keyboard.press('Tab')
    await tab.sees('encoded as Protobuf with schema 2')
    await inDialog(page, 'Value').fill('{"a": "x"}')
    await produced(6, '0000000002000a0178')
  },

  async 'the reset button asks first, and a read-only page says how to go on'({ start, tab, page }) {
    const broker = await start()
    const { admin } = await broker.topic('orders')
    for (const kept of [['orders'], []]) {
      await tab.visit(broker.url, 'controls')
      await tab.click('button', 'Reset the cluster')
      await tab.field('Keep the topics, without their records').setChecked(kept.length > 0)
      await tab.field('Type “reset”').fill('reset')
      assert.deepEqual(await admin.listTopics(), ['orders'])
      await tab.click('button', 'Delete everything')
      await tab.sees('The cluster is reset.')
      assert.deepEqual(await admin.listTopics(), kept)
    }

    await broker.topic('seeded', [{ value: 'kept' }])
    await fetch(`${broker.url}/control/snapshots`, { method: 'POST', body: JSON.stringify({ name: 'first' }) })
    await (await broker.topic('later')).admin.deleteTopics({ topics: ['seeded'] })
    await tab.visit(broker.url, 'controls')
    await tab.click('button', 'Reset the cluster')
    await tab.field('Then restore a snapshot').selectOption('first')
    await tab.field('Type “reset”').fill('reset')
    await tab.click('button', 'Delete everything')
    await tab.sees('The snapshot first is restored.')
    assert.deepEqual(await admin.listTopics(), ['seeded'])
    await tab.visit(broker.url, 'topics/seeded')
    await tab.shows('Records', 'Value', ['kept'])

    await tab.visit((await start([])).url, 'topics')
    await tab.sees('--ui-write')
    assert.equal(await page.getByRole('button', { name: /Create/ }).count(), 0)
  },

  async 'every node of a cluster changes what the others lead and coordinate'({ start }) {
    const broker = await start(['cluster', ...WRITABLE])
    const replicaAssignment = [0, 1, 2].map(partition => ({ partition, replicas: [partition + 1] }))
    const { admin } = await broker.topic('orders', [], { replicaAssignment, numPartitions: -1 })
    for (const [at, url] of broker.urls.entries()) {
      const call = (route, body) => eventually(async () => {
        const response = await fetch(`${url}/api/${route}`, { method: 'POST', body: JSON.stringify(body) })
        assert.equal(response.status, 200, await response.clone().text())
        return response.json()
      })
      const { id } = await call('topic', { topic: 'orders' })
      await broker.commit('billing', 'orders', at)
      for (const partition of [0, 1, 2]) assert.equal((await call('write/produce', { topic: 'orders', partition, value: 'v' })).offset, at)
      const { offsets } = await call('write/preview_offsets', { group: 'billing', to: 'latest' })
      await call('write/reset_offsets', { group: 'billing', topics: [{ topic: 'orders', id, offsets: offsets.map(it => [it.partition, it.offset]) }] })
      assert.deepEqual(await committed(admin, 'billing'), Array(3).fill(at + 1))
      await call('write/empty_topic', { topic: 'orders', id })
      assert.deepEqual((await admin.fetchTopicOffsets('orders')).map(it => Number(it.low)), Array(3).fill(at + 1))
      await call('write/delete_group', { group: 'billing' })
      assert.deepEqual((await admin.listGroups()).groups, [])
      await call('write/delete_topic', { topic: 'brief', ...await call('write/create_topic', { topic: 'brief', replicas: 3 }) })
    }
  },

  async 'a change that times out is not said to have failed, and is logged'({ start }) {
    const broker = await start(['cluster', ...WRITABLE], ['broker.session.timeout.ms=600000', 'replica.lag.time.max.ms=600000'])
    const { admin } = await broker.topic('orders', [{ value: 'first' }], { replicaAssignment: [{ partition: 0, replicas: [1, 2] }], numPartitions: -1 })
    await admin.disconnect()
    broker.command('cluster', 'pause', '2')
    try {
      await eventually(async () => {
        const response = await fetch(`${broker.url}/api/write/produce`, { method: 'POST', body: '{"topic":"orders"}' })
        assert.match(await response.text(), /not confirmed, but may have been made/)
      })
      const log = path.join(broker.env.OTTLA_CLUSTER_DIR, 'node-1', 'log')
      await eventually(() => assert.match(fs.readFileSync(log, 'utf8'), /has used the web UI to try produce on orders/))
    } finally {
      broker.command('cluster', 'resume', '2')
    }
  },
}
