// What the page does with the test controls, as clients see it.
'use strict'

const assert = require('assert/strict')
const { eventually } = require('./broker')

module.exports = {
  async 'a record that the page produces reaches a consumer, whose group it can rebalance'({ start, tab, page }) {
    const broker = await start()
    await broker.topic('orders', [], { numPartitions: 2 })
    const { consumer, records } = await broker.member('billing', 'orders')
    await tab.visit(broker.url, 'topics/orders')
    await tab.click('button', 'Produce a record')
    const dialog = page.getByRole('dialog')
    for (const [label, text] of [['Key', 'ключ'], ['Partition', '1'], ['Value', 'two\nlines 🙂'], ['Headers', 'trace=a=b']]) {
      await dialog.getByLabel(label, { exact: true }).fill(text)
    }
    await tab.click('button', 'Produce')
    await tab.sees('Written to partition 1 at offset 0.')
    await tab.field('Null value (tombstone)').check()
    await tab.click('button', 'Produce')
    await eventually(() => assert.deepEqual(records.map(it => [`${it.key}`, it.value && `${it.value}`, `${it.headers.trace}`]),
      [['ключ', 'two\nlines 🙂', 'a=b'], ['ключ', null, 'a=b']]))
    await tab.click('button', 'Close')
    await tab.shows('Records', 'Value', ['null', 'two\\nlines 🙂'])

    let joins = 0
    consumer.on(consumer.events.GROUP_JOIN, () => joins++)
    await tab.visit(broker.url, 'groups/billing')
    await tab.click('button', 'Force a rebalance')
    await eventually(() => assert.ok(joins > 0))
  },

  async 'a fault is set, hits a producer, and is removed'({ start, tab, page }) {
    const broker = await start()
    await broker.topic('orders')
    const producer = await broker.client('producer', { retry: { retries: 0 } })
    const send = () => producer.send({ topic: 'orders', messages: [{ value: 'x' }] })
    await tab.visit(broker.url, 'controls')
    tab.expected = /400/
    await tab.field('Partition').fill('0')
    await tab.click('button', 'Set the fault')
    await page.locator('.problem', { hasText: 'topic' }).waitFor()
    await tab.field('Topic').fill('orders')
    await tab.field('Error').selectOption('INVALID_RECORD')
    await tab.field('Times').fill('')
    await tab.click('button', 'Set the fault')
    await tab.sees('Fault 1 is set.')
    await assert.rejects(send(), { type: 'INVALID_RECORD' })
    await tab.shows('Faults', ['API', 'Effect', 'Only for', 'Hits'], [['Produce', 'INVALID_RECORD', 'topic orderspartition 0', 1]])
    await tab.click('link', 'Requests')
    await page.locator('tr', { hasText: /Produce v7.*INVALID_RECORDfault 1/ }).waitFor()
    await tab.click('link', 'Controls')
    await tab.field('Effect').selectOption('Delay')
    await tab.field('Client id').fill('nobody')
    await tab.click('button', 'Set the fault')
    await tab.shows('Faults', 'Effect', ['INVALID_RECORD', 'delay of 1 s'])
    await tab.click('button', 'Remove')
    await tab.shows('Faults', 'Effect', ['delay of 1 s'])
    await send()
    await tab.click('button', 'Remove all')
    await tab.sees('No fault is set')
  },

  async 'a producer is fenced, and the clock lets records expire'({ start, tab }) {
    const broker = await start()
    await broker.topic('orders')
    const transaction = await broker.transaction('checkout', 'orders', [{ value: 'x' }])
    await tab.visit(broker.url, 'transactions')
    await tab.click('button', 'Fence')
    await tab.sees('The producer of checkout is fenced.')
    await assert.rejects(transaction.commit(), { type: 'INVALID_PRODUCER_EPOCH' })
    await tab.click('link', 'Controls')
    await tab.field('Advance by').fill('8')
    await tab.field('Unit').selectOption('days')
    await tab.click('button', 'Advance the clock')
    await tab.sees('clock +8 d')
    await tab.click('link', 'Topics')
    await tab.shows('Topics', ['Topic', 'Records'], [['orders', 0]])
  },

  async 'without --test-controls the page offers none'({ start, tab, page }) {
    const broker = await start([])
    await broker.topic('orders', [{ value: 'one' }])
    await tab.visit(broker.url, 'topics/orders')
    await tab.shows('Records', 'Value', ['one'])
    assert.equal(await page.locator('a, button', { hasText: /Produce|Controls/ }).count(), 0)
    await tab.visit(broker.url, 'controls')
    await tab.sees('--test-controls')
  },
}
