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
    await tab.click('link', 'Clients')
    await tab.showsRow('Clients', { 'Client id': MARKUP })
    await isHarmless()
    await tab.visit(broker.url, `groups/${encodeURIComponent(MARKUP)}`)
    await tab.showsRow('Rebalances', { 'Client id': MARKUP })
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

  async 'hostile text stays text in diagnoses, causes, software, and the command for a transaction'({ start, tab, page }) {
    const broker = await start([])
    const text = `${MARKUP}\u202e\x07$(id)${'w'.repeat(400)}`
    await broker.topic('orders')
    await broker.commit('billing', 'orders', 0)
    await broker.transaction(text, 'orders', [{ value: 'x' }])
    // The broker escapes or rejects most of this, and the web UI must not rely on that.
    const subject = { topics: [text], groups: ['billing', text], transactional_ids: [text] }
    const responses = {
      diagnoses: { diagnoses: [{ id: text, subject, count: 1, time_ms: 0, evidence: text, advice: text, text }], more: 0, unreached: [] },
      activity: { notes: [text], more: 0, topics: [{ topic: text, state: 'missing', written: 0, unread: 0, aborted: 0, notes: [text],
        writers: [{ text }], readers: [{ text }], groups: [{ text }] }] },
      clients: { clients: [{ node: 1, listener: text, address: text, client_id: text, software: text, user: text, connected_ms: 0 }], more: 0, unreached: [] },
      rebalances: { rebalances: [{ time_ms: 0, member: text, client_id: text, cause: text }], unreached: [] },
      requests: { total: 1, requests: [{ seq: 1, time: 0, duration_ms: 0, api: 'Produce', version: 7, client_id: text, address: '127.0.0.1:1',
        user: null, errors: ['INVALID_RECORD'], fault: null, closed: null, cause: text, subject }] },
    }
    for (const [query, json] of Object.entries(responses)) await page.route(`**/api/${query}`, route => route.fulfill({ json }))
    const views = [['diagnoses', '.diagnoses'], ['activity', 'table'], ['clients', 'table'], ['requests', 'table'], ['groups/billing', '.diagnoses', '.blocker', '[aria-label="Rebalances"]']]
    for (const [route, ...parts] of views) {
      await tab.visit(broker.url, route)
      for (const part of parts) await page.locator(part, { hasText: 'onerror' }).waitFor()
      assert.equal(await page.locator('main img, #planted').count(), 0)
      assert.doesNotMatch(await page.locator('body').textContent(), /[\u202e\x07]/)
      await tab.fits(`hostile-${route.split('/')[0]}`)
    }
    assert.match(await page.locator('.blocker pre').textContent(), /^ottla kafka-transactions [\w .:-]+ --transactionalId ID$/)
  },
}
