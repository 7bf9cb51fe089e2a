// Naive programs for NestJS, which uses KafkaJS. See compat/suites/verdicts for the rules.
const assert = require('node:assert')
const { client, main, name } = require('./naive')

// Decorators are called as functions, so that no TypeScript compiler is needed.
async function listen(topic, onEvent) {
  const { Controller, Module } = require('@nestjs/common')
  const { NestFactory } = require('@nestjs/core')
  const { EventPattern, Transport } = require('@nestjs/microservices')

  class Orders {
    handle(event) {
      onEvent(event)
    }
  }
  EventPattern(topic)(Orders.prototype, 'handle', Object.getOwnPropertyDescriptor(Orders.prototype, 'handle'))
  Controller()(Orders)
  class App {}
  Module({ controllers: [Orders] })(App)

  const options = { client, consumer: { groupId: name }, subscribe: { fromBeginning: true } }
  const app = await NestFactory.createMicroservice(App, { transport: Transport.KAFKA, options })
  await app.listen()
}

main({
  async 'subscribe-to-missing-topic'() {
    await listen(name, console.log)
  },

  async 'subscribe-to-existing-topic'() {
    assert.equal(await new Promise((resolve, reject) => listen('orders', resolve).catch(reject)), 'hello')
  },
})
