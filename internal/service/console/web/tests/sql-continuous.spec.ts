// Continuous queries, from their preview to their end, on a node that masks some fields.

import type { Page, TestInfo } from '@playwright/test'
import { address, firstPort, gregor, Processes } from './cluster'
import { button, expect, expectAccessible, test } from './fixtures'

const port = firstPort + 14
const url = `http://${address(port + 1)}`
const client = (args: string[], input?: string) => gregor([...args, '-b', address(port)], input)

const editor = (page: Page) => page.getByRole('textbox', { name: 'Query' })
const results = (page: Page) => page.getByRole('table', { name: 'Latest results' })

async function run(page: Page, sql: string) {
  await editor(page).fill(sql)
  await page.keyboard.press('Control+Enter')
}

async function look(page: Page, info: TestInfo, name: string) {
  await expectAccessible(page)
  await page.screenshot({ path: info.outputPath(`${name}.png`) })
}

const payment = (account: string) => JSON.stringify({ account, cents: 100, card: '4111-secret' })

const bursts = `CREATE TABLE bursts AS SELECT account, COUNT(*) AS n
FROM HOP(TABLE payments, DESCRIPTOR(_timestamp), INTERVAL '10' SECOND, INTERVAL '1' MINUTE)
GROUP BY account, window_start, window_end HAVING COUNT(*) > 5
EMIT FIRST PER account EVERY INTERVAL '1' MINUTE`

let processes: Processes
test.beforeAll(async () => {
  processes = new Processes()
  await processes.node(port, '--set', 'console.mask=payments:value.card,large:value.cents')
  client(['topic', 'create', 'payments'])
  client(['produce', 'payments'], [...Array(8).fill('ann'), 'bob'].map(payment).join('\n'))
})
test.afterAll(() => processes.stop())

test('a query is previewed, started, watched, edited and dropped', async ({ page }, info) => {
  await page.goto(`${url}/create/connector`)
  await page.getByRole('link', { name: /SQL query/ }).click()
  await run(page, bursts)
  await expect(page.getByText('The preview ignores EMIT FIRST')).toBeVisible()
  await expect(page.getByRole('table', { name: 'Result' })).toContainText('ann')
  await look(page, info, 'preview')
  await page.getByRole('textbox', { name: 'Name' }).fill('velocity')
  await button(page, 'Start the query').click()

  await expect(page.getByRole('heading', { level: 1 })).toHaveText('velocity')
  await expect(results(page)).toContainText('"account":"ann"')
  await expect(page.getByText('state on disk')).toBeVisible()
  await expect(page.locator('.statement')).toContainText('EMIT FIRST PER account')
  await look(page, info, 'query')
  await button(page, 'Pause').click()
  await button(page, 'Resume').click()

  await page.getByRole('link', { name: 'Edit' }).click()
  await expect(editor(page)).toHaveValue(/^CREATE TABLE bursts/)
  await run(page, bursts.replace('AS n', 'AS payments'))
  await expect(page.getByRole('textbox', { name: 'Name' })).toHaveValue('velocity')
  await button(page, 'Start the query').click()
  await expect(page.locator('.statement')).toContainText('AS payments')

  await page.getByRole('link', { name: 'Show the flow' }).click()
  await expect(page.getByText('Query', { exact: true }).first()).toBeVisible()
  await expect(page.locator('main')).not.toContainText(/Application|Go app/)
  await look(page, info, 'flow')

  await page.goto(`${url}/connectors`)
  await expect(page.getByRole('heading', { level: 1 })).toContainText('1 query')
  await expect(page.getByRole('row', { name: /velocity/ })).toContainText(/query.*payments.*bursts/)
  await look(page, info, 'list')
  await page.getByRole('link', { name: 'velocity' }).click()
  await button(page, 'More actions').click()
  await page.getByRole('menuitem', { name: 'Drop the query…' }).click()
  await button(page, 'Drop the query').click()
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('No connectors yet')
})

test('masks cover a query and its results, and a statement asks before it drops one', async ({ page }, info) => {
  await page.goto(`${url}/sql`)
  await run(page, 'CREATE TABLE large AS SELECT * FROM payments')
  await expect(page.getByRole('alert')).toContainText('could copy masked fields')
  await expect(button(page, 'Start the query')).toHaveCount(0)
  await run(page, 'CREATE TABLE large AS SELECT account, cents FROM payments')
  await page.getByRole('checkbox', { name: /From latest/ }).check()
  await button(page, 'Start the query').click()
  await expect(page.getByText('There is no result yet')).toBeVisible()
  client(['produce', 'payments'], payment('cy'))
  await expect(results(page)).toContainText('"account":"cy","cents":"•••"')
  await expect(results(page)).not.toContainText('bob')
  await page.setViewportSize({ width: 390, height: 844 })
  await expect.poll(() => page.evaluate(() => document.documentElement.scrollWidth)).toBe(390)
  await page.screenshot({ path: info.outputPath('phone.png'), fullPage: true })
  await page.setViewportSize({ width: 1440, height: 900 })

  await page.goto(`${url}/sql`)
  await run(page, 'CREATE TABLE large AS SELECT account FROM payments')
  await button(page, 'Start the query').click()
  await expect(page.getByRole('alert')).toContainText('exists already')
  await look(page, info, 'refused')
  await run(page, 'DROP QUERY large')
  await expect(page.getByText('Nothing has changed yet')).toBeVisible()
  await button(page, 'Drop the query').click()
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('No connectors yet')
})
