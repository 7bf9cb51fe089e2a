// Paging, numbers, headers, filters, exports, sorted columns and a partial lag.
'use strict'

const assert = require('assert/strict')
const fs = require('fs')
const path = require('path')

const range = (from, to) => Array.from({ length: to - from }, (_, at) => from + at)
const FOREVER = [{ name: 'retention.ms', value: '-1' }]
const STATUS = { type: 'enum', name: 'Status', symbols: ['PAID', 'DECLINED'] }
const PAYMENT = { type: 'record', name: 'Payment', fields: [{ name: 'status', type: STATUS }, { name: 'cents', type: 'int' }] }

/** What Java's serializer of this type writes. */
function java(type, value) {
  const bytes = Buffer.alloc(8)
  return bytes.subarray(0, bytes[`write${type}BE`](value))
}

async function submit(tab, field, text) {
  await tab.field(field).fill(text)
  await tab.page.keyboard.press('Enter')
}

async function exported(tab, format) {
  await tab.click('button', 'Export')
  await tab.field('Format').selectOption({ label: format })
  const start = tab.page.getByRole('dialog').getByRole('button', { name: 'Export' })
  const [download] = await Promise.all([tab.page.waitForEvent('download'), start.click()])
  const said = await tab.page.locator('dialog .done').textContent()
  await tab.click('button', 'Close')
  return { said, file: await download.path(), text: fs.readFileSync(await download.path(), 'utf8') }
}

