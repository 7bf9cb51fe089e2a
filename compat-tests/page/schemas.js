// Subjects and their versions, and records that are decoded by their schemas.
'use strict'

const assert = require('assert/strict')
const { eventually } = require('./broker')

const WITH_REGISTRY = ['--schema-registry', '0']
const MARKUP = '<img src=x onerror=alert(1)>'
const record = (name, ...fields) => JSON.stringify({ type: 'record', name, fields })
const PRICE = record('Price', { name: 'cents', type: 'long' })
const ORDER = [{ name: 'item', type: 'string' }, { name: 'price', type: 'Price' }]
const REFERENCES = [{ name: 'Price', subject: 'price', version: 1 }]
const PAYMENT = 'syntax = "proto3";\nmessage Payment {\n  string payer = 1;\n}\n'

const register = async (broker, subject, body) => (await broker.registry('POST', `/subjects/${encodeURIComponent(subject)}/versions`, body)).id
const framed = (id, ...parts) => Buffer.concat([[0, 0, 0, 0, id], ...parts].map(part => Buffer.from(part)))
const schemaText = page => page.getByRole('region', { name: 'Schema' }).textContent()
const showsSchema = (page, pattern) => eventually(async () => assert.match(await schemaText(page), pattern))

module.exports = {
  async 'schemas are listed by subject, with their versions and references'({ start, tab, page }) {
    await tab.visit((await start()).url, 'topics')
    await page.getByRole('link', { name: 'Groups' }).waitFor()
    assert.equal(await page.getByRole('link', { name: 'Schemas' }).count(), 0)

    const broker = await start(WITH_REGISTRY)
    await tab.visit(broker.url, 'topics')
    await tab.click('link', 'Schemas')
    await tab.sees('There are no subjects')
    await register(broker, 'price', { schema: PRICE })
    await register(broker, 'orders-value', { schema: record('Order', ...ORDER), references: REFERENCES })
    await register(broker, 'orders-value', { schema: record('Order', ...ORDER, { name: 'note', type: 'string', default: '' }), references: REFERENCES })
    await register(broker, 'payments-value', { schema: PAYMENT, schemaType: 'PROTOBUF' })
    await broker.registry('PUT', '/config/price', { compatibility: 'FULL' })
    await tab.shows('Subjects', ['Subject', 'Type', 'Compatibility', 'Versions', 'Latest id'],
      [['orders-value', 'AVRO', 'BACKWARD', 2, 3], ['payments-value', 'PROTOBUF', 'BACKWARD', 1, 4], ['price', 'AVRO', 'FULL', 1, 1]])
    await tab.field('Search schemas').fill('ORD')
    await tab.shows('Subjects', 'Subject', ['orders-value'])
    await tab.click('link', 'orders-value')
    await showsSchema(page, /^ {6}"name": "note",$/m)
    await tab.click('link', 'v1')
    await page.reload()
    assert.doesNotMatch(await schemaText(page), /note/)
    await tab.shows('References', ['Name', 'Subject', 'Version'], [['Price', 'price', 1]])
    await tab.click('link', 'price')
    await showsSchema(page, /"cents"/)
    await tab.visit(broker.url, 'schemas/payments-value')
    await showsSchema(page, /^message Payment \{\n {2}string payer = 1;$/m)
    tab.expected = /404/
    await tab.visit(broker.url, 'schemas/absent')
    assert.match(await page.locator('.problem').textContent(), /absent/)
  },

  async 'schemas decode the records of all three types, and each record leads to its schema'({ start, tab, page }) {
    const broker = await start(WITH_REGISTRY)
    await register(broker, 'price', { schema: PRICE })
    const key = await register(broker, 'orders-key', { schema: '"long"' })
    const avro = await register(broker, 'orders-value', { schema: record('Order', ...ORDER), references: REFERENCES })
    const protobuf = await register(broker, 'payment', { schema: PAYMENT, schemaType: 'PROTOBUF' })
    const json = await register(broker, 'note', { schema: '{"type":"object"}', schemaType: 'JSON' })
    await broker.topic('orders', [
      { key: framed(key, [14]), value: framed(avro, [6], 'tea', [100]) },
      { value: framed(protobuf, [0, 10, 3], 'ann') },
      { value: framed(json, '{"a":1}') },
      { value: framed(avro, [6], 't') },
      { value: framed(99, 'x') },
    ])
    await tab.visit(broker.url, 'topics/orders?from=earliest')
    await tab.shows('Records', ['Key', 'Value'], [['7', '{"item":"tea","price":{"cents":50}}'], ['null', '{"payer":"ann"}'], ['null', '{"a":1}'],
      ['null', 'hex 00 00 00 00 03 06 74'], ['null', 'hex 00 00 00 00 63 78']])
    await tab.click('button', 'Offset 3 of partition 0')
    await tab.sees('Schema 3 cannot decode these bytes')
    await tab.click('button', 'Close')
    await tab.click('button', 'Offset 0 of partition 0')
    assert.equal(await tab.content('Value'), '{\n  "item": "tea",\n  "price": {\n    "cents": 50\n  }\n}')
    await page.getByRole('region', { name: 'Value' }).getByRole('button', { name: 'Hex' }).click()
    assert.match(await tab.content('Value'), /^000000 {2}00 00 00 00 03 06 74 65 61 64 /)
    await tab.click('link', 'schema 3')
    await showsSchema(page, /"Order"/)
    await tab.click('link', 'orders-value')
    await page.getByRole('heading', { name: 'orders-value' }).waitFor()
    // Records outlive the subject that they were written with.
    await broker.registry('DELETE', '/subjects/payment')
    await tab.visit(broker.url, 'topics/orders?record=0-1')
    await tab.click('link', `schema ${protobuf}`)
    await showsSchema(page, /message Payment/)
  },

  async 'schemas of another context never decode a record'({ start, tab, page }) {
    const broker = await start(WITH_REGISTRY)
    await register(broker, 'people-value', { schema: record('Person', { name: 'age', type: 'int' }) })
    await register(broker, ':.team:pay-value', { schema: record('Payment', { name: 'cents', type: 'int' }) })
    await broker.topic('pay', [{ key: framed(1, [84]), value: framed(1, [84]) }])
    await tab.visit(broker.url, 'topics/pay?from=earliest')
    await tab.shows('Records', ['Key', 'Value'], [['hex 00 00 00 00 01 54', '{"cents":42}']])
    await tab.click('button', 'Offset 0 of partition 0')
    await tab.sees('The context has to be named')
    await tab.click('link', 'schema 1')
    await showsSchema(page, /"Payment"/)
  },

  async 'schemas with markup, odd names and much text stay text, and fit a narrow window'({ start, tab, page }) {
    const broker = await start(WITH_REGISTRY)
    const subject = `${MARKUP}/a?b#${'w'.repeat(100)}`
    const doc = `${MARKUP} ${'long '.repeat(5000)}end`
    const id = await register(broker, subject, { schema: record('Note', { name: 'text', type: 'string', doc }) })
    await broker.topic('notes', [{ key: framed(id, [2 * MARKUP.length], MARKUP), value: framed(id, [2 * MARKUP.length], MARKUP) }])
    const isHarmless = async () => {
      assert.equal(await page.locator('main img').count(), 0)
      assert.ok(await page.evaluate(() => [...document.querySelectorAll('html, dialog')].every(it => it.scrollWidth <= it.clientWidth)), page.url())
    }
    await page.setViewportSize({ width: 360, height: 700 })
    await tab.visit(broker.url, 'topics/notes?record=0-0')
    assert.deepEqual(JSON.parse(await tab.content('Value')), { text: MARKUP })
    await isHarmless()
    await tab.visit(broker.url, 'schemas')
    await tab.shows('Subjects', 'Subject', [subject])
    await isHarmless()
    await tab.click('link', subject)
    assert.doesNotMatch(await schemaText(page), /long end/)
    await tab.click('button', 'Show more')
    await showsSchema(page, /"<img src=x .*long end"/)
    await isHarmless()
  },
}
