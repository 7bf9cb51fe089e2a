// Many topics and large records. Times are printed; what is tested is that the page takes only what it shows.
'use strict'

const assert = require('assert/strict')
const { eventually, PATIENCE_MS } = require('./broker')

async function timed(what, action) {
  const begin = performance.now()
  await action()
  console.error(`${what}: ${Math.round(performance.now() - begin)} ms`)
}

const elements = page => page.evaluate(() => document.querySelectorAll('*').length)

module.exports = {
  async 'records of 1 MB'({ start, tab, page }) {
    const broker = await start()
    const { send } = await broker.topic('large')
    const items = `${JSON.stringify(Array.from({ length: 42_000 }, (_, id) => ({ id, ok: true })))}`.padEnd(1e6)
    const nested = `${'['.repeat(5e5)}${']'.repeat(5e5)}`
    const values = [items, nested, JSON.stringify('\n'.repeat(5e5 - 1)), Buffer.alloc(1e6, 255), ...Array(15).fill(items), `${'x'.repeat(1e6 - 6)}needle`]
    for (const value of values) await send([{ value }])
    await timed('the list of 20 records of 1 MB', async () => {
      await tab.visit(broker.url, 'topics/large?from=earliest')
      await tab.shows('Records', 'Size', values.map(() => '976.6 KiB'))
    })
    for (const [offset, kind] of ['JSON', 'nested JSON', 'one string', 'binary'].entries()) {
      await timed(`opening 1 MB of ${kind}`, async () => {
        await tab.click('button', `Offset ${offset} of partition 0`)
        await tab.sees('16 KiB of 976.6 KiB')
      })
      assert.ok(await elements(page) < 10_000)
      await page.keyboard.press('Escape')
    }
    await timed('searching 20 MB', async () => {
      await tab.field('Search').fill('needle')
      await page.keyboard.press('Enter')
      await tab.shows('Records', 'Offset', [19])
    })
    await tab.click('button', 'Offset 19 of partition 0')
    await timed('showing all of 1 MB of text', async () => {
      for (let clicks = 0; clicks < 3; clicks++) await tab.click('button', 'Show more')
      assert.ok(await tab.content('Value') === values[19])
    })
  },

  async 'a topic with more partitions than a page has rows'({ start, tab }) {
    const broker = await start()
    const partitions = Array.from({ length: 250 }, (_, at) => at)
    const begin = Date.now()
    await broker.topic('wide', partitions.map(partition => ({ partition, value: 'x', timestamp: `${begin + partition}` })), { numPartitions: 250 })
    await tab.visit(broker.url, 'topics/wide?from=earliest')
    await tab.shows('Records', 'Partition', partitions.slice(0, 50))
    await tab.click('button', 'Next')
    await tab.shows('Records', 'Partition', partitions.slice(50, 100))
    await tab.visit(broker.url, 'topics/wide')
    await tab.shows('Records', 'Partition', partitions.slice(200).reverse())
    await tab.visit(broker.url, 'topics/wide?tab=partitions&skip=100')
    await tab.click('button', 'Next')
    await tab.shows('Partitions', 'Partition', partitions.slice(200).map(it => `Partition ${it}`))
  },

  async 'many topics'({ start, tab, page }) {
    const count = process.env.OTTLA_TEST_SIZE === 'full' ? 10_000 : 300
    const names = Array.from({ length: count }, (_, at) => `topic-${`${at}`.padStart(5, '0')}`)
    const broker = await start()
    const admin = await broker.client('admin', {}, { requestTimeout: PATIENCE_MS })
    for (let at = 0; at < count; at += 500) {
      await admin.createTopics({ topics: names.slice(at, at + 500).map(topic => ({ topic })), waitForLeaders: false, timeout: PATIENCE_MS })
    }
    await eventually(async () => assert.equal((await admin.listTopics()).length, count))
    await timed(`the first page of ${count} topics`, async () => {
      await tab.visit(broker.url, 'topics')
      await tab.shows('Topics', 'Topic', names.slice(0, 100))
    })
    await tab.sees(`1–100 of ${count.toLocaleString('en-US')}`)
    assert.ok(await elements(page) < 1000)
    await timed('the next page', async () => {
      await tab.click('button', 'Next')
      await tab.shows('Topics', 'Topic', names.slice(100, 200))
    })
    await timed('searching them', async () => {
      await tab.field('Search topics').fill(names.at(-1))
      await tab.shows('Topics', 'Topic', names.slice(-1))
    })
  },
}
