// Takes README's picture: the records of a topic, one of which is open. `scripts/compat page --picture` starts it.
//
// Usage: picture.js FILE
'use strict'

const assert = require('assert/strict')
const fs = require('fs')
const { Broker } = require('./broker')
const { launch, Tab } = require('./browser')

const BYTES_MAX = 150_000
const CUSTOMERS = ['Amara', 'Jonas', 'Mei', 'Priya', 'Tomás']

function order(at) {
  const id = 7041 + at
  const value = { id, customer: CUSTOMERS[at % 5], status: at % 3 ? 'paid' : 'placed', items: [{ sku: `TEA-${200 + at * 7}`, count: 1 + at % 3 }], total: 12.5 + at * 3 }
  return { key: `order-${id}`, value: JSON.stringify(value), partition: at % 3, headers: { 'content-type': 'application/json', source: 'checkout' } }
}

async function main(file) {
  const broker = await new Broker(['--test-controls']).start()
  const browser = await launch()
  try {
    const { send } = await broker.topic('orders', [], { numPartitions: 3 })
    for (let at = 0; at < 40; at++) await send([order(at)])
    await (await broker.transaction('checkout', 'orders', [order(40)])).abort()
    const tab = await Tab.open(browser, { viewport: { width: 1360, height: 672 }, timezoneId: 'UTC' })
    for (let at = 41; at < 44; at++) await send([order(at)])
    await tab.visit(broker.url, 'topics/orders')
    await tab.sees('abort marker')
    await tab.page.getByText('order-7083').click()
    await tab.content('Value')
    await tab.page.screenshot({ path: file })
    assert.ok(fs.statSync(file).size < BYTES_MAX, `${file} has more than ${BYTES_MAX} bytes`)
  } finally {
    await browser.close()
    await broker.remove()
  }
}

main(process.argv[2]).then(() => process.exit())
