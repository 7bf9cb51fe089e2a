// Chromium, and a tab that notes whatever no view may do: errors, broken policies, requests to elsewhere.
'use strict'

const assert = require('assert/strict')
const path = require('path')
const { chromium } = require('playwright-core')
const { eventually, PATIENCE_MS } = require('./broker')

const launch = () => chromium.launch({ executablePath: process.env.CHROMIUM, args: ['--disable-gpu', '--disable-quic'] })

class Tab {
  complaints = []
  /** Chromium logs every answer that is not 200. A case names those that it brings about. */
  expected = /$^/

  static async open(browser, options = {}) {
    const context = await browser.newContext({ viewport: { width: 1280, height: 800 }, timezoneId: 'Asia/Kolkata', ...options })
    context.setDefaultTimeout(PATIENCE_MS)
    return new Tab(await context.newPage())
  }

  constructor(page) {
    this.page = page
    page.on('pageerror', error => this.complaints.push(`uncaught: ${error.stack}`))
    page.on('dialog', dialog => this.complaints.push(`a dialog of the browser: ${dialog.message()}`) && dialog.dismiss())
    page.on('console', message => {
      const isExpected = message.text().startsWith('Failed to load resource') && this.expected.test(message.text())
      if (message.type() === 'error' && !isExpected) this.complaints.push(`console: ${message.text()} ${message.location().url}`)
    })
    page.on('request', request => {
      if (new URL(request.url()).origin !== this.origin) this.complaints.push(`a request to ${request.url()}`)
    })
  }

  /** Loads the page anew, as from a bookmark. */
  async visit(origin, route) {
    await this.page.goto('about:blank')
    this.origin = origin
    await this.page.goto(`${origin}/#/${route}`)
  }

  click(role, name) {
    return this.page.getByRole(role, { name, exact: true }).first().click()
  }

  field(label) {
    return this.page.getByLabel(label, { exact: true })
  }

  sees(text) {
    return this.page.getByText(text).first().waitFor()
  }

  /** The texts of these columns of a table, row by row. */
  rows(table, ...columns) {
    return this.page.locator(`table[aria-label="${table}"] tbody tr`).evaluateAll(
      (rows, columns) => rows.map(row => columns.map(name => row.querySelector(`[data-label="${name}"]`).textContent)), columns)
  }

  /** Waits until the columns have these rows. With one column a row is its text. */
  shows(table, columns, rows) {
    return eventually(async () => assert.deepEqual(await this.rows(table, ...[columns].flat()), rows.map(row => [row].flat().map(String))))
  }

  /** Waits until one of the rows is this one. */
  showsRow(table, cells) {
    return eventually(async () => {
      const rows = (await this.rows(table, ...Object.keys(cells))).map(row => row.join(' | '))
      assert.ok(rows.includes(Object.values(cells).join(' | ')), `${JSON.stringify(cells)} is not among:\n${rows.slice(0, 20).join('\n')}`)
    })
  }

  /** The text of the key or value of the record that is open. */
  content(field) {
    return this.page.locator(`dialog section[aria-label="${field}"] pre`).textContent()
  }

  /** Waits until the health line has these entries, apart from the one about diagnoses. */
  hasHealth(entries) {
    const shown = this.page.locator('#health li:not([data-key="diagnoses"])')
    return eventually(async () => assert.deepEqual(await shown.allTextContents(), entries))
  }

  /** Checks that the view fits a wide and a narrow window. With OTTLA_SCREENSHOTS it also saves a picture of each. */
  async fits(name) {
    for (const [width, colorScheme] of [[360, 'dark'], [900, 'dark'], [1280, 'light']]) {
      await this.page.setViewportSize({ width, height: 800 })
      await this.page.emulateMedia({ colorScheme })
      assert.ok(await this.page.evaluate(() => document.documentElement.scrollWidth <= document.documentElement.clientWidth), `${name} is too wide at ${width}`)
      const folder = process.env.OTTLA_SCREENSHOTS
      if (folder && width !== 900) await this.page.screenshot({ path: path.join(folder, `${name}-${width}.png`), fullPage: true })
    }
  }

  /** Presses Tab until this element has a visible focus. */
  async tabTo(name) {
    for (let presses = 0; await this.focused() !== name; presses++) {
      assert.ok(presses < 40, `Tab does not reach ${name}`)
      await this.page.keyboard.press('Tab')
    }
    assert.equal(await this.page.evaluate(() => getComputedStyle(document.activeElement).outlineStyle), 'solid', name)
  }

  focused() {
    return this.page.evaluate(() => document.activeElement.getAttribute('aria-label') ?? document.activeElement.textContent)
  }
}

module.exports = { launch, Tab }
