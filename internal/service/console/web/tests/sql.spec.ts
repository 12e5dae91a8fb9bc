// The SQL page, on a node that masks some fields.

import { readFileSync } from 'node:fs'
import type { Page, TestInfo } from '@playwright/test'
import { address, firstPort, gregor, Processes } from './cluster'
import { button, expect, expectAccessible, test } from './fixtures'

const port = firstPort + 14
const url = `http://${address(port + 1)}`
const client = (args: string[], input?: string) => gregor([...args, '-b', address(port)], input)

const editor = (page: Page) => page.getByRole('textbox', { name: 'Query' })
const cells = (page: Page) => page.getByRole('table', { name: 'Result' }).locator('td')
const metrics = async (page: Page) => (await page.request.get(`${url}/metrics`)).text()

async function run(page: Page, sql: string) {
  await editor(page).fill(sql)
  await page.keyboard.press('Control+Enter')
}

async function look(page: Page, info: TestInfo) {
  await expectAccessible(page)
  await page.screenshot({ path: info.outputPath('page.png') })
}

async function download(page: Page, format: RegExp) {
  await button(page, 'Download').click()
  const [file] = await Promise.all([
    page.waitForEvent('download'),
    page.getByRole('menuitem', { name: format }).click(),
  ])
  return { name: file.suggestedFilename(), text: readFileSync(await file.path(), 'utf8') }
}

function payment(i: number) {
  const merchant = ['bakery', 'bakery', 'bakery', 'garage', 'garage', 'florist'][i % 6]
  const amount = Math.round(50 + 30 * Math.sin(i / 900 + merchant.length) + (i % 7))
  const status = i % 5 ? 'paid' : 'failed'
  const value = { merchant, status, amount, customer: { name: 'Ann', card: '4111-secret' } }
  return JSON.stringify({ timestamp: Date.now() - (12_000 - i) * 7000, value })
}

let processes: Processes
test.beforeAll(async () => {
  processes = new Processes()
  await processes.node(port, '--set', 'console.mask=payments:value.customer.card')
  client(['topic', 'create', 'payments', 'odd'])
  client(['produce', 'payments', '--json'], Array.from({ length: 12_000 }, (_, i) => payment(i)).join('\n'))
  client(['produce', 'odd'], '{"n":9007199254740993.10,"s":"<b>=1</b>"}\n{"s":"NULL"}\n{"n":-1,"s":"=1+1"}\n')
})
test.afterAll(() => processes.stop())
test.beforeEach(({ page }) => page.goto(`${url}/sql?topic=payments`))

test('a user goes from a topic to a query, and downloads its exact values', async ({ page }, info) => {
  await page.goto(`${url}/topics/odd`)
  await page.getByRole('link', { name: 'Query with SQL' }).click()
  await expect(editor(page)).toHaveValue(/FROM odd/)
  await button(page, 'Run').click()
  await expect(cells(page)).toHaveText(['9007199254740993.10', '<b>=1</b>', 'NULL', 'NULL', '-1', '=1+1'])
  await expect(cells(page).locator('.tag')).toHaveCount(1)
  expect((await download(page, /CSV/)).text).toBe("\ufeffn,s\n9007199254740993.10,<b>=1</b>\n,NULL\n-1,'=1+1\n")
  await expect(page.getByText('a spreadsheet would run as formulas')).toBeVisible()
  await look(page, info)
  expect((await download(page, /JSON/)).text).toContain('{"n":9007199254740993.10,"s":"<b>=1</b>"}\n')

  await editor(page).fill('SELECT ')
  await button(page, /^_offset/).click()
  await expect(editor(page)).toHaveValue('SELECT _offset')
})

test('a mistake is marked in the text', async ({ page }, info) => {
  await run(page, "SELECT 'é🪲€' AS note, SUM(amuont)\nFROM payments\nWHERE status = 'failed' -- only these")
  await expect(page.locator('.editor mark')).toHaveText('amuont')
  await expect(page.getByRole('alert')).toContainText(/Line 1, column 27.*amount/)
  await look(page, info)
  await editor(page).press('x')
  await expect(page.locator('.editor mark')).toHaveCount(0)
})

