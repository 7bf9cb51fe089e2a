// The page by keyboard, in a narrow window, and in the dark.
'use strict'

const assert = require('assert/strict')
const { eventually } = require('./broker')

const LONG = 'a-name-that-is-long.'.repeat(10)

module.exports = {
  async 'a record is reached by keyboard alone, with a visible focus that stays where it is'({ start, tab, page }) {
    const broker = await start()
    const { send } = await broker.topic('orders', [{ value: '{"id":1}' }])
    await broker.topic('payments')
    await tab.visit(broker.url, 'topics')
    await tab.shows('Topics', 'Topic', ['orders', 'payments'])
    await tab.tabTo('Skip to the content')
    await page.keyboard.press('Enter')
    await page.keyboard.type('/ord')
    await tab.shows('Topics', 'Topic', ['orders'])
    await tab.tabTo('orders')
    await broker.topic('old-orders')
    await tab.shows('Topics', 'Topic', ['old-orders', 'orders'])
    assert.equal(await tab.focused(), 'orders')
    await page.keyboard.press('Enter')
    await tab.shows('Records', 'Offset', [0])
    await tab.tabTo('Offset 0 of partition 0')
    await page.keyboard.press('Enter')
    await tab.content('Value')
    await tab.tabTo('Hex')
    await page.keyboard.press('Space')
    assert.match(await tab.content('Value'), /^000000 {2}7b 22/)
    assert.equal(await tab.focused(), 'Hex')
    await send([{ value: 'later' }])
    await tab.shows('Records', 'Offset', [1, 0])
    await page.keyboard.press('Escape')
    await eventually(async () => assert.equal(await tab.focused(), 'Offset 0 of partition 0'))
  },

  async 'no view scrolls sideways, from 360 pixels on, and the colours follow the system'({ start, tab, page }) {
    const broker = await start()
    await broker.topic(LONG, [{ key: LONG, value: JSON.stringify({ [LONG]: LONG }), headers: { [LONG]: LONG }, timestamp: `${Date.now() - 2e8}` }],
      { configEntries: [{ name: 'message.timestamp.before.max.ms', value: '9223372036854775807' }] })
    await broker.member(LONG, LONG, { clientId: LONG })
    await broker.transaction(LONG, LONG, [{ value: LONG }])
    await fetch(`${broker.url}/control/faults`, { method: 'POST', body: JSON.stringify({ api: 'Fetch', topic: `${LONG}2`, error: 'NOT_LEADER_OR_FOLLOWER' }) })
    const topic = ['?from=time&at=0', '?tab=partitions', '?tab=configuration', '?record=0-0'].map(query => `topics/${LONG}${query}`)
    for (const route of ['topics', ...topic, 'groups', 'transactions', 'brokers', 'brokers/1', 'clients', 'requests', 'controls', `groups/${LONG}`]) {
      await tab.visit(broker.url, route)
      await page.locator(route.includes('record=') ? 'dialog table' : route.startsWith('groups/') ? '.plot' : 'table').first().waitFor()
      for (const width of [360, 900]) {
        await page.setViewportSize({ width, height: 700 })
        const tooWide = await page.evaluate(() => [...document.querySelectorAll('html, dialog')].filter(it => it.scrollWidth > it.clientWidth).length)
        assert.equal(tooWide, 0, `${route} at ${width}`)
      }
    }
    for (const colorScheme of ['light', 'dark']) {
      await page.emulateMedia({ colorScheme })
      const [ground, text] = await page.evaluate(() => [getComputedStyle(document.documentElement).backgroundColor, getComputedStyle(document.body).color])
      const isBright = colour => colour.match(/\d+/g).slice(0, 3).every(part => part > 200)
      assert.deepEqual([isBright(ground), isBright(text)], colorScheme === 'light' ? [true, false] : [false, true])
    }
  },
}
