// A node with an authorizer wants a login, and shows each user what that user may read.
'use strict'

const assert = require('assert/strict')
const { AclOperationTypes: Operation, AclPermissionTypes, AclResourceTypes: Resource, ResourcePatternTypes } = require('kafkajs')
const { eventually, KEEPING } = require('./broker')

const [ADMIN, ALICE] = [['admin', 'admin-secret'], ['alice', 'pä:ss-ключ']]
const JAAS = 'org.apache.kafka.common.security.plain.PlainLoginModule required username="admin" password="admin-secret"'
const SETTINGS = [
  'listener.security.protocol.map=PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT',
  'sasl.enabled.mechanisms=PLAIN',
  'sasl.mechanism.inter.broker.protocol=PLAIN',
  `listener.name.plaintext.plain.sasl.jaas.config=${JAAS} user_admin="${ADMIN[1]}" user_alice="${ALICE[1]}";`,
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  // The controller's listener has no authentication.
  'super.users=User:admin;User:ANONYMOUS',
]

/** Alice may read the topic `open`, and describe the topic `listed` and the group `ours`. Nothing `secret` is hers. */
async function secured(start) {
  const broker = await start(['--test-controls'], [...SETTINGS, ...KEEPING])
  broker.sasl = { mechanism: 'plain', username: ADMIN[0], password: ADMIN[1] }
  const { admin } = await broker.topic('open', [{ value: 'for all' }])
  await broker.topic('listed', [{ value: 'secret value' }])
  await broker.topic('secret-topic', [{ value: 'secret value' }])
  for (const [group, topic] of [['ours', 'open'], ['ours', 'secret-topic'], ['secret-group', 'open']]) await broker.commit(group, topic, 0)
  await broker.transaction('secret-id', 'listed', [{ value: 'secret value' }])
  const allowed = [[Resource.TOPIC, 'open', Operation.READ], [Resource.TOPIC, 'listed', Operation.DESCRIBE], [Resource.GROUP, 'ours', Operation.DESCRIBE]]
  await admin.createAcls({ acl: allowed.map(([resourceType, resourceName, operation]) => ({
    resourceType, resourceName, operation,
    resourcePatternType: ResourcePatternTypes.LITERAL, principal: 'User:alice', host: '*', permissionType: AclPermissionTypes.ALLOW,
  })) })
  return broker
}

const allowAlice = (admin, resourceType, resourceName, operation, resourcePatternType = ResourcePatternTypes.LITERAL) => admin.createAcls({
  acl: [{ resourceType, resourceName, operation, resourcePatternType, principal: 'User:alice', host: '*', permissionType: AclPermissionTypes.ALLOW }],
})

async function logIn(tab, user, password) {
  await tab.field('User').fill(user)
  await tab.field('Password').fill(password)
  await tab.page.keyboard.press('Enter')
}

