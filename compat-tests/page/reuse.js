// Taking a record elsewhere: to another topic, to the clipboard, and out of Protobuf that has no schema.
'use strict'

const assert = require('assert/strict')
const { eventually } = require('./broker')

const bytes = hex => Buffer.from(hex.replaceAll(' ', ''), 'hex')
const inDialog = (page, label) => page.locator('dialog').getByLabel(label, { exact: true })
const section = (page, name) => page.getByRole('region', { name, exact: true })
const formats = (page, name) => section(page, name).locator('.choices button').allTextContents()

function varint(number) {
  return Buffer.from(number < 128 ? [number] : [number & 127 | 128, ...varint(number >> 7)])
}

/** `content` as the length-delimited field with this number. */
const delimited = (number, content) => Buffer.concat([varint(number * 8 + 2), varint(Buffer.byteLength(content)), Buffer.from(content)])

module.exports = {
  async 'a record is produced again to another topic, with its bytes, its headers and its tombstone'({ start, tab, page }) {
    const broker = await start(['--ui-write', '--schema-registry', '0'])
    const headers = { 'kafka_dlt-original-topic': 'orders', binary: bytes('00ff'), lines: 'one\r\ntwo', twice: ['a', 'b'], empty: '' }
    const letters = [{ key: bytes('00fe'), value: '{"id": 1}\r\n', headers }, { key: 'gone', value: null, headers }, { key: '', value: '' }, { value: bytes('ff') }]
    await broker.topic('dead', letters.map(it => ({ ...it, partition: 2 })), { numPartitions: 3 })
    await broker.topic('orders')
    // The JSON of the first record matches this schema, and must not be encoded with it.
    const schema = JSON.stringify({ type: 'record', name: 'Order', fields: [{ name: 'id', type: 'long' }] })
    await broker.registry('POST', '/subjects/orders-value/versions', { schema })
    const [dead, orders] = [(await broker.member('a', 'dead')).records, (await broker.member('b', 'orders')).records]
    tab.expected = /404/
    for (const offset of letters.keys()) {
      await tab.visit(broker.url, `topics/dead?record=2-${offset}`)
      await tab.click('button', 'Produce again')
      assert.equal(await inDialog(page, 'Partition').inputValue(), '2')
      const suggested = await page.locator('datalist option').evaluateAll(all => all.map(it => it.value))
      assert.deepEqual(suggested, offset < 2 ? ['dead', 'orders'] : ['dead'])
      await inDialog(page, 'Topic').fill('orders')
      await tab.click('button', 'Produce')
      if (letters[offset].value !== null) {
        await tab.sees('The value has no schema, but consumers of orders expect')
        await tab.field('Produce it anyway').check()
        await tab.click('button', 'Produce')
      }
      await tab.sees(`Written to partition 0 of orders at offset ${offset}.`)
    }
    await tab.fits('produce-again')
    await inDialog(page, 'Topic').fill('odrers')
    await tab.click('button', 'Produce')
    await tab.sees('there is no topic "odrers"')
    await eventually(() => assert.deepEqual([dead.length, orders.length], [4, 4]))
    const content = ({ key, value, headers }) => ({ key, value, headers })
    assert.deepEqual(orders.map(content), dead.map(content))
    await inDialog(page, 'Topic').fill('orders')
    await tab.click('button', 'Produce')
    await tab.field('Produce it anyway').check()
    await tab.click('button', 'Produce')
    await page.locator('dialog').getByRole('link', { name: 'orders' }).click()
    await tab.sees('Offset 4 of partition 0')
  },

  async 'a key, a value and a header are copied completely, also without the clipboard API'({ start, tab, page }) {
    const broker = await start()
    const json = `{"id": 9007199254740993,\r\n"text": "${'é'.repeat(20_000)}"}`
    const headers = { trace: `<b>${'t'.repeat(200)}\r\n`, attempts: bytes('00000003'), binary: bytes('00ff01'), empty: '' }
    await broker.topic('orders', [{ key: bytes('00ff41'), value: json, headers }])
    await page.context().grantPermissions(['clipboard-read', 'clipboard-write'])
    const copies = async (button, expected) => {
      await button.click()
      await eventually(async () => assert.equal(await page.evaluate(() => window.board.readText()), expected))
      assert.ok(await button.evaluate(it => it === document.activeElement))
    }
    const inTable = name => page.getByRole('table', { name: 'Headers' }).getByRole('button', { name: `Copy header ${name}` })
    for (const hasApi of [true, false]) {
      await tab.visit(broker.url, 'topics/orders?record=0-0')
      await page.evaluate(hasApi => {
        window.board = navigator.clipboard
        // As on a page that came over plain HTTP from another host.
        if (!hasApi) delete Navigator.prototype.clipboard
      }, hasApi)
      assert.equal(await page.evaluate(() => 'clipboard' in navigator), hasApi)
      await copies(tab.field('Copy key'), '00 ff 41')
      await copies(tab.field('Copy value'), json)
      await copies(inTable('trace'), headers.trace)
      await copies(inTable('attempts'), '3')
      await copies(inTable('binary'), '00 ff 01')
      assert.equal(await inTable('empty').count(), 0)
      await section(page, 'Value').getByRole('button', { name: 'Hex' }).click()
      await copies(tab.field('Copy value'), Buffer.from(json).toString('hex').match(/../g).join(' '))
    }
    await tab.fits('copy')
    // The outcome stays until the page's timers are run.
    await page.clock.install({ time: 0 })
    await page.clock.pauseAt(3_600_000)
    await tab.field('Copy key').click()
    await tab.sees('Copied')
    await page.evaluate(() => (document.execCommand = () => false))
    await tab.field('Copy value').click()
    await tab.sees('Not copied')
  },

  async 'Protobuf without a schema is shown by field number, within its limits'({ start, tab, page }) {
    const broker = await start()
    const order = Buffer.concat([bytes('08 9601'), delimited(2, '<b>hi</b>'), delimited(3, bytes('09 000000000000f83f 15 cdcccc3d')),
      bytes('20 ffffffffffffffffff01 28 8180808080808010'), delimited(6, bytes('00ff')), delimited(7, ''), delimited(8, 'hi')])
    let deep = bytes('0801')
    for (let level = 0; level < 2000; level++) deep = delimited(1, deep)
    const repeated = count => bytes('0801'.repeat(count))
    const values = [order, bytes('00 00000063 02 04 089601'), deep, repeated(2 ** 19), repeated(2 ** 19 + 1), order.subarray(0, -1)]
    const { send } = await broker.topic('orders', [], { configEntries: [{ name: 'max.message.bytes', value: '2000000' }] })
    for (const value of values) await send([{ value }])
    const open = async offset => {
      await tab.visit(broker.url, `topics/orders?from=earliest&record=0-${offset}`)
      return tab.content('Value')
    }
    assert.deepEqual((await open(0)).split('\n'), ['1: 150', '2: "<b>hi</b>"', '3 {',
      '  1: 0x3ff8000000000000 (long 4609434218613702656, double 1.5)', '  2: 0x3dcccccd (int 1036831949, float 0.1)', '}',
      '4: 18446744073709551615 (signed -1)', '5: 9007199254740993', '6: hex 00 ff', '7: ""', '8: "hi"'])
    await tab.fits('protobuf')
    await tab.showsRow('Records', { Offset: 1, Value: 'protobuf 1: 150' })
    assert.equal(await open(1), '1: 150')
    assert.match((await open(2)).split('\n')[20], /^ {40}1: hex 0a /)
    assert.equal(await open(3), '1: 1\n'.repeat(4000).slice(0, 16 * 1024))
    for (const offset of [4, 5]) {
      await open(offset)
      assert.deepEqual(await formats(page, 'Value'), ['Text', 'Hex'])
    }
  },

  async 'text and JSON that are also valid Protobuf are never shown as Protobuf'({ start, tab, page }) {
    const broker = await start()
    const texts = ['hi', 'PAPAPA', '8080808080', `\n {"id":"${'x'.repeat(23)}"}`, '\n\nabcdefghij', '"\u001b[31mwarning: disk is full!!', Buffer.from('hés', 'latin1')]
    await broker.topic('notes', texts.map(value => ({ key: value, value })))
    for (const offset of texts.keys()) {
      await tab.visit(broker.url, `topics/notes?from=earliest&record=0-${offset}`)
      await tab.content('Value')
      assert.ok(![...await formats(page, 'Key'), ...await formats(page, 'Value')].includes('Protobuf'), `${texts[offset]}`)
    }
    await eventually(async () => assert.equal((await tab.rows('Records', 'Value')).length, texts.length))
    assert.doesNotMatch((await tab.rows('Records', 'Value')).join(), /protobuf/)
  },
}
