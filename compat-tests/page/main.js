// Runs the cases of this folder, each with a new node and a new tab. `scripts/compat page` starts it.
//
// It prints the names of the cases, and then, for each name on its input, the failure or null. Each is one line of JSON, so cases
// must print only to stderr.
//
// With OTTLA_SCREENSHOTS=FOLDER, the cases save pictures of their views there.
'use strict'

const assert = require('assert/strict')
const readline = require('readline')
const { Broker } = require('./broker')
const { launch, Tab } = require('./browser')

const FILES = ['views', 'health', 'insights', 'records', 'reading', 'reuse', 'schemas', 'controls', 'changes', 'deleted', 'once', 'edits', 'hostile', 'access', 'use', 'sizes']

async function main() {
  const cases = new Map(FILES.flatMap(file => Object.entries(require(`./${file}`))))
  const browser = await launch()
  console.log(JSON.stringify([...cases.keys()]))
  for await (const name of readline.createInterface({ input: process.stdin })) {
    const tab = await Tab.open(browser)
    const brokers = []
    const start = (args = ['--test-controls'], settings = []) => brokers[brokers.push(new Broker(args, settings)) - 1].start()
    let failure = null
    try {
      await cases.get(name)({ start, tab, page: tab.page })
      assert.deepEqual(tab.complaints, [])
    } catch (error) {
      const shown = await tab.page.locator('body').innerText().catch(() => '')
      failure = `${error.stack}\n${tab.complaints.join('\n')}\nThe page has:\n${shown.slice(0, 1500)}`
      for (const broker of brokers) failure += `\n  kept: ${broker.directory}`
    }
    await tab.page.context().close()
    for (const broker of brokers) await (failure ? broker.stop() : broker.remove())
    console.log(JSON.stringify(failure))
  }
  await browser.close()
}

process.on('SIGTERM', () => process.exit(143))
main().then(process.exit)
