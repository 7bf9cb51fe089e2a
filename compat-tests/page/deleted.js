// Deleted topics are listed and brought back, and the question before a deletion says whether they can be.
'use strict'

const assert = require('assert/strict')
const { KEEPING } = require('./broker')

const WRITABLE = ['--ui-write']
const rejects = (page, text) => page.locator('dialog .problem', { hasText: text }).waitFor()

module.exports = {
  async 'a deleted topic is listed, and returns under another name if its own is taken'({ start, tab, page }) {
    const broker = await start(WRITABLE, KEEPING)
    await broker.topic('orders', [{ value: 'first' }])
    tab.expected = /40[49]/
    await tab.visit(broker.url, 'topics/orders')
    await tab.click('button', 'Delete')
    await tab.sees('It can be undeleted for 1 d, unless a disk becomes full.')
    await tab.field('Type the topic’s name').fill('orders')
    await tab.click('button', 'Delete the topic')
    await tab.sees('The topic orders is deleted.')
    const { admin } = await broker.topic('orders')
    await tab.click('link', 'Deleted topics')
    await tab.shows('Deleted topics', ['Topic', 'Partitions', 'Deleted by'], [['orders', 1, 'User:ANONYMOUS']])
    await tab.fits('deleted')
    await tab.click('button', 'Undelete')
    await tab.click('button', 'Undelete the topic')
    await rejects(page, 'already exists')
    assert.equal(await tab.field('retention.ms').getAttribute('placeholder'), 'as before: 604800000')
    await tab.field('Name').fill('orders-old')
    await tab.field('retention.ms').fill('-1')
    await tab.click('button', 'Undelete the topic')
    await tab.sees('The topic orders-old is restored.')
    await tab.shows('Records', 'Value', ['first'])
    const { resources } = await admin.describeConfigs({ resources: [{ type: 2, name: 'orders-old', configNames: ['retention.ms'] }] })
    assert.equal(resources[0].configEntries[0].configValue, '-1')
    await tab.visit(broker.url, 'deleted')
    await tab.sees('No deleted topic is kept.')
  },

  async 'a topic that has the name is replaced only after the form has offered that'({ start, tab, page }) {
    const broker = await start(WRITABLE, KEEPING)
    const { admin } = await broker.topic('orders', [{ value: 'first' }])
    await admin.deleteTopics({ topics: ['orders'] })
    await broker.topic('orders', [{ value: 'meanwhile' }])
    tab.expected = /404/
    await tab.visit(broker.url, 'deleted')
    await tab.click('button', 'Undelete')
    await tab.click('button', 'Undelete the topic')
    await rejects(page, 'already exists')
    await page.getByRole('checkbox').check()
    await tab.click('button', 'Undelete the topic')
    await tab.sees('The topic that had the name is now among the deleted topics.')
    await tab.shows('Records', 'Value', ['first'])
  },

  async 'a retention that would delete the records is rejected'({ start, tab, page }) {
    const broker = await start(WRITABLE, KEEPING)
    const { admin } = await broker.topic('orders', [{ value: 'first', timestamp: String(Date.now() - 2 * 86400000) }])
    await admin.deleteTopics({ topics: ['orders'] })
    await tab.visit(broker.url, 'deleted')
    await tab.click('button', 'Undelete')
    await tab.field('retention.ms').fill('86400000')
    await tab.click('button', 'Undelete the topic')
    await rejects(page, 'retention would delete all records of partition 0. Set retention.ms to -1')
    assert.equal(await page.getByRole('checkbox').count(), 0)
    assert.ok(!(await admin.listTopics()).includes('orders'))
  },

  async 'the forms promise no records that a full disk does not keep'({ start, tab, page }) {
    const broker = await start(WRITABLE, [...KEEPING, 'deleted.topic.free.disk.percent=100'])
    await broker.topic('orders', [{ value: 'first' }])
    tab.expected = /404/
    await tab.visit(broker.url, 'topics/orders')
    await tab.click('button', 'Delete')
    await tab.sees('This cannot be undone, because broker 1 has too little free disk space')
    await tab.field('Type the topic’s name').fill('orders')
    await tab.click('button', 'Delete the topic')
    await tab.click('link', 'Deleted topics')
    await tab.sees('1 partition gone')
    await tab.click('button', 'Undelete')
    await tab.sees('Its records are gone.')
    await tab.click('button', 'Undelete the topic')
    await rejects(page, 'broker 1 no longer has one')
    assert.doesNotMatch(await page.locator('dialog .problem').innerText(), /Start/)
  },

  async 'records are given up only after the form has said what is missing'({ start, tab, page }) {
    const broker = await start(WRITABLE, KEEPING)
    const { admin } = await broker.topic('orders', [{ value: 'first' }])
    await broker.transaction('open', 'orders', [{ value: 'pending' }])
    await admin.deleteTopics({ topics: ['orders'] })
    tab.expected = /404/
    await tab.visit(broker.url, 'deleted')
    await tab.click('button', 'Undelete')
    await tab.field('Name').waitFor()
    assert.equal(await page.getByRole('checkbox').count(), 0)
    await tab.click('button', 'Undelete the topic')
    await rejects(page, 'whose outcome is not known')
    assert.ok(!(await admin.listTopics()).includes('orders'))
    await page.getByRole('checkbox').check()
    await tab.click('button', 'Undelete the topic')
    await tab.sees('The topic orders is restored in part.')
  },

  async 'a deletion that is final says so, and a read-only page only lists deleted topics'({ start, tab, page }) {
    for (const [settings, configEntries] of [[[], []], [KEEPING, [{ name: 'file.delete.delay.ms', value: '0' }]]]) {
      const broker = await start(WRITABLE, settings)
      await broker.topic('orders', [], { configEntries })
      await tab.visit(broker.url, 'topics/orders')
      await tab.click('button', 'Delete')
      await tab.sees('This cannot be undone.')
    }
    const broker = await start([], KEEPING)
    await (await broker.topic('orders')).admin.deleteTopics({ topics: ['orders'] })
    await tab.visit(broker.url, 'deleted')
    await tab.shows('Deleted topics', 'Topic', ['orders'])
    assert.equal(await page.getByRole('button', { name: 'Undelete' }).count(), 0)
    const response = await fetch(`${broker.url}/api/write/undelete_topic`, { method: 'POST', body: '{}' })
    assert.equal(response.status, 403)
  },
}
