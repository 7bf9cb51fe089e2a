// What users wrote stays text, and stays in its place.
'use strict'

const assert = require('assert/strict')

const MARKUP = '<img src=x onerror=alert(1)><b id=planted>"\'&amp;'
const NAMES = [MARKUP, '__proto__', 'a/b#c%2F?d=e&f', '..', 'javascript:alert(1)', 'left\u202eright\x07', 'w'.repeat(5000)]
const shown = name => name.replace('\u202e', '\\u202e').replace('\x07', '\\u0007').replace(/(w{300}).*/, '$1…')

module.exports = {
  async 'markup, control characters and odd names stay text in every view'({ start, tab, page }) {
    const broker = await start()
    const isHarmless = async () => {
      assert.equal(await page.locator('main img, #planted').count(), 0)
      assert.doesNotMatch(await page.locator('body').textContent() + await page.title(), /[\u202e\x07]/)
      assert.ok(await page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), `${page.url().slice(0, 80)} is too wide`)
    }
    await broker.topic('names', NAMES.map(name => ({ key: name, value: JSON.stringify({ [name]: name }), headers: { [`h${name}`]: name } })))
    await Promise.all(NAMES.map(name => broker.member(name, 'names', { clientId: name })))
    await broker.topic('open')
    await Promise.all(NAMES.map(name => broker.transaction(name, 'open', [{ value: name }])))
    // kafkajs keeps topics in plain objects, and cannot have this one.
    broker.command('kafka-topics', '--bootstrap-server', broker.bootstrap[0], '--create', '--topic', '__proto__')

    await tab.visit(broker.url, 'groups')
    for (const name of NAMES) {
      await tab.click('link', shown(name))
      await tab.shows('Members', 'Client id', [shown(name)])
      assert.equal(await page.locator('h1 bdi').textContent(), shown(name))
      await isHarmless()
      await tab.click('link', 'Groups')
    }
    await tab.field('Search groups').fill(`${MARKUP}?`)
    await tab.sees(`Nothing matches “${MARKUP}?”`)
    await tab.click('link', 'Transactions')
    await tab.shows('Transactions', 'Transactional id', [...NAMES].sort().map(shown))
    await isHarmless()
    await tab.visit(broker.url, 'requests?search=onerror')
    await tab.showsRow('Requests', { 'Client id': MARKUP })
    await isHarmless()

    await tab.click('link', 'Topics')
    await tab.click('link', '__proto__')
    await tab.sees('There are no records here')
    await tab.visit(broker.url, 'topics/names')
    for (const [offset, name] of NAMES.entries()) {
      await tab.click('button', `Offset ${offset} of partition 0`)
      assert.equal(await tab.content('Key'), name.length > 300 ? name : shown(name))
      await tab.shows('Headers', 'Name', [name.length > 300 ? `h${'w'.repeat(299)}…` : `h${shown(name)}`])
      await isHarmless()
      await page.keyboard.press('Escape')
    }

    await tab.click('link', 'Controls')
    await tab.field('Client id').fill(MARKUP)
    await tab.click('button', 'Set the fault')
    await tab.shows('Faults', 'Only for', [`client id ${MARKUP}`])
    await isHarmless()
    tab.expected = /404/
    await tab.visit(broker.url, `groups/${encodeURIComponent(`${MARKUP}\u202e`)}`)
    await page.locator('.problem', { hasText: 'onerror' }).waitFor()
    await isHarmless()
  },
}