test('a result over time has a chart', async ({ page }, info) => {
  await run(
    page,
    'SELECT window_start, merchant, COUNT(*) AS payments, SUM(amount) AS total\n' +
      "FROM TUMBLE(TABLE payments, DESCRIPTOR(_timestamp), INTERVAL '30' MINUTE)\n" +
      'GROUP BY window_start, window_end, merchant\nORDER BY window_start',
  )
  await button(page, 'Chart').click()
  const chart = page.getByRole('img', { name: 'total over time' })
  await expect(chart.locator('path')).toHaveCount(3)
  await chart.hover()
  await expect(page.locator('.reading')).toContainText(/bakery \d+/)
  await look(page, info)
  await page.getByRole('combobox', { name: 'Column in the chart' }).selectOption('payments')
  await expect(page.getByRole('img', { name: 'payments over time' })).toBeVisible()
  await page.setViewportSize({ width: 390, height: 844 })
  await page.mouse.move(0, 0)
  await expect.poll(() => page.evaluate(() => document.documentElement.scrollWidth)).toBe(390)
  await page.screenshot({ path: info.outputPath('phone.png'), fullPage: true })
})

test('a result has room, and no chart of ids or of a single moment', async ({ page }, info) => {
  await run(page, 'SELECT _timestamp, amount FROM payments LIMIT 100')
  await expect(button(page, 'Chart')).toBeVisible()
  await expect(page.getByRole('table', { name: 'Result' }).locator('tbody tr').nth(15)).toBeInViewport({ ratio: 1 })
  await look(page, info)
  await button(page, 'Chart').click()
  await expect(page.getByRole('img', { name: 'amount over time' })).toBeVisible()
  for (const [columns, last] of [
    ['_timestamp, _offset AS id', 'id'],
    ["TIMESTAMP '2026-01-01 00:00:00' AS t, amount AS cents", 'cents'],
  ]) {
    await run(page, `SELECT ${columns} FROM payments LIMIT 100`)
    await expect(page.getByRole('columnheader').last()).toHaveText(last)
    await expect(page.getByText('100 rows in')).toBeVisible()
    await expect(page.getByRole('heading', { name: 'No chart' })).toBeVisible()
    await expect(page.locator('.plot')).toHaveCount(0)
  }
})

test('cancelling ends the query on the node', async ({ page }, info) => {
  await run(page, 'SELECT merchant, amount FROM payments WHERE _offset < 3 EMIT CHANGES')
  await expect(page.getByText(/Running for .* of at most 5 min; read/)).toBeVisible()
  await expect(cells(page).first()).toBeVisible()
  expect(await metrics(page)).toContain('gregor_console_queries 1')
  await look(page, info)
  await button(page, 'Cancel').click()
  await expect(page.getByText('Cancelled after')).toBeVisible()
  await expect(page.getByText(/rows, incomplete/)).toBeVisible()
  await expect.poll(() => metrics(page)).toContain('gregor_console_queries 0')
})

test('masked columns stay hidden, and a cut result says so', async ({ page }, info) => {
  await expect(button(page, /^customer/)).toContainText('masked')
  await run(page, 'SELECT *, customer.name FROM payments')
  await expect(page.getByText('* leaves out customer')).toBeVisible()
  await expect(page.getByText('The result is cut after 10,000 rows')).toBeVisible()
  await expect(page.locator('body')).not.toContainText('secret')
  await look(page, info)
  await run(page, "SELECT COUNT(*) FROM payments WHERE customer.card LIKE '4%'")
  await expect(page.getByRole('alert')).toContainText('customer.card is masked')
})

test('a cut download says so, also in its name', async ({ page }) => {
  await run(page, `SELECT '${'x'.repeat(4000)}' AS wide FROM payments`)
  expect((await download(page, /CSV/)).name).toBe('result-incomplete.csv')
  await expect(page.getByText('The file is cut after')).toBeVisible()
})

test('gregor console runs queries too', async ({ page }) => {
  const standalone = address(port + 2)
  processes.start(['console', '-b', address(port), '--registry', `${url}/registry`, '--http', standalone])
  await expect(() => page.goto(`http://${standalone}/topics`)).toPass()
  await page.getByRole('link', { name: 'SQL' }).click()
  await run(page, "SELECT COUNT(*) FROM payments WHERE status = 'failed'")
  await expect(cells(page)).toHaveText(['2400'])
})