module.exports = {
  async 'the latest records are the newest of all partitions, and pages go on from them in both directions'({ start, tab }) {
    const broker = await start()
    const begin = Date.now() - 86_400_000
    const message = at => ({ value: `${at}`, timestamp: `${begin + at}`, partition: at < 100 ? at % 12 : 7 })
    const { send } = await broker.topic('events', range(0, 120).map(message), { numPartitions: 12 })
    await tab.visit(broker.url, 'topics/events')
    const turn = async (label, from, to) => {
      await tab.click('button', label)
      await tab.shows('Records', 'Value', range(from, to).reverse())
    }
    await tab.shows('Records', 'Value', range(70, 120).reverse())
    await turn('Older', 20, 70)
    await turn('Older', 0, 20)
    await turn('Newer', 20, 70)
    await turn('Latest', 70, 120)
    await send(range(120, 300).map(message))
    await tab.shows('Records', 'Value', range(100, 300).reverse())
    await turn('Older', 50, 100)
  },

  async 'a dead letter has its numbers and its whole stack trace, and a long is no broken schema'({ start, tab, page }) {
    const broker = await start(['--schema-registry', '0'])
    await broker.registry('POST', '/subjects/other/versions', { schema: JSON.stringify(PAYMENT) })
    const trace = `Listener failed\n${'\tat org.example.Container.invoke(Container.java:2811)\n'.repeat(400)}Caused by: OutOfStock`
    const headers = {
      'kafka_dlt-original-partition': java('Int32', 3),
      'kafka_dlt-original-timestamp': java('BigInt64', BigInt(Date.UTC(2024, 0, 1))),
      'kafka_dlt-exception-stacktrace': trace,
    }
    await broker.topic('orders-dlt', [
      { key: java('BigInt64', 9007199254740993n), value: java('BigInt64', 17_000_000n), headers },
      { key: java('Int32', -7), value: java('Double', 19.99) },
    ])
    await tab.visit(broker.url, 'topics/orders-dlt?from=earliest')
    await tab.shows('Records', ['Key', 'Value'], [['long 9007199254740993', 'long 17000000'], ['int -7', 'double 19.99']])
    await tab.click('button', 'Offset 0 of partition 0')
    assert.deepEqual([await tab.content('Key'), await tab.content('Value')], ['9007199254740993', '17000000'])
    assert.equal(await page.locator('.problem').count(), 0)
    await tab.showsRow('Headers', { Name: 'kafka_dlt-original-partition', Value: 'int 3' })
    await tab.showsRow('Headers', { Value: 'long 17040672000002024-01-01 05:30:00.000' })
    await tab.click('button', 'Show more')
    assert.equal(await tab.content('Header kafka_dlt-exception-stacktrace'), trace)
    await tab.click('button', '4 B')
    assert.equal(await tab.content('Header kafka_dlt-original-partition'), '3')
  },

  async 'rows show a whole UUID and what tells CloudEvents apart, and JSON folds'({ start, tab, page }) {
    const broker = await start()
    const key = '123e4567-e89b-12d3-a456-426614174000'
    const event = { specversion: '1.0', id: key, source: '/shop', type: 'order.paid', data: { id: 7, items: [{ sku: 'tea' }] } }
    await broker.topic('events', [{ key, value: JSON.stringify(event) }, { key, value: '{"id":8}', headers: { ce_type: 'order.sent' } }])
    await tab.visit(broker.url, 'topics/events?from=earliest')
    await tab.shows('Records', ['Key', 'Value'], [[key, 'order.paiddata {"id":7,"items":[{"sku":"tea"}]}'], [key, 'order.sent{"id":8}']])
    await tab.click('button', 'Offset 0 of partition 0')
    await tab.field('Fold').nth(2).check()
    const text = await page.locator('dialog pre.json').innerText()
    assert.match(text, /"id": 7,\n +"items": \[\]\n/)
    assert.doesNotMatch(text, /tea/)
  },

  async 'a search and a filter see decoded records, and a mistake gets a sentence'({ start, tab }) {
    const broker = await start(['--schema-registry', '0'])
    const { id } = await broker.registry('POST', '/subjects/payments-value/versions', { schema: JSON.stringify(PAYMENT) })
    await broker.topic('payments', [[0, 60], [1, 5], [1, 60]].map(([status, cents]) => ({ value: Buffer.from([0, 0, 0, 0, id, 2 * status, 2 * cents]) })))
    await tab.visit(broker.url, 'topics/payments')
    await submit(tab, 'Search', 'declined')
    await tab.shows('Records', 'Offset', [2, 1])
    await submit(tab, 'Search', '')
    await submit(tab, 'Filter', 'value.status = DECLINED and value.cents > 10')
    await tab.shows('Records', 'Value', ['{"status":"DECLINED","cents":60}'])
    assert.deepEqual(JSON.parse((await exported(tab, 'JSON Lines')).text).value, { status: 'DECLINED', cents: 60 })
    tab.expected = /400/
    await submit(tab, 'Filter', 'status = PAID')
    await tab.sees('The filter has "status" where a field is needed')
  },

  async 'an export has every selected record, a seed loads it, and what users wrote stays text'({ start, tab }) {
    const broker = await start()
    const timestamp = `${Date.UTC(2024, 0, 1)}`
    const odd = [
      { key: '=1+1', value: 'say "hi",\r\nbye', headers: { h: ['@a', Buffer.from([255])] } },
      { key: java('BigInt64', -9007199254740993n), value: '{"id": 12345678901234567890, "a": "b c"}' },
      { key: "'a", value: Buffer.from([251, 0, 255]) },
      { key: '', value: null },
    ]
    const messages = [...odd, ...range(0, 6000).map(at => ({ value: `${at}` }))].map(it => ({ ...it, timestamp }))
    await broker.topic('notes', messages, { configEntries: FOREVER })
    await (await broker.transaction('one', 'notes', [{ value: 'undone' }])).abort()
    await tab.visit(broker.url, 'topics/notes')
    const all = await exported(tab, 'JSON Lines')
    assert.equal(all.said, 'Saved 6,004 records. Left out 1 record of aborted or open transactions.')
    const lines = all.text.trimEnd().split('\n')
    assert.deepEqual(lines.map(line => JSON.parse(line).offset), range(0, 6004))
    assert.match(lines[1], /"value":\{"id":12345678901234567890,"a":"b c"\}/)

    await submit(tab, 'Filter', 'offset < 4')
    const { file, text } = await exported(tab, 'JSON Lines, exact bytes')
    const exact = text.trimEnd().split('\n').map(line => JSON.parse(line))
    assert.deepEqual(exact, [
      { key: '=1+1', value: odd[0].value, headers: [{ key: 'h', value: '@a' }, { key: 'h', value_base64: '/w==' }] },
      { key_base64: odd[1].key.toString('base64'), value: odd[1].value },
      { key: "'a", value_base64: '+wD/' },
      { key: '', value: null },
    ].map((it, offset) => ({ topic: 'notes', partition: 0, offset, timestamp: Number(timestamp), headers: [], ...it })))
    const seed = path.join(broker.directory, 'seed.json')
    fs.copyFileSync(file, path.join(broker.directory, 'notes.jsonl'))
    fs.writeFileSync(seed, JSON.stringify({ topics: [{ name: 'notes', config: { 'retention.ms': -1 }, records_file: 'notes.jsonl' }] }))
    await tab.visit((await start(['--seed', seed])).url, 'topics/notes')
    assert.equal((await exported(tab, 'JSON Lines, exact bytes')).text, text)
    assert.equal((await exported(tab, 'CSV')).text, [
      '\ufeffpartition,offset,timestamp,key,value,headers,key_format,value_format',
      '0,0,2024-01-01T00:00:00.000Z,"\'=1+1","say ""hi"",\r\nbye","[{""key"":""h"",""value"":""@a""},{""key"":""h"",""value_base64"":""/w==""}]",text,text',
      '0,1,2024-01-01T00:00:00.000Z,-9007199254740993,"{""id"": 12345678901234567890, ""a"": ""b c""}","[]",long,text',
      '0,2,2024-01-01T00:00:00.000Z,"\'\'a","\'+wD/","[]",text,base64',
      '0,3,2024-01-01T00:00:00.000Z,"",,"[]",text,null',
      '',
    ].join('\r\n'))
  },

  async 'CSV has no formula after another separator, and JSON Lines keeps unknown Protobuf fields'({ start, tab }) {
    const broker = await start(['--schema-registry', '0'])
    const schema = 'syntax = "proto3"; message M { int32 a = 1; }'
    const { id } = await broker.registry('POST', '/subjects/notes-value/versions', { schemaType: 'PROTOBUF', schema })
    const value = Buffer.from([0, 0, 0, 0, id, 0, 8, 1, 16, 7])
    await broker.topic('notes', [{ key: 'fine;=2+2;"@a\t+1\n-1;ok', value }])
    await tab.visit(broker.url, 'topics/notes')
    const { text } = await exported(tab, 'CSV')
    assert.ok(text.includes(`,"fine;'=2+2;'""@a\t'+1\n'-1;ok",`), text)
    assert.equal(JSON.parse((await exported(tab, 'JSON Lines')).text).value_base64, value.toString('base64'))
  },

  async 'a seed loads each exported Protobuf record as its own message'({ start, tab }) {
    const broker = await start(['--schema-registry', '0'])
    const schema = 'syntax = "proto3"; message Created { int32 a = 1; } message Cancelled { int32 a = 1; } message Paid { int32 b = 1; }'
    const { id } = await broker.registry('POST', '/subjects/events-value/versions', { schemaType: 'PROTOBUF', schema })
    const payloads = [[0, 8, 1], [2, 2, 8, 1], [2, 4, 8, 1]]
    await broker.topic('events', payloads.map(it => ({ value: Buffer.from([0, 0, 0, 0, id, ...it]) })))
    await tab.visit(broker.url, 'topics/events')
    const { file } = await exported(tab, 'JSON Lines')
    const seed = path.join(broker.directory, 'seed.json')
    const schemas = [{ subject: 'events-value', type: 'PROTOBUF', schema }]
    fs.writeFileSync(seed, JSON.stringify({ schemas, topics: [{ name: 'events', records_file: file }] }))
    await tab.visit((await start(['--schema-registry', '0', '--seed', seed])).url, 'topics/events')
    const lines = (await exported(tab, 'JSON Lines, exact bytes')).text.trimEnd().split('\n')
    assert.deepEqual(lines.map(line => [...Buffer.from(JSON.parse(line).value_base64, 'base64').subarray(5)]), payloads)
  },

  async 'a seed encodes only the exported records that had a schema, and gives them one schema id'({ start, tab }) {
    const broker = await start(['--schema-registry', '0'])
    await broker.registry('POST', '/subjects/payments-value/versions', { schema: JSON.stringify(PAYMENT) })
    const [id, payload, plain] = [Buffer.from([0, 0, 0, 0, 1]), Buffer.from([0, 2]), ['{"status":"PAID","cents":1}', 'poison']]
    await broker.topic('payments', [...plain.map(value => ({ value })), { value: payload, headers: { __value_schema_id: id } }])
    const seed = path.join(broker.directory, 'seed.json')
    for (const [format, last] of [['JSON Lines', [Buffer.concat([id, payload]), 0]], ['JSON Lines, exact bytes', [payload, 1]]]) {
      await tab.visit(broker.url, 'topics/payments')
      const topics = [{ name: 'payments', records_file: (await exported(tab, format)).file }]
      fs.writeFileSync(seed, JSON.stringify({ schemas: [{ subject: 'payments-value', schema: PAYMENT }], topics }))
      await tab.visit((await start(['--schema-registry', '0', '--seed', seed])).url, 'topics/payments')
      const lines = (await exported(tab, 'JSON Lines, exact bytes')).text.trimEnd().split('\n').map(line => JSON.parse(line))
      assert.deepEqual(lines.map(it => [Buffer.from(it.value_base64, 'base64'), it.headers.length]),
        [...plain.map(it => [Buffer.from(it), 0]), last], format)
    }
  },

  async 'a seed loads the export of JSON that strict readers refuse'({ start, tab }) {
    const broker = await start()
    const odd = ['{"a":1,"\\u0061":2}', '["cut \\ud83d"]', `${'['.repeat(200)}${']'.repeat(200)}`]
    await broker.topic('odd', [...odd, '{"a":{"a":"\\ud83d\\ude00"},"b":[{"a":1}]}'].map(value => ({ value })))
    await tab.visit(broker.url, 'topics/odd')
    const values = text => text.trimEnd().split('\n').map(line => JSON.parse(line).value)
    const wanted = [...odd, { a: { a: '😀' }, b: [{ a: 1 }] }]
    const { file, text } = await exported(tab, 'JSON Lines')
    assert.deepEqual(values(text), wanted)
    const seed = path.join(broker.directory, 'seed.json')
    fs.writeFileSync(seed, JSON.stringify({ topics: [{ name: 'odd', records_file: file }] }))
    await tab.visit((await start(['--seed', seed])).url, 'topics/odd')
    assert.deepEqual(values((await exported(tab, 'JSON Lines')).text), wanted)
  },

  async 'a search that follows keeps naming a partition whose older records it cannot read, and reads them later'({ start, tab, page }) {
    const broker = await start()
    const { send } = await broker.topic('events', [{ value: 'hit 0' }])
    // This is the node's answer while the store of a tiered topic is away.
    const away = { records: [], before: { 0: 1 }, cursor: { 0: 1 }, older: 0, newer: 0, scanned: 0, unavailable: [0] }
    let isAway = true
    await page.route('**/api/records', route =>
      (isAway && !route.request().postDataJSON().from.cursor ? route.fulfill({ json: away }) : route.continue()))
    await tab.visit(broker.url, 'topics/events?search=hit')
    await tab.sees('These partitions cannot be read now: 0.')
    await send([{ value: 'hit 1' }])
    await tab.shows('Records', 'Value', ['hit 1'])
    await tab.sees('These partitions cannot be read now: 0.')
    isAway = false
    await tab.shows('Records', 'Value', ['hit 1', 'hit 0'])
    assert.equal(await page.locator('.problem').count(), 0)
  },

  async 'columns sort, a bookmark keeps the order, and a topic has its retention and defaults'({ start, tab, page }) {
    const broker = await start()
    await broker.topic('a', range(0, 9).map(() => ({ value: 'x' })))
    await broker.topic('b', range(0, 1009).map(at => ({ value: 'x', partition: at < 9 ? 0 : 1 })),
      { numPartitions: 3, configEntries: [{ name: 'retention.bytes', value: `${2 ** 30}` }] })
    await tab.visit(broker.url, 'topics')
    await tab.click('button', 'Size')
    await tab.shows('Topics', 'Topic', ['b', 'a'])
    await tab.field('Internal topics').check()
    await page.reload()
    await tab.shows('Topics', 'Topic', ['b', 'a'])
    await tab.click('link', 'b')
    await tab.sees('7 d or 1 GiB a partition')
    await tab.click('link', 'Partitions')
    for (const order of [['1,000', 9, 0], [0, 9, '1,000'], [9, '1,000', 0]]) {
      await tab.click('button', 'Records')
      await tab.shows('Partitions', 'Records', order)
    }
    await tab.click('link', 'Configuration')
    await tab.showsRow('Configuration', { Key: 'retention.ms', Value: '604800000', Meaning: '7 d', 'Set by': 'default' })
    await tab.showsRow('Configuration', { Key: 'retention.bytes', 'Set by': 'this topic' })
  },

  async 'a lag without some partitions is marked in the lists, the group and its plot'({ start, tab, page }) {
    const broker = await start()
    await broker.topic('orders', range(0, 30).map(at => ({ value: 'x', partition: at % 3 })), { numPartitions: 3 })
    await broker.commit('billing', 'orders', 4)
    const consumer = await broker.client('consumer', { groupId: 'billing', maxWaitTimeInMs: 100 })
    await consumer.subscribe({ topic: 'orders' })
    await consumer.run({ autoCommit: false, eachBatch: async () => {} })
    await tab.visit(broker.url, 'groups')
    await tab.shows('Groups', ['Members', 'Lag'], [[1, 'partial ≥ 6']])
    await tab.visit(broker.url, 'topics/orders?tab=consumers')
    await tab.shows('Consumers', ['Group', 'Lag'], [['billing', 'partial ≥ 6']])
    await tab.click('link', 'billing')
    await tab.shows('Offsets', ['Committed', 'End offset', 'Lag'], [[4, 10, 6], ['–', 10, 'up to 10'], ['–', 10, 'up to 10']])
    await tab.sees('The lag leaves out 2 of 3 partitions, with 20 records')
    await page.getByRole('img', { name: /latest at least 6, .*dashed/ }).waitFor()
    await tab.visit(broker.url, 'requests?search=billing')
    await tab.showsRow('Requests', { 'Topic or group': 'group billing' })
  },
}
