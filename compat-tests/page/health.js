// The health line, the brokers' disks and settings, and lists that say what a failed broker leaves missing.
'use strict'

const assert = require('assert/strict')
const fs = require('fs')
const path = require('path')
const { eventually } = require('./broker')

const QUICK_FENCING = ['broker.session.timeout.ms=3000', 'broker.heartbeat.interval.ms=300']
const on = (...replicas) => ({ replicaAssignment: [{ partition: 0, replicas }], numPartitions: -1 })

module.exports = {
  async 'the health line tells offline partitions from under-replicated ones, and leads to them by keyboard'({ start, tab, page }) {
    const broker = await start(['cluster'], QUICK_FENCING)
    await broker.topic('alone', [{ value: 'x' }], on(2))
    await broker.topic('copied', [{ value: 'x' }], on(1, 2, 3))
    await broker.topic('sound', [{ value: 'x' }], on(1))
    await broker.topic('strict', [], { ...on(1, 2), configEntries: [{ name: 'min.insync.replicas', value: '2' }] })
    await tab.visit(broker.url, 'topics')
    await tab.hasHealth(['No known problems'])
    tab.expected = /503/
    broker.command('cluster', 'kill', '2')
    await tab.hasHealth(['1 broker down', '1 partition offline', '1 partition below min.insync.replicas', '1 partition under-replicated'])
    await tab.shows('Topics', 'Topic', ['alone1 offline', 'copied1 under-replicated', 'sound', 'strict1 below min.insync.replicas'])
    await tab.sees('The record count or size of 1 topic is missing')
    await tab.fits('topics-offline')

    await tab.tabTo('1 partition offline')
    await page.keyboard.press('Enter')
    await tab.shows('Topics', 'Topic', ['alone1 offline'])
    await tab.click('link', 'alone')
    await tab.click('link', 'Partitions')
    await tab.sees('Partition 0 is offline.')
    await tab.shows('Partitions', 'Leader', ['offline'])
    await tab.fits('topic-offline')
    await tab.click('link', '1 broker down')
    await tab.sees('Down: broker 2.')
    await tab.sees('The disk figures of broker 2 (BROKER_NOT_AVAILABLE) are missing.')
    await tab.shows('Log directories', 'Broker', [1, 3])
    await tab.fits('brokers-down')
    broker.command('cluster', 'restart', '2')
    await tab.hasHealth(['No known problems'])
  },

  async 'without a quorum the health is unknown, and lists say that they are incomplete'({ start, tab, page }) {
    const broker = await start(['cluster'])
    await broker.topic('orders', [{ value: 'x' }], on(1))
    // Their names put one into each of the three partitions of __consumer_offsets.
    const groups = ['team-a', 'team-b', 'team-c']
    for (const group of groups) await broker.commit(group, 'orders', 0)
    await tab.visit(broker.url, 'groups')
    await tab.shows('Groups', 'Group', groups)
    assert.equal(await page.getByText('incomplete').count(), 0)
    tab.expected = /503/
    await Promise.all(broker.clients.splice(0).map(client => client.disconnect()))
    for (const node of ['2', '3']) broker.command('cluster', 'kill', node)
    await tab.sees(/This list is incomplete\. The groups of brokers? [23]/)
    await tab.sees(/of at least [12]$/)
    await tab.sees('Health unknown: the metadata of node 1 may be stale')
    await tab.fits('groups-incomplete')
    for (const [view, noun] of [['Transactions', 'transactions'], ['Clients', 'connections'], ['Diagnoses', 'diagnoses']]) {
      await tab.click('link', view)
      await tab.sees(new RegExp(`This list is incomplete\\. The ${noun} of brokers? [23]`))
    }
    await tab.click('link', 'No active controller')
    await tab.sees('The metadata of node 1 may be stale:')
    await eventually(async () => assert.equal((await tab.rows('Brokers', 'State')).flat().filter(it => it === 'active').length, 1))
    await tab.fits('brokers-stale')
  },

  async 'the health line and a view stop claiming anything while the node hangs'({ start, tab, page }) {
    const broker = await start()
    await broker.topic('orders')
    await tab.visit(broker.url, 'topics')
    await tab.hasHealth(['No known problems'])
    await tab.shows('Topics', 'Topic', ['orders'])
    await page.route(/api\/(health|topics)$/, () => {})
    await tab.hasHealth(['Health unknown: node 1 does not report it'])
    await tab.sees('What follows is from an earlier response.')
  },

  async 'a coordinator that is offline is in the health line'({ start, tab, page }) {
    const broker = await start()
    await page.route('**/api/health', async route =>
      route.fulfill({ json: { ...await (await route.fetch()).json(), failed_coordinators: 2 } }))
    await tab.visit(broker.url, 'topics')
    await tab.click('link', '2 coordinators offline')
    await tab.sees('Node 1 cannot serve 2 partitions')
    await page.unrouteAll({ behavior: 'ignoreErrors' })
  },

  async 'a broker has its disk use, its largest topics and its settings'({ start, tab, page }) {
    const broker = await start([], ['log.retention.ms=7200000'])
    await broker.topic('small', [{ value: 'x' }])
    await broker.topic('large', [{ value: 'x'.repeat(50_000) }])
    await tab.visit(broker.url, 'brokers')
    await page.locator('[aria-label="Log directories"] td', { hasText: /^large 48\.9 KiBsmall \d+ B$/ }).waitFor()
    await tab.fits('brokers')
    await tab.tabTo('Broker 1')
    await page.keyboard.press('Enter')
    await tab.shows('Largest topics', ['Topic', 'Replicas'], [['large', 1], ['small', 1]])
    await tab.showsRow('Configuration', { Key: 'num.replica.fetchers', 'Set by': 'default' })
    await page.keyboard.type('/log.retention.ms')
    await tab.shows('Configuration', ['Key', 'Meaning', 'Set by'], [['log.retention.ms', '2 h', 'startup']])
    await tab.fits('broker')
    await tab.click('link', 'ACLs')
    await tab.sees('This node has no authorizer')
  },

  async 'an offline log directory and its replicas are shown, and the other partitions can be read'({ start, tab }) {
    const broker = await start()
    await broker.stop()
    const [data, spare] = ['data', '<b>spare'].map(name => path.join(broker.directory, name))
    broker.args = [...broker.args.filter(it => it !== '--ephemeral'), '--override', `log.dirs=${data},${spare}`]
    await broker.start()
    await broker.topic('orders', [0, 1].map(partition => ({ partition, value: `in ${partition}` })), { numPartitions: 2 })
    await broker.stop()
    const lost = fs.existsSync(path.join(spare, 'orders-0')) ? 0 : 1
    fs.rmSync(spare, { recursive: true })
    fs.writeFileSync(spare, 'a file')
    await broker.start()
    await tab.visit(broker.url, 'topics')
    await tab.hasHealth(['1 partition offline', `Disk offline on broker 1: ${spare}`, '1 replica offline on broker 1'])
    await tab.shows('Topics', 'Topic', ['orders1 offline1 replica offline'])
    await tab.click('link', '1 replica offline on broker 1')
    await tab.shows('Offline replicas', ['Topic', 'Broker', 'Partitions', 'Unavailable partitions'], [['orders', 1, lost, lost]])
    await tab.fits('brokers-offline-replicas')
    await tab.click('link', 'orders')
    await tab.sees(`Partition ${lost}: the replica on broker 1 is offline`)
    await tab.showsRow('Partitions', { Partition: `Partition ${lost}`, Leader: 'offline', Replicas: '1 offline on broker 1' })
    await tab.fits('topic-offline-replica')
    await tab.click('link', 'Records')
    await tab.sees(`in ${1 - lost}`)
    await tab.sees(`These partitions cannot be read now: ${lost}.`)
  },

  async 'a full disk is in the health line, which leads to its directory'({ start, tab }) {
    const broker = await start([], ['log.dir.margin.bytes=1000000000000000'])
    await broker.topic('orders')
    const producer = await broker.client('producer', { retry: { retries: 0 } })
    await assert.rejects(producer.send({ topic: 'orders', messages: [{ value: 'x' }] }))
    await tab.visit(broker.url, 'topics')
    await tab.click('link', 'Disk full on broker 1')
    await tab.sees('This directory is full')
    await tab.field('Search settings').fill('margin')
    await tab.shows('Configuration', 'Key', ['log.dir.margin.bytes'])
    await tab.fits('broker-full')
  },
}
