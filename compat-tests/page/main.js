// Runs the cases of this folder, each with a new node and a new tab. `scripts/compat page` starts it.
//
// Usage: main.js PATTERN
//
// With OTTLA_SCREENSHOTS=FOLDER, the cases save pictures of their views there.
'use strict'

const assert = require('assert/strict')
const { Broker } = require('./broker')
const { launch, Tab } = require('./browser')

const FILES = ['views', 'health', 'insights', 'records', 'reading', 'schemas', 'controls', 'changes', 'hostile', 'access', 'use', 'sizes']

async function main(pattern) {
  const cases = FILES.flatMap(file => Object.entries(require(`./${file}`))).filter(([name]) => pattern.test(name))
  const browser = await launch()
  const counts = { passed: 0, failed: 0 }
  for (const [name, run] of cases) {
    const tab = await Tab.open(browser)
    const brokers = []
    const start = (args = ['--test-controls'], settings = []) => brokers[brokers.push(new Broker(args, settings)) - 1].start()
    try {
      await run({ start, tab, page: tab.page })
      assert.deepEqual(tab.complaints, [])
      counts.passed++
    } catch (error) {
      const shown = await tab.page.locator('body').innerText().catch(() => '')
      console.log(`FAIL ${name}: ${error.stack}\n${tab.complaints.join('\n')}\nThe page has:\n${shown.slice(0, 1500)}`)
      counts.failed++
    }
    await tab.page.context().close()
    for (const broker of brokers) await broker.remove()
  }
  await browser.close()
  console.log(`page: ${counts.passed} passed, ${counts.failed} failed, 0 skipped`)
  return counts.passed && !counts.failed ? 0 : 1
}

process.on('SIGTERM', () => process.exit(143))
main(new RegExp(process.argv[2])).then(process.exit)
