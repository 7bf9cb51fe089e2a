// Each view shows what clients did.
'use strict'

const assert = require('assert/strict')
const fs = require('fs')
const path = require('path')
const { eventually } = require('./broker')

const SOURCES = path.join(__dirname, '../../src/broker/page')
const values = count => Array.from({ length: count }, (_, at) => ({ value: `${at}`, partition: 0 }))

module.exports = {
  async 'the binary serves every file of the page, and allows nothing from elsewhere'({ start }) {
    const { url } = await start()
    for (const name of fs.readdirSync(SOURCES).filter(name => /\.(html|css|js|svg)$/.test(name))) {
      const response = await fetch(`${url}/${name === 'index.html' ? '' : name}`)
      assert.ok(await response.text() === fs.readFileSync(path.join(SOURCES, name), 'utf8'), `${name} is missing or of another build`)
      assert.match(response.headers.get('content-security-policy'), /^default-src 'self';/)
    }
  },

  async 'empty views and unknown names say so'({ start, tab }) {
    const { url } = await start()
    tab.expected = /404/
    await tab.visit(url, '')
    await tab.sees('There are no topics')
    for (const [link, text] of [['Groups', 'There are no groups'], ['Transactions', 'There are no transactions'], ['Controls', 'No fault is set']]) {
      await tab.click('link', link)
      await tab.sees(text)
    }
    await tab.visit(url, 'constructor')
    await tab.sees('There is no view at this address')
    for (const route of ['topics/absent', 'groups/absent%']) {
      await tab.visit(url, route)
      await tab.page.locator('.problem', { hasText: 'absent' }).waitFor()
    }
  },

  async 'topics, their partitions and their configuration'({ start, tab, page }) {
    const broker = await start()
    await broker.topic('orders', values(3), { numPartitions: 2, configEntries: [{ name: 'retention.ms', value: '3600000' }] })
    await broker.topic('payments')
    await broker.commit('billing', 'orders', 1)
    await tab.visit(broker.url, 'topics')
    await tab.shows('Topics', ['Topic', 'Partitions', 'Replicas', 'Records'], [['orders', 2, 1, 3], ['payments', 1, 1, 0]])
    await tab.field('Internal topics').check()
    await tab.shows('Topics', 'Topic', ['__consumer_offsetsinternal', 'orders', 'payments'])
    await tab.field('Search topics').fill('ORD')
    await tab.shows('Topics', 'Topic', ['orders'])
    await page.reload()
    await tab.shows('Topics', 'Topic', ['orders'])
    await tab.click('link', 'orders')
    await tab.click('link', 'Partitions')
    await tab.shows('Partitions', ['Leader', 'Start offset', 'End offset'], [[1, 0, 3], [1, 0, 0]])
    await tab.click('link', 'Configuration')
    await tab.showsRow('Configuration', { Key: 'retention.ms', Value: '3600000' })
    await page.goBack()
    await tab.shows('Partitions', 'Records', [3, 0])
  },

  async 'a group has its members, its offsets and a plot of its lag'({ start, tab, page }) {
    const broker = await start()
    await broker.topic('orders', values(40))
    await broker.commit('billing', 'orders', 10)
    await tab.visit(broker.url, 'groups')
    await tab.shows('Groups', ['Group', 'Type', 'State', 'Lag'], [['billing', 'classic', 'Empty', 30]])
    await tab.click('link', 'billing')
    await tab.shows('Offsets', ['Topic', 'Committed', 'End offset', 'Lag'], [['orders', 10, 40, 30]])
    await page.locator('td[data-label="Oldest unread"]', { hasText: /^[\d,.]+ (ms|s|min)$/ }).waitFor()
    await page.getByRole('img', { name: /latest 30, .*highest 30/ }).waitFor()
    await broker.member('billing', 'orders', { clientId: 'invoices' })
    await tab.shows('Members', ['Client id', 'Assignment'], [['invoices', 'orders 0']])
    await page.getByRole('img', { name: /latest 0, lowest 0, highest 30/ }).waitFor()
    const heights = (await page.locator('polyline').getAttribute('points')).split(' ').map(point => Number(point.split(',')[1]))
    assert.deepEqual([Math.min(...heights), heights.at(-1)], [0, 100])
  },

  async 'transactions, brokers and requests'({ start, tab }) {
    const broker = await start()
    const { admin } = await broker.topic('orders')
    const transaction = await broker.transaction('checkout', 'orders', values(1))
    await tab.visit(broker.url, 'transactions')
    await tab.shows('Transactions', ['Transactional id', 'State', 'Partitions', 'Timeout'], [['checkout', 'Ongoing', 'orders 0', '10 min']])
    await transaction.commit()
    await tab.shows('Transactions', 'State', ['CompleteCommit'])
    await tab.click('link', 'Brokers')
    await tab.shows('Brokers', ['State', 'Listeners'], [['active', `PLAINTEXT://${broker.bootstrap[0]}`]])
    await tab.sees((await admin.describeCluster()).clusterId)
    const careless = await broker.client('admin', {}, { clientId: 'careless' })
    assert.equal(await careless.createTopics({ topics: [{ topic: 'orders' }] }), false)
    await tab.click('link', 'Requests')
    await tab.showsRow('Requests', { API: 'Produce v7', 'Client id': 'shop', Error: '–' })
    await tab.field('Errors only').check()
    await tab.field('Search requests').fill('careless')
    await tab.shows('Requests', 'Client id', ['careless'])
    assert.match((await tab.rows('Requests', 'Error'))[0][0], /^TOPIC_ALREADY_EXISTS/)
  },

  async 'a damaged replica and its lost offsets'({ start, tab, page }) {
    const broker = await start(['cluster', '--nodes', '1'])
    const { send } = await broker.topic('orders', values(10), { configEntries: [{ name: 'internal.segment.bytes', value: '1024' }] })
    for (let segment = 0; segment < 3; segment++) await send(Array(10).fill({ value: 'x'.repeat(80) }))
    await tab.visit(broker.url, 'brokers')
    await tab.sees('is known to have lost offsets')
    tab.expected = /net::ERR_|503/
    await broker.stop()
    fs.truncateSync(path.join(broker.env.OTTLA_CLUSTER_DIR, 'node-1/data/orders-0/00000000000000000010.log'))
    await broker.start()
    await tab.visit(broker.url, 'brokers')
    await tab.shows('Corrupt replicas', ['Topic', 'Partition', 'Lost offsets', 'Repair', 'Count'], [['orders', 0, '10–19', 'waits for a copy', 10]])
    await page.getByRole('link', { name: '1 corrupt replica on broker 1' }).waitFor()
  },

  async 'the page says when its node is away, and goes on when it is back'({ start, tab, page }) {
    const broker = await start()
    await broker.topic('orders', values(3))
    await tab.visit(broker.url, 'topics/orders')
    await tab.shows('Records', 'Value', [2, 1, 0])
    tab.expected = /net::ERR_|503|404/
    await broker.stop()
    await tab.sees('The node does not respond')
    await tab.hasHealth(['Health unknown: node 1 does not report it'])
    await broker.start()
    await broker.topic('orders', [{ value: 'anew' }])
    await tab.shows('Records', ['Offset', 'Value'], [[0, 'anew']])
    await eventually(async () => assert.equal(await page.locator('#banner').textContent(), ''))
    await tab.hasHealth(['No known problems'])
  },

  async 'any node of a cluster shows all partitions and groups, and a broker that is lost'({ start, tab }) {
    const broker = await start(['cluster'], ['broker.session.timeout.ms=3000', 'broker.heartbeat.interval.ms=300'])
    const messages = [0, 1, 2].map(partition => ({ partition, value: `in ${partition}`, timestamp: `${Date.now() + partition}` }))
    await broker.topic('orders', messages, { numPartitions: 3, replicationFactor: 3 })
    await broker.commit('billing', 'orders', 0)
    await (await broker.transaction('checkout', 'orders', [{ partition: 0, value: 'undone' }])).abort()
    await broker.topic('spread', messages, { replicaAssignment: [0, 1, 2].map(it => ({ partition: it, replicas: [it + 1] })), numPartitions: -1 })
    for (const url of broker.urls) {
      await tab.visit(url, 'topics/spread?from=earliest')
      await tab.shows('Records', 'Value', ['in 0', 'in 1', 'in 2'])
      await tab.visit(url, 'topics/orders?partition=0')
      await tab.shows('Records', 'Value', ['abort marker', 'abortedundone', 'in 0'])
      await tab.click('link', 'Groups')
      await tab.shows('Groups', ['Group', 'Lag'], [['billing', 3]])
      await tab.click('link', 'Transactions')
      await tab.shows('Transactions', ['Transactional id', 'State'], [['checkout', 'CompleteAbort']])
    }
    tab.expected = /503/
    await tab.click('link', 'Brokers')
    await tab.shows('Brokers', 'State', ['active', 'active', 'active'])
    broker.command('cluster', 'kill', '2')
    await tab.shows('Brokers', 'State', ['active', 'fenced', 'active'])
    await tab.click('link', 'Topics')
    await tab.showsRow('Topics', { Topic: 'orders3 under-replicated' })
    await tab.visit(broker.url, 'topics/spread?from=earliest')
    await tab.sees('These partitions cannot be read now: 1.')
    await tab.shows('Records', 'Value', ['in 0', 'in 2'])
    broker.command('cluster', 'restart', '2')
    await tab.shows('Records', 'Value', ['in 0', 'in 1', 'in 2'])
  },
}
