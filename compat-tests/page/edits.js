// An edit of a record changes only what was edited.
'use strict'

const assert = require('assert/strict')
const { eventually } = require('./broker')

const WITH_REGISTRY = ['--ui-write', '--schema-registry', '0']
const SEEDS = process.env.OTTLA_FUZZ_SEED ? [Number(process.env.OTTLA_FUZZ_SEED)] : [1, 2, 3]
const bytes = hex => Buffer.from(hex.replaceAll(' ', ''), 'hex')
const inDialog = (page, label) => page.locator('dialog').getByLabel(label, { exact: true })
const join = (...parts) => Buffer.concat(parts.flat().map(it => Buffer.from(it)))

const varint = n => (n < 128n ? Buffer.of(Number(n)) : join(Buffer.of(Number(n & 127n | 128n)), varint(n >> 7n)))
const long = n => varint(BigInt.asUintN(64, n << 1n ^ n >> 63n))
const double = n => Buffer.from(Float64Array.of(n).buffer)
const sized = (length, text) => join(length(BigInt(Buffer.byteLength(text))), text)
const event = name => ({ type: 'record', name, fields: [{ name: 'order', type: 'long' }] })
const TEXT = 'é\r\n"😀'

/** For each language, the fields that a schema may have: a type and the encoding of a value. `at` makes names unique. */
const FIELDS = {
  AVRO: at => [
    ['long', long(9007199254740993n)], ['double', double(-0)], ['string', sized(long, TEXT)], ['bytes', bytes('04 00ff')],
    [['int', 'long'], bytes('02 02')], [['long', 'double'], join(bytes('02'), double(1))],
    [[event(`Created${at}`), event(`Cancelled${at}`)], bytes('02 0e')],
    [['string', { type: 'enum', name: `E${at}`, symbols: ['A'] }], bytes('02 00')],
  ],
  // The first byte is the wire type.
  PROTOBUF: () => [
    ['uint64', join(bytes('00'), varint(2n ** 64n - 1n))], ['sint64', join(bytes('00'), long(-9007199254740993n))],
    ['double', join(bytes('01'), double(-0))], ['string', join(bytes('02'), sized(varint, TEXT))], ['bytes', bytes('02 02 00ff')],
    ['optional int32', bytes('00 00')],
  ],
  JSON: () => [['integer', '100000000000000000001'], ['number', '-0.0'], ['number', '10.50'], ['string', JSON.stringify(TEXT)]],
}

/** For each language, a schema with these fields after a text, a compatible later version, and the payload for a text. */
const RECORDS = {
  AVRO(fields) {
    const all = [{ name: 'mark', type: 'string' }, ...fields.map(([type], at) => ({ name: `f${at}`, type }))]
    const schemas = [all, [...all, { name: 'later', type: 'int', default: 1 }]].map(fields => JSON.stringify({ type: 'record', name: 'R', fields }))
    return { schemas, payload: mark => join(sized(long, mark), fields.map(([, value]) => value)) }
  },
  PROTOBUF(fields) {
    const all = `string mark = 1; ${fields.map(([type], at) => `${type} f${at} = ${at + 2};`).join(' ')}`
    const schemas = ['', 'int32 later = 15;'].map(more => `syntax = "proto3"; message First { ${all} } message Second { ${all} ${more} }`)
    const encoded = fields.map(([, value], at) => join(Buffer.of((at + 2) * 8 + value[0]), value.subarray(1)))
    return { schemas, payload: mark => join(bytes('02 02 0a'), sized(varint, mark), encoded) }
  },
  JSON(fields) {
    const properties = { mark: { type: 'string' }, ...Object.fromEntries(fields.map(([type], at) => [`f${at}`, { type }])) }
    const schemas = [properties, { ...properties, later: { type: 'integer' } }]
      .map(properties => JSON.stringify({ type: 'object', properties, additionalProperties: false }))
    return { schemas, payload: mark => join(`{"mark":"${mark}",${fields.map(([, value], at) => `"f${at}":${value}`).join(',')}}`) }
  },
}

/** Returns a function that picks an element, the same sequence for the same seed. */
function picker(seed) {
  let state = seed
  return all => all[Math.floor((state = (Math.imul(state, 1664525) + 1013904223) >>> 0) / 2 ** 32 * all.length)]
}

/** Selects `old` in a textarea, and types over it. */
async function retype(page, label, old, text) {
  await inDialog(page, label).evaluate((area, old) => {
    area.focus()
    area.setSelectionRange(area.value.indexOf(old), area.value.indexOf(old) + old.length)
  }, old)
  await (text ? page.keyboard.insertText(text) : page.keyboard.press('Delete'))
}

async function api(broker, route, body) {
  const response = await fetch(`${broker.url}/api/${route}`, { method: 'POST', body: JSON.stringify(body) })
  assert.equal(response.status, 200, await response.clone().text())
  return response.json()
}

