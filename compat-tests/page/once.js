// A change happens once and entirely, or the web UI says that it did not, or may not have.
'use strict'

const assert = require('assert/strict')
const http = require('http')
const { once } = require('events')
const { CompressionTypes } = require('kafkajs')
const { eventually } = require('./broker')

const inDialog = (page, label) => page.locator('dialog').getByLabel(label, { exact: true })
const button = (page, name) => page.getByRole('button', { name, exact: true }).first()
const ends = async (admin, topic) => (await admin.fetchTopicOffsets(topic)).map(it => Number(it.high))
const order = (...fields) => ({ schema: JSON.stringify({ type: 'record', name: 'Order', fields }) })

/** A double click in which `between` has come true before the second click. */
async function doubleClick(page, target, between) {
  await target.hover()
  for (const clickCount of [1, 2]) {
    await page.mouse.down({ clickCount })
    await page.mouse.up({ clickCount })
    if (clickCount === 1) await between()
  }
}

module.exports = {
  async 'a double click or a held Enter makes a change once'({ start, tab, page }) {
    const broker = await start()
    const { admin } = await broker.topic('orders')
    const sent = []
    page.on('request', it => /write\/produce|control\/(clock|faults\/)/.test(it.url()) && sent.push(it.url().split('/').pop()))
    await tab.visit(broker.url, 'topics/orders')
    await tab.click('button', 'Produce a record')
    await doubleClick(page, button(page, 'Produce'), () => tab.sees('at offset 0.'))
    await inDialog(page, 'Partition').focus()
    await page.keyboard.down('Enter')
    await tab.sees('at offset 1.')
    await page.keyboard.down('Enter')
    await page.keyboard.up('Enter')

    for (const client_id of ['a', 'b']) {
      await fetch(`${broker.url}/control/faults`, { method: 'POST', body: JSON.stringify({ api: 'Fetch', client_id, delay_ms: 1 }) })
    }
    await tab.visit(broker.url, 'controls')
    await doubleClick(page, button(page, 'Remove'), () => tab.shows('Faults', 'Only for', ['client id b']))
    await doubleClick(page, button(page, 'Advance the clock'), () => tab.sees('The clock is 1 h ahead'))
    await tab.click('link', 'Topics')
    await tab.shows('Topics', 'Topic', ['orders'])
    assert.deepEqual(sent, ['produce', 'produce', '1', 'clock'])
    assert.deepEqual(await ends(admin, 'orders'), [2])
  },

  async 'a change whose response is lost has an unknown outcome, also if its form was closed'({ start, tab, page }) {
    const broker = await start()
    const { admin } = await broker.topic('orders')
    let lose = route => route.abort()
    await page.route(/write\/produce|control\/clock/, route => route.fetch().then(() => lose(route)))
    tab.expected = /net::ERR_|502/
    await tab.visit(broker.url, 'topics/orders')
    await tab.click('button', 'Produce a record')
    await tab.click('button', 'Produce')
    await tab.sees('The outcome is unknown. The node does not respond.')
    lose = route => route.fulfill({ status: 502, body: 'Bad Gateway' })
    await tab.click('button', 'Produce')
    await tab.sees('The outcome is unknown. The node answered 502.')
    lose = async route => {
      await tab.click('button', 'Close')
      await page.locator('dialog').waitFor({ state: 'detached' })
      await route.abort()
    }
    await tab.click('button', 'Produce')
    await page.locator('#toast', { hasText: 'The outcome is unknown.' }).waitFor()
    assert.deepEqual(await ends(admin, 'orders'), [3])

    lose = route => route.abort()
    await tab.visit(broker.url, 'controls')
    await tab.click('button', 'Advance the clock')
    await tab.sees('The outcome is unknown.')
  },

  async 'a change that the browser sends again after a reverse proxy has dropped the response is made once'({ start, tab }) {
    const broker = await start(['--ui-write'])
    const { admin } = await broker.topic('orders')
    let sent = 0
    const proxy = http.createServer({ keepAliveTimeout: 0 }, (request, response) => {
      const isDropped = request.url.endsWith('write/produce') && ++sent === 1
      request.pipe(http.request(broker.url + request.url, { method: request.method, headers: request.headers }, answer => {
        if (isDropped) return answer.resume().on('end', () => response.destroy())
        answer.pipe(response.writeHead(answer.statusCode, { ...answer.headers, connection: 'keep-alive' }))
      }).on('error', () => response.destroy()))
    })
    await once(proxy.listen(0, '127.0.0.1'), 'listening')
    try {
      tab.expected = /504/
      await tab.visit(`http://127.0.0.1:${proxy.address().port}`, 'topics/orders')
      await tab.click('button', 'Produce a record')
      await tab.click('button', 'Produce')
      await eventually(() => assert.equal(sent, 2))
      await tab.sees(/The outcome is unknown|Written to/)
      assert.deepEqual(await ends(admin, 'orders'), [1])
      await tab.sees('The outcome is unknown, because the response was lost.')
      await tab.page.goto('about:blank')
    } finally {
      proxy.close().closeAllConnections()
    }
  },

  async 'a record is produced to a topic that expects another schema only with consent'({ start, tab, page }) {
    const broker = await start(['--ui-write', '--schema-registry', '0'])
    await broker.registry('POST', '/subjects/orders-value/versions', order({ name: 'id', type: 'long' }))
    await broker.registry('POST', '/subjects/orders-value/versions', order({ name: 'id', type: 'long' }, { name: 'n', type: 'int', default: 0 }))
    await broker.registry('POST', '/subjects/other-value/versions', order({ name: 'id', type: 'double' }))
    await broker.topic('dead', [{ value: Buffer.from('000000000102', 'hex') }])
    await broker.topic('orders')
    const { admin } = await broker.topic('other')
    const { records } = await broker.member('check', 'other')
    await tab.visit(broker.url, 'topics/dead?record=0-0')
    await tab.click('button', 'Produce again')
    await inDialog(page, 'Topic').fill('orders')
    await tab.click('button', 'Produce')
    await tab.sees('of orders at offset 0.')
    await inDialog(page, 'Topic').fill('other')
    await tab.click('button', 'Produce')
    await tab.sees('The value has schema 1, but consumers of other expect a version of other-value.')
    assert.deepEqual(await ends(admin, 'other'), [0])
    await tab.field('Produce it anyway').check()
    await tab.click('button', 'Produce')
    await tab.sees('of other at offset 0.')
    await tab.field('Format of the value').selectOption('By another subject')
    await tab.field('Subject of the value').fill('other-value')
    await page.keyboard.press('Tab')
    await tab.sees('with schema 3')
    await tab.click('button', 'Produce')
    await tab.sees('of other at offset 1.')
    assert.equal(await tab.field('Produce it anyway').isVisible(), false)
    await eventually(() => assert.deepEqual(records.map(it => it.value.toString('hex')), ['000000000102', '0000000003000000000000f03f']))
  },

  async 'a record that fits its topic only when compressed is produced again'({ start, tab }) {
    const broker = await start(['--ui-write'])
    await broker.topic('orders', [], { configEntries: [{ name: 'max.message.bytes', value: '1000' }] })
    const value = 'v'.repeat(5000)
    await (await broker.client('producer')).send({ topic: 'orders', compression: CompressionTypes.GZIP, messages: [{ value }] })
    const { records } = await broker.member('check', 'orders')
    await tab.visit(broker.url, 'topics/orders?record=0-0')
    await tab.click('button', 'Produce again')
    await tab.click('button', 'Produce')
    await tab.sees('at offset 1.')
    await eventually(() => assert.deepEqual(records.map(it => `${it.value}`), [value, value]))
  },
}
