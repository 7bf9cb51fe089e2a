// Seeking, searching and following records, and their formats.
'use strict'

const assert = require('assert/strict')
const fs = require('fs')
const { eventually } = require('./broker')

const range = (from, to) => Array.from({ length: to - from }, (_, at) => from + at)
const numbered = (from, to) => range(from, to).map(at => ({ value: `record ${at}` }))

module.exports = {
  async 'records are found by offset, by time and by text, and the address keeps the place'({ start, tab, page }) {
    const broker = await start()
    // The tab's time zone is 5:30 ahead, so the first record is of 05:30:00 there, and one follows each second.
    const midnight = Date.UTC(2024, 0, 1)
    const messages = range(0, 120).map(at => ({ key: `key-${at}`, value: `record ${at}`, timestamp: `${midnight + at * 1000}`, partition: 0 }))
    messages[7].headers = { trace: 'Needle' }
    messages[9].value = 'a needle'
    const forever = [{ name: 'retention.ms', value: '-1' }]
    await broker.topic('orders', [...messages, { key: 'NEEDLE', value: 'other', partition: 1 }], { numPartitions: 2, configEntries: forever })
    await tab.visit(broker.url, 'topics/orders')
    await tab.field('Partition').selectOption('0')
    await tab.shows('Records', 'Offset', range(70, 120).reverse())
    await tab.field('From').selectOption('Earliest')
    await tab.shows('Records', 'Offset', range(0, 50))
    await tab.click('button', 'Next')
    await tab.shows('Records', 'Offset', range(50, 100))
    await tab.click('button', 'Previous')
    await tab.shows('Records', 'Offset', range(0, 50))
    await tab.field('From').selectOption('Offset')
    await tab.field('Offset').fill('117')
    await page.keyboard.press('Enter')
    await tab.shows('Records', 'Key', ['key-117', 'key-118', 'key-119'])
    await tab.field('From').selectOption('Time')
    await tab.field('Time').fill('2024-01-01T05:31:58')
    await tab.shows('Records', ['Offset', 'Time'], [[118, '2024-01-01 05:31:58.000'], [119, '2024-01-01 05:31:59.000']])
    await page.reload()
    await tab.shows('Records', 'Offset', [118, 119])
    await tab.visit(broker.url, 'topics/orders')
    await tab.field('Search').fill('needle')
    await page.keyboard.press('Enter')
    await tab.shows('Records', ['Partition', 'Offset'], [[1, 0], [0, 9], [0, 7]])
    await tab.field('Search').fill('thread')
    await page.keyboard.press('Enter')
    await tab.sees('No record matches')
  },

  async 'a record is shown as JSON, text and hex, and its numbers stay as they are'({ start, tab, page }) {
    const broker = await start()
    const json = '{"id":12345678901234567890123,"2":[1.10,1e400,-0,{ }],"1":"a\\"}, \\u00e9","__proto__" : null,"1":true}'
    const binary = Buffer.from([0, 255, 65, 10, 0])
    await broker.topic('orders', [{ key: binary, value: json, headers: { trace: ['a', 'b'] } }, { key: '', value: null }])
    await tab.visit(broker.url, 'topics/orders?from=earliest')
    await tab.shows('Records', ['Key', 'Value', 'Headers'], [['hex 00 ff 41 0a 00', json, 2], ['empty', 'null', '–']])
    await tab.click('button', 'Offset 0 of partition 0')
    const indented = ['{', '  "id": 12345678901234567890123,', '  "2": [', '    1.10,', '    1e400,', '    -0,', '    {}', '  ],',
      '  "1": "a\\"}, \\u00e9",', '  "__proto__": null,', '  "1": true', '}']
    assert.equal(await tab.content('Value'), indented.join('\n'))
    assert.match(await tab.content('Key'), /^000000 {2}00 ff 41 0a 00 +\.\.A\.\.$/)
    await tab.shows('Headers', ['Name', 'Value'], [['trace', 'a'], ['trace', 'b']])
    await page.reload()
    const value = page.getByRole('region', { name: 'Value' })
    await value.getByRole('button', { name: 'Text' }).click()
    assert.equal(await tab.content('Value'), json)
    await value.getByRole('button', { name: 'Hex' }).click()
    assert.match(await tab.content('Value'), /^000000 {2}7b 22 69 64 22 3a /)
    const [download] = await Promise.all([page.waitForEvent('download'), tab.click('button', 'Save')])
    assert.deepEqual(fs.readFileSync(await download.path()), binary)
  },

  async 'records of transactions are marked, also when the outcome comes later'({ start, tab }) {
    const broker = await start()
    await broker.topic('orders')
    await (await broker.transaction('one', 'orders', [{ value: 'kept' }])).commit()
    await tab.visit(broker.url, 'topics/orders')
    await tab.shows('Records', 'Value', ['commit marker', 'kept'])
    const open = await broker.transaction('two', 'orders', [{ value: 'undone' }])
    await tab.shows('Records', 'Value', ['pendingundone', 'commit marker', 'kept'])
    await open.abort()
    await tab.shows('Records', 'Value', ['abort marker', 'abortedundone', 'commit marker', 'kept'])
  },

  async 'following keeps 200 rows and the focus, and reaches the end of a flood'({ start, tab }) {
    const broker = await start()
    const { send } = await broker.topic('orders', numbered(0, 2))
    await tab.visit(broker.url, 'topics/orders')
    await tab.field('Offset 1 of partition 0').focus()
    await send(numbered(2, 500))
    await tab.shows('Records', 'Offset', [...range(300, 500).reverse(), 1])
    assert.equal(await tab.focused(), 'Offset 1 of partition 0')
    await send(numbered(500, 20_000))
    await eventually(async () => assert.deepEqual((await tab.rows('Records', 'Value'))[0], ['record 19999']))
    await tab.sees('some were skipped')
  },

  async 'following rests for a selection, further down, in a hidden tab, and when it is off'({ start, tab, page }) {
    const broker = await start()
    const { send } = await broker.topic('orders', numbered(0, 50))
    await page.clock.install()
    await tab.visit(broker.url, 'topics/orders')
    await tab.sees('record 49')
    await page.evaluate(() => {
      const original = fetch
      window.fetch = (path, options) => {
        window.reads += path === 'api/records'
        return original(path, options)
      }
    })
    const hide = is => page.evaluate(value => Object.defineProperty(document, 'hidden', { value, configurable: true }), is)
    const reasons = [
      [() => page.getByText('record 49').selectText(), () => page.evaluate(() => getSelection().empty())],
      [() => page.evaluate(() => scrollTo(0, 600)), () => page.evaluate(() => scrollTo(0, 0))],
      [() => hide(true), () => hide(false)],
      [() => tab.field('Follow').uncheck(), () => tab.field('Follow').check()],
    ]
    for (const [at, [begin, end]] of reasons.entries()) {
      await begin()
      await page.evaluate(() => (window.reads = 0))
      // The page's timers are run by hand. A page that does not rest reads in each of these rounds that finds it idle.
      for (let round = 0; round < 5; round++) {
        await page.clock.runFor(1000)
        await send([{ value: `after ${at}` }])
      }
      assert.equal(await page.evaluate(() => window.reads), 0, `${begin}`)
      await end()
      await tab.sees(`after ${at}`)
    }
  },
}
