// What the web UI explains about clients: diagnoses, causes of rejections, connections, rebalances, open transactions.
'use strict'

const assert = require('assert/strict')
const { eventually } = require('./broker')

/** The group `billing` stands before the open transaction of `checkout`, and has no member. */
async function blocked(broker) {
  const { send } = await broker.topic('orders')
  await broker.commit('billing', 'orders', 0)
  const transaction = await broker.transaction('checkout', 'orders', [{ value: 'x' }])
  await send(Array(50).fill({ value: 'x' }))
  return transaction
}

module.exports = {
  async 'a rejection has its cause in Requests, and its diagnosis beside the topic'({ start, tab, page }) {
    const broker = await start()
    const { send } = await broker.topic('orders', [], { configEntries: [{ name: 'max.message.bytes', value: '100' }] })
    await broker.topic('payments')
    await assert.rejects(send([{ value: 'x'.repeat(200) }]), { type: 'MESSAGE_TOO_LARGE' })
    const card = page.locator('.diagnoses li', { hasText: 'record-too-large' })
    await tab.visit(broker.url, 'topics')
    await tab.shows('Topics', 'Topic', ['orders', 'payments'])
    await tab.showsRow('Topics', { Topic: 'payments', Diagnoses: '–' })
    await tab.click('link', 'payments')
    await tab.sees('There are no records here')
    assert.equal(await card.count(), 0)
    await page.locator('#health').getByRole('link', { name: /^\d+ diagnos[ie]s$/ }).click()
    await card.getByText('max.message.bytes is 100').waitFor()
    await tab.fits('diagnoses')
    await card.getByRole('link', { name: 'orders' }).click()
    await tab.sees('There are no records here')
    await card.waitFor()
    await tab.fits('topic-diagnosis')
    await tab.visit(broker.url, 'requests?errors=1')
    await page.locator('.cause', { hasText: 'max.message.bytes is 100' }).waitFor()
    await tab.fits('requests')
  },

  async 'a dismissed diagnosis stays hidden after a reload, until it is restored'({ start, tab, page }) {
    const broker = await start()
    const { send } = await broker.topic('orders', [], { configEntries: [{ name: 'max.message.bytes', value: '100' }] })
    await assert.rejects(send([{ value: 'x'.repeat(200) }]), { type: 'MESSAGE_TOO_LARGE' })
    await (await broker.client('producer')).send({ topic: 'orders', messages: [{ value: 'x' }], acks: 1 })
    const card = page.locator('.diagnoses li', { hasText: 'unsafe-producer' })
    await tab.visit(broker.url, 'topics/orders')
    await card.getByRole('button', { name: 'Dismiss' }).click()
    await card.waitFor({ state: 'detached' })
    await page.reload()
    await tab.sees('record-too-large')
    assert.equal(await card.count(), 0)
    await tab.click('link', '1 diagnosis, 1 diagnosis dismissed')
    await tab.fits('diagnoses-dismissed')
    await card.getByRole('button', { name: 'Restore' }).click()
    await tab.sees('2 diagnoses')
  },

  async 'a repeated mistake is one card, which names the topic whose page it is on'({ start, tab, page }) {
    const broker = await start()
    const producer = await broker.client('producer')
    for (const topic of ['zones', 'a', 'b', 'c', 'd', 'e']) {
      await broker.topic(topic)
      await producer.send({ topic, messages: [{ value: 'x' }], acks: 1 })
    }
    await tab.visit(broker.url, 'topics/zones')
    await tab.sees('5 more cases')
    assert.deepEqual(await page.locator('.diagnoses .names > span').allInnerTexts(), ['zones', 'a', 'b', 'c', 'd', 'and more'])
    await tab.fits('diagnoses-repeated')
  },

  async 'the activity shows who wrote and read each topic, and unread topics first'({ start, tab }) {
    const broker = await start()
    await broker.topic('dev.orders', [{ value: 'x' }, { value: 'y' }])
    await broker.topic('audit', [{ value: 'x' }])
    const { records } = await broker.member('billing', 'audit', { clientId: 'invoices' })
    await eventually(() => assert.equal(records.length, 1))
    await tab.visit(broker.url, 'activity')
    await tab.shows('Activity', ['Topic', 'Written', 'Unread'], [['dev.orders', 2, 2], ['audit', 1, 0]])
    await tab.fits('activity')
    await tab.field('Search activity').fill('billing')
    await tab.shows('Activity', 'Topic', ['audit'])
    await tab.visit(broker.url, 'topics/dev.orders?tab=activity')
    await tab.shows('Activity', 'Topic', ['dev.orders'])
    await tab.sees('"shop" wrote 2 records')
  },

  async 'lists that a limit has truncated say so'({ start, tab, page }) {
    const broker = await start()
    await broker.topic('orders')
    await page.route('**/api/diagnoses', route => route.fulfill({ json: { diagnoses: [], more: 7, unreached: [] } }))
    await page.route('**/api/clients', route => route.fulfill({ json: { clients: [], more: 9, unreached: [] } }))
    await tab.visit(broker.url, 'topics/orders')
    await tab.sees('Diagnoses may be missing here')
    await tab.click('link', '7 diagnoses')
    await tab.sees('A limit leaves out 7 of the diagnoses.')
    await tab.click('link', 'Clients')
    await tab.sees('A limit leaves out 9 of the connections.')
  },

  async 'connections are grouped by client'({ start, tab, page }) {
    const broker = await start()
    await broker.topic('orders')
    for (const clientId of ['till', 'till', 'stock']) {
      await (await broker.client('producer', {}, { clientId })).send({ topic: 'orders', messages: [{ value: 'x' }] })
    }
    await tab.visit(broker.url, 'clients')
    await tab.shows('Clients', ['Client id', 'Host', 'Brokers'], ['shop', 'stock', 'till'].map(id => [id, '127.0.0.1', 1]))
    const [, stock, till] = (await tab.rows('Clients', 'Connections')).flat().map(Number)
    assert.equal(till, 2 * stock)
    await tab.fits('clients')
    await page.keyboard.type('/till')
    await tab.shows('Clients', 'Client id', ['till'])
    await tab.field('Each connection').check()
    await tab.shows('Clients', ['Client id', 'Connections'], Array(till).fill(['till', 1]))
  },

  async 'a group lists its rebalances with their causes, newest first'({ start, tab }) {
    const broker = await start()
    await broker.topic('orders', [{ value: 'x' }])
    const { consumer } = await broker.member('billing', 'orders', { clientId: 'invoices' })
    await consumer.disconnect()
    await tab.visit(broker.url, 'groups/billing')
    await tab.shows('Rebalances', 'Client id', ['invoices', 'invoices'])
    assert.match((await tab.rows('Rebalances', 'Cause')).join('\n'), /^left.*\njoined/)
    await tab.fits('group-rebalances')
  },

  async 'a group behind an open transaction names it, and its button fences the producer'({ start, tab, page }) {
    const broker = await start()
    const transaction = await blocked(broker)
    await tab.visit(broker.url, 'groups/billing')
    await tab.sees('Behind the open transaction of checkout')
    await tab.sees(/It has been open for [\d.]+ s, and times out after 10 min\. .* cannot read 51 records/)
    await tab.fits('group-blocked')
    await tab.tabTo('Fence')
    await page.keyboard.press('Enter')
    await tab.sees('The producer of checkout is fenced.')
    await page.locator('.blocker').waitFor({ state: 'detached' })
    await assert.rejects(transaction.commit(), { type: 'INVALID_PRODUCER_EPOCH' })
  },

  async 'without the test controls, the command shown for an open transaction ends it'({ start, tab, page }) {
    const broker = await start([])
    await blocked(broker)
    await tab.visit(broker.url, 'groups/billing')
    const [program, ...words] = (await page.locator('.blocker pre').textContent()).split(' ')
    assert.deepEqual([program, words.at(-1), await page.getByRole('button', { name: 'Fence' }).count()], ['ottla', 'checkout', 0])
    await tab.fits('group-blocked-command')
    broker.command(...words)
    await eventually(async () => assert.equal(await page.locator('.blocker').count(), 0))
  },
}