module.exports = {
  async 'generated records of every schema type differ only in the field that was edited'({ start, tab, page }) {
    const broker = await start(WITH_REGISTRY)
    const { send } = await broker.topic('events')
    const { records } = await broker.member('check', 'events')
    let offset = 0
    for (const seed of SEEDS) {
      const pick = picker(seed)
      for (const schemaType of Object.keys(RECORDS)) {
        const { schemas, payload } = RECORDS[schemaType](Array.from({ length: 10 }, (_, at) => pick(FIELDS[schemaType](at))))
        const register = schema => broker.registry('POST', `/subjects/${schemaType}-${seed}/versions`, { schemaType, schema })
        const prefix = Buffer.alloc(5)
        prefix.writeInt32BE((await register(schemas[0])).id, 1)
        await register(schemas[1])
        const lines = Array.from({ length: 5 }, (_, at) => `line ${at}${pick(['\r\n', '\n', '\r'])}`)
        const record = mark => ({ key: join(lines.slice(0, 2), mark, lines.slice(2)), value: join(prefix, payload(mark)) })
        await send([record('before')])
        await tab.visit(broker.url, `topics/events?record=0-${offset}`)
        await tab.click('button', 'Produce again')
        for (const label of ['Key', 'Value']) await retype(page, label, 'before', 'after')
        await tab.click('button', 'Produce')
        await tab.sees(`at offset ${offset + 1}.`)
        const { key, value } = await eventually(() => records[offset + 1] ?? assert.fail('no record'))
        assert.deepEqual({ key, value }, record('after'), `OTTLA_FUZZ_SEED=${seed}: ${schemas[0]}`)
        offset += 2
      }
    }
  },

  async 'an edit keeps line ends and the order and names of headers, and hex has the bytes of the text'({ start, tab, page }) {
    const broker = await start(['--ui-write'])
    await broker.topic('notes')
    const binary = { base64: 'AP8=' }
    await eventually(() => api(broker, 'write/produce', { topic: 'notes', key: '', value: 'a\r\nb\nc\r\n',
      headers: [['one', '1'], ['two', binary], ['three', '3'], [{ base64: '/w==' }, '4'], ['five', null]] }))
    const produced = async offset => {
      await tab.click('button', 'Produce')
      await tab.sees(`at offset ${offset}.`)
      const { key, value, headers } = await api(broker, 'record', { topic: 'notes', partition: 0, offset })
      return [key.size, atob(value.base64), headers.map(it => it.name_base64 ?? it.name)]
    }
    await tab.visit(broker.url, 'topics/notes?record=0-0')
    await tab.click('button', 'Produce again')
    await retype(page, 'Value', 'a', 'x\ny')
    await retype(page, 'Value', 'c', 'z')
    await retype(page, 'Headers', 'one=1\n', '')
    await retype(page, 'Headers', 'three', 'new=0\nthree')
    const edited = [0, 'x\r\ny\r\nb\nz\r\n', ['two', 'new', 'three', '/w==', 'five']]
    assert.deepEqual(await produced(1), edited)

    const format = tab.field('Format of the value')
    await format.selectOption('Hex')
    assert.equal(await inDialog(page, 'Value').inputValue(), '78 0d 0a 79 0d 0a 62 0a 7a 0d 0a')
    await format.selectOption('Text')
    assert.deepEqual(await produced(2), edited)
    await format.selectOption('Hex')
    await inDialog(page, 'Value').fill('ff')
    await format.selectOption('Text')
    await tab.sees('These bytes are not text.')
    assert.equal(await format.inputValue(), 'hex')
  },

  async 'a Protobuf message whose schema id is in a header stays that message'({ start, tab, page }) {
    const broker = await start(WITH_REGISTRY)
    await broker.registry('POST', '/subjects/events-value/versions',
      { schemaType: 'PROTOBUF', schema: 'syntax = "proto3"; message A { string a = 1; } message B { string a = 1; }' })
    await broker.topic('events', [{ value: join(bytes('0a 06'), 'before'), headers: { __value_schema_id: bytes('00 00000001 0202') } }])
    const { records } = await broker.member('check', 'events')
    await tab.visit(broker.url, 'topics/events?record=0-0')
    await tab.click('button', 'Produce again')
    await retype(page, 'Value', 'before', 'after')
    await tab.click('button', 'Produce')
    await eventually(() => assert.deepEqual(records[1]?.value, join(bytes('00 00000001 0202 0a 05'), 'after')))
  },

  async 'the button and the outcome of the produce form stay in the window, and a pasted term is trimmed'({ start, tab, page }) {
    const broker = await start(['--ui-write'])
    const headers = Object.fromEntries(Array.from({ length: 12 }, (_, at) => [`binary-${at}`, bytes('00ff')]))
    await broker.topic('orders', [{ value: 'wanted' }, { value: 'other', headers }])
    const isInWindow = locator => locator.evaluate(it => it.getBoundingClientRect().bottom <= innerHeight)
    for (const offset of [0, 1]) {
      await tab.visit(broker.url, `topics/orders?record=0-${offset}`)
      await tab.click('button', 'Produce again')
      assert.ok(await isInWindow(page.getByRole('button', { name: 'Produce', exact: true })))
      assert.equal(await isInWindow(inDialog(page, 'Partition')), offset === 0)
    }
    await tab.click('button', 'Produce')
    assert.ok(await isInWindow(page.getByText('at offset 2.')))
    await tab.click('button', 'Close')
    await tab.field('Search').fill(' wanted ')
    await page.keyboard.press('Enter')
    await tab.shows('Records', 'Value', ['wanted'])
    await broker.topic('payments')
    await tab.click('link', 'Topics')
    await tab.field('Search topics').fill(' orders ')
    await tab.shows('Topics', 'Topic', ['orders'])
  },
}