module.exports = {
  async 'the page asks for a login, shows what the user may read, and forgets it at the logout'({ start, tab, page }) {
    const broker = await secured(start)
    tab.expected = /40[13]/
    await tab.visit(broker.url, 'topics/open')
    await logIn(tab, 'alice', 'wrong')
    await page.locator('.login .problem').waitFor()
    await logIn(tab, ...ALICE)
    await tab.shows('Records', 'Value', ['for all'])
    await page.reload()
    await tab.click('link', 'Topics')
    await tab.shows('Topics', 'Topic', ['listed', 'open'])
    await tab.click('link', 'listed')
    await page.locator('.problem').waitFor()
    assert.equal(await page.getByText(/secret/).or(page.locator('a, button', { hasText: /Produce|Controls/ })).count(), 0)
    await tab.click('link', 'Groups')
    await tab.shows('Groups', 'Group', ['ours'])
    await tab.click('link', 'ours')
    await tab.shows('Offsets', 'Topic', ['open'])
    assert.deepEqual(await page.evaluate(() => [localStorage.length, document.cookie]), [0, ''])
    await tab.click('button', 'Log out')
    await tab.field('Password').waitFor()
    assert.deepEqual(await page.evaluate(() => [sessionStorage.length, document.querySelector('table, #health li')]), [0, null])
    await logIn(tab, ...ADMIN)
    await tab.shows('Offsets', 'Topic', ['open', 'secret-topic'])
    await tab.click('link', 'Controls')
    await tab.sees('No fault is set')
  },

  async 'deleted topics are listed and undeleted with the permissions of the user'({ start, tab, page }) {
    const broker = await secured(start)
    await (await broker.client('admin')).deleteTopics({ topics: ['open', 'secret-topic'] })
    tab.expected = /40[13]/
    await tab.visit(broker.url, 'deleted')
    await logIn(tab, ...ALICE)
    await tab.shows('Deleted topics', ['Topic', 'Deleted by'], [['open', 'User:admin']])
    assert.equal(await page.getByRole('button', { name: 'Undelete' }).count(), 0)
    await tab.click('button', 'Log out')
    await logIn(tab, ...ADMIN)
    await tab.shows('Deleted topics', 'Topic', ['open', 'secret-topic'])
    await tab.click('button', 'Undelete')
    await tab.click('button', 'Undelete the topic')
    await tab.shows('Records', 'Value', ['for all'])
  },

  async 'ACLs and the settings of a broker are shown without secrets, to who may describe the cluster'({ start, tab, page }) {
    const broker = await secured(start)
    const hostile = '<img src=x onerror=alert(1)>\u202e'
    await (await broker.client('admin')).createAcls({ acl: [{
      resourceType: Resource.GROUP, resourceName: hostile, resourcePatternType: ResourcePatternTypes.PREFIXED, principal: `User:${hostile}`,
      host: '*', operation: Operation.READ, permissionType: AclPermissionTypes.DENY,
    }] })
    tab.expected = /40[13]/
    await tab.visit(broker.url, 'acls')
    await logIn(tab, ...ALICE)
    await page.locator('.problem', { hasText: 'DESCRIBE' }).waitFor()
    await tab.click('button', 'Log out')
    await logIn(tab, ...ADMIN)
    const shown = hostile.replace('\u202e', '\\u202e')
    await tab.shows('ACLs', ['Principal', 'Permission', 'Operation', 'Resource', 'Name', 'Pattern'], [
      [`User:${shown}`, 'DENY', 'READ', 'GROUP', shown, 'PREFIXED'],
      ['User:alice', 'ALLOW', 'DESCRIBE', 'TOPIC', 'listed', 'LITERAL'],
      ['User:alice', 'ALLOW', 'READ', 'TOPIC', 'open', 'LITERAL'],
      ['User:alice', 'ALLOW', 'DESCRIBE', 'GROUP', 'ours', 'LITERAL'],
    ])
    await tab.fits('acls')
    await tab.field('Search ACLs').fill('ours')
    await tab.shows('ACLs', 'Name', ['ours'])
    await tab.visit(broker.url, 'brokers/1?search=jaas')
    await tab.showsRow('Configuration', { Key: 'listener.name.plaintext.plain.sasl.jaas.config', Value: 'hidden' })
    assert.ok(!(await page.content()).includes(ADMIN[1]))
  },

  async 'the data behind the page has the same limits as the page'({ start }) {
    const broker = await secured(start)
    const call = async (user, path, body = {}) => {
      const headers = user ? { authorization: `Basic ${Buffer.from(user.join(':')).toString('base64')}` } : {}
      const response = await fetch(`${broker.url}/${path}`, { method: 'POST', headers, body: JSON.stringify(body) })
      return { status: response.status, text: await response.text() }
    }
    const lists = [['api/node'], ['api/health'], ['api/diagnoses'], ['api/activity'], ['api/rebalances', { group: 'ours' }], ['api/brokers'], ['api/topics', { internal: true }], ['api/groups'], ['api/group', { group: 'ours' }], ['api/transactions']]
    const forbidden = [
      ['api/topic', { topic: 'secret-topic' }], ['api/group', { group: 'secret-group' }], ['api/requests'],
      ['api/rebalances', { group: 'secret-group' }], ['api/clients'], ['api/acls'], ['api/disks'], ['api/settings', { broker: 1 }],
      ...['listed', 'secret-topic', '__consumer_offsets'].map(topic => ['api/records', { topic, from: 'earliest' }]),
      ['api/record', { topic: 'listed', partition: 0, offset: 0 }],
      ['control/produce', { topic: 'open', value: 'x' }], ['control/clock', { advance_ms: 1 }],
    ]
    // The lag of `ours` is 1 in each of its two topics. What alice is told must not count the one that she may not see.
    await eventually(async () => assert.equal(JSON.parse((await call(ADMIN, 'api/group', { group: 'ours' })).text).history.at(-1)[1], 2))
    await eventually(async () => assert.equal(JSON.parse((await call(ALICE, 'api/topics')).text).total, 2))
    await eventually(async () => assert.equal((await call(ALICE, 'api/group', { group: 'ours' })).status, 200))
    const [ours] = JSON.parse((await call(ALICE, 'api/groups')).text).groups
    assert.ok([1, null].includes(ours.lag), `a lag of ${ours.lag}`)
    assert.deepEqual(JSON.parse((await call(ALICE, 'api/group', { group: 'ours' })).text).history.filter(([, lag]) => lag > 1), [])
    for (const request of [...lists, ...forbidden]) {
      const what = JSON.stringify(request)
      for (const stranger of [null, ['alice', 'wrong'], ['ANONYMOUS', '']]) assert.equal((await call(stranger, ...request)).status, 401, what)
      const { status, text } = await call(ALICE, ...request)
      assert.equal(status, lists.includes(request) ? 200 : 403, what)
      if (status === 200) assert.doesNotMatch(text, /secret|__consumer_offsets/, what)
      assert.equal((await call(ADMIN, ...request)).status, 200, what)
    }
    // A topic that she may not describe is refused alike whether or not it exists.
    assert.equal((await call(ALICE, 'api/topic', { topic: 'absent' })).status, 403)
  },

  async 'a reset of offsets changes nothing if the user may not read one of its topics'({ start, tab, page }) {
    const broker = await secured(start)
    const { admin } = await broker.topic('both', [{ value: 'x' }])
    await broker.commit('ours', 'both', 0)
    await allowAlice(admin, Resource.GROUP, 'ours', Operation.READ)
    for (const operation of [Operation.DESCRIBE, Operation.READ]) await allowAlice(admin, Resource.TOPIC, 'both', operation)
    const committed = async () => (await admin.fetchOffsets({ groupId: 'ours', topics: ['both', 'open'] }))
      .sort((a, b) => a.topic.localeCompare(b.topic)).map(it => Number(it.partitions[0].offset))
    tab.expected = /40[13]/
    await tab.visit(broker.url, 'groups/ours')
    await logIn(tab, ...ALICE)
    await tab.click('button', 'Reset offsets')
    await tab.field('To').selectOption('Latest')
    await tab.click('button', 'Preview')
    await tab.shows('New offsets', ['Topic', 'New'], [['both', 1], ['open', 1]])
    await admin.deleteAcls({ filters: [{
      resourceType: Resource.TOPIC, resourceName: 'both', operation: Operation.READ,
      resourcePatternType: ResourcePatternTypes.LITERAL, principal: 'User:alice', host: '*', permissionType: AclPermissionTypes.ALLOW,
    }] })
    await tab.click('button', 'Reset to these offsets')
    await tab.sees(/The offsets were not reset.* READ on Topic "both"/)
    assert.deepEqual(await committed(), [0, 0])
    await tab.click('button', 'Preview')
    await tab.sees(/The offsets cannot be reset.* READ on Topic "both"/)
    await page.getByRole('combobox', { name: 'Topic' }).fill('open')
    await tab.click('button', 'Preview')
    await tab.click('button', 'Reset to these offsets')
    await tab.sees('The offsets of 1 partition are reset.')
    assert.deepEqual(await committed(), [0, 1])
  },

  async 'only a user who may create some topic is invited to'({ start, tab, page }) {
    const broker = await start(['--ui-write'], SETTINGS)
    broker.sasl = { mechanism: 'plain', username: ADMIN[0], password: ADMIN[1] }
    tab.expected = /40[13]/
    await tab.visit(broker.url, 'topics')
    await logIn(tab, ...ALICE)
    await tab.sees('There is no topic that you may see.')
    assert.equal(await page.getByRole('button', { name: /Create/ }).count(), 0)
    await allowAlice(await broker.client('admin'), Resource.TOPIC, 'alice-', Operation.CREATE, ResourcePatternTypes.PREFIXED)
    await page.reload()
    await tab.sees('Create the first topic')
  },

  async 'a user who may only read a topic produces its record again to a topic that the user may write'({ start, tab }) {
    const broker = await secured(start)
    const { admin } = await broker.topic('retries')
    await allowAlice(admin, Resource.TOPIC, 'retries', Operation.WRITE)
    const { records } = await broker.member('check', 'retries')
    tab.expected = /40[13]/
    await tab.visit(broker.url, 'topics/open?record=0-0')
    await logIn(tab, ...ALICE)
    await tab.click('button', 'Produce again')
    await tab.click('button', 'Produce')
    await tab.sees('TOPIC_AUTHORIZATION_FAILED')
    await tab.page.getByRole('combobox', { name: 'Topic' }).fill('retries')
    await tab.click('button', 'Produce')
    await eventually(() => assert.deepEqual(records.map(it => `${it.value}`), ['for all']))
  },
}
