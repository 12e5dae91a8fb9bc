// Scripts of several continuous queries, selections, replacements, and what the other pages show of them.

import { readFileSync } from 'node:fs'
import type { Page } from '@playwright/test'
import { address, firstPort, gregor, Processes } from './cluster'
import { button, expect, expectAccessible, test } from './fixtures'

const port = firstPort + 14
const url = `http://${address(port + 1)}`
const client = (args: string[], input?: string) => gregor([...args, '-b', address(port)], input)
const sql = (script: string, ...options: string[]) => client(['sql', script, '--connect', `${url}/connect`, ...options])
const produce = (topic: string, value: object) => client(['produce', topic, '--create', JSON.stringify(value)])

const editor = (page: Page) => page.getByRole('textbox', { name: 'Query' })
const cells = (page: Page) => page.getByRole('table', { name: 'Result' }).locator('td')
const changes = (page: Page) => page.getByRole('list', { name: 'Changes' }).locator('b')
const applied = (page: Page) => page.getByRole('list', { name: 'Applied' })
const names = async (page: Page): Promise<string[]> => (await page.request.get(`${url}/connect/connectors`)).json()

async function run(page: Page, script: string) {
  await editor(page).fill(script)
  await page.keyboard.press('Control+Enter')
}

let processes: Processes
test.beforeAll(async () => {
  processes = new Processes()
  await processes.node(port, '--set', 'group.initial.rebalance.delay.ms=0')
  produce('payments', { id: 1, account: 'ann', cents: 95000, country: 'NO', at_ms: 1000 })
  client(['topic', 'create', 'accounts', '-c', 'cleanup.policy=compact'])
  client(['produce', 'accounts', '--key', 'ann', '{"limit_cents":10000}'])
})
test.afterAll(() => processes.stop())
test.beforeEach(({ page }) => page.goto(`${url}/sql`))
test.afterEach(async ({ page }) => {
  for (const name of await names(page)) await page.request.delete(`${url}/connect/connectors/${name}`)
})

test("the guide's script of several queries starts them all", async ({ page }) => {
  const guide = readFileSync('../../../../docs/use/continuous-queries.md', 'utf8')
  await run(page, /^SET 'pipeline.name' = 'limit';.*?(?=^EOF)/ms.exec(guide)![0])
  await expect(changes(page)).toHaveText(['Start limit', 'Start velocity', 'Start travel'])
  await expect(page.getByRole('heading', { name: 'Preview of travel on the existing messages' })).toBeVisible()
  expect(await names(page)).toEqual([])
  await expectAccessible(page)
  await button(page, 'Start 3 queries').click()
  await expect(applied(page)).toContainText('Started the query travel')
  expect(await names(page)).toEqual(['limit', 'travel', 'velocity'])
})

test('a statement set starts under the names that the page has shown', async ({ page }) => {
  const inserts = 'INSERT INTO ids SELECT id FROM payments; INSERT INTO sums SELECT cents FROM payments;'
  await run(page, `EXECUTE STATEMENT SET BEGIN ${inserts} END`)
  await expect(page.locator('.proposal')).toContainText(/ids.*sums/)
  await button(page, /^Start/).click()
  await expect.poll(() => names(page)).toEqual(['ids', 'sums'])
})

test('a script that fails half way says what has taken effect', async ({ page }) => {
  const good = 'CREATE TABLE early AS SELECT id FROM payments;\nCREATE TABLE later AS SELECT id FROM early;\n'
  await run(page, `${good}CREATE TABLE accounts AS SELECT id FROM payments`)
  await button(page, 'Start 3 queries').click()
  await expect(page.getByRole('alert')).toContainText(/Line 3.*accounts/)
  await expect(applied(page).getByRole('listitem')).toHaveText([/^Started the query early/, /^Started the query later/])
  await run(page, `${good}CREATE TABLE mended AS SELECT id FROM payments`)
  await expect(page.getByText('exists already')).toHaveCount(2)
  await page.getByRole('checkbox', { name: 'Replace the queries' }).check()
  await button(page, 'Start 3 queries').click()
  await expect(applied(page)).toContainText(/Replaced the query later.*Started the query mended/)
})

test('a selection runs alone, and its mistake is marked where it stands', async ({ page }) => {
  await editor(page).fill("SELECT '🪲';\nSELECT cents FROM payments;\nSELECT cnets FROM payments")
  await page.keyboard.press('Shift+Home')
  await page.keyboard.press('Control+Enter')
  await expect(page.getByRole('alert')).toContainText('Line 3, column 8')
  await expect(page.locator('.editor mark')).toHaveText('cnets')
  for (const key of ['Home', 'ArrowUp', 'Shift+End']) await page.keyboard.press(key)
  await button(page, 'Run the selection').click()
  await expect(cells(page)).toHaveText(['95000'])
})

test('Edit accepts the remedy of a failed query', async ({ page }) => {
  produce('tips', { cents: 12 })
  sql('CREATE TABLE doubled AS SELECT cents * 2 AS cents FROM tips', '--name', 'twice')
  produce('tips', { cents: 'twelve' })
  await expect.poll(() => sql('SHOW QUERIES')).toContain('failed')
  await page.goto(`${url}/sql?edit=twice`)
  await expect(editor(page)).toHaveValue(/doubled/)
  await run(page, `SET 'errors.tolerance' = 'all';\n${await editor(page).inputValue()}`)
  await expect(cells(page)).toHaveText(['24'])
  await button(page, 'Start the query').click()
  await expect(page.locator('.statement')).toContainText('errors.tolerance')
  produce('tips', { cents: 50 })
  await expect(page.getByRole('table', { name: 'Latest results' })).toContainText('100')
})

test('Edit accepts a change once the input is empty', async ({ page }) => {
  produce('fees', { cents: 12 })
  sql('CREATE TABLE large AS SELECT cents FROM fees WHERE cents > 10')
  await expect.poll(() => sql('SELECT * FROM large')).toContain('12')
  client(['topic', 'trim', 'fees', '--before', 'latest', '--yes'])
  await page.goto(`${url}/sql?edit=large`)
  await run(page, 'CREATE TABLE large AS SELECT cents FROM fees WHERE cents > 20')
  await expect(page.getByText('0 rows in')).toBeVisible()
  await button(page, 'Start the query').click()
  await expect(page.locator('.statement')).toContainText('> 20')
})

test('a new query has its topics at once', async ({ page }) => {
  produce('visits', { id: 1 })
  await run(page, 'CREATE TABLE seen AS SELECT id FROM visits')
  await button(page, 'Start the query').waitFor()
  const first = page.waitForResponse(/\/v1\/connectors\b/)
  await button(page, 'Start the query').click()
  expect(await (await first).text()).toContain('"inputs":["visits"]')
  await expect(page.getByRole('link', { name: 'visits input' })).toBeVisible()
})

test('a dropped query leaves Flow', async ({ page }) => {
  produce('calls', { id: 1 })
  sql('CREATE TABLE heard AS SELECT id FROM calls')
  const flow = async () => (await page.request.get(`${url}/v1/flow?around=topic:heard`)).text()
  await expect.poll(flow).toContain('gregor-connect/heard')
  sql('DROP QUERY heard')
  await expect.poll(flow).not.toContain('connector:heard')
  await page.goto(`${url}/flow?around=topic:heard`)
  await expect(page.locator('main')).toContainText('heard')
  expect(await flow()).not.toContain('gregor-connect')
})

test('on a phone, the list of queries shows their problems', async ({ page }) => {
  sql('CREATE TABLE ratios AS SELECT cents / (id - 1) AS ratio FROM payments')
  await page.setViewportSize({ width: 390, height: 844 })
  await page.goto(`${url}/queries`)
  await expect(page.getByText(/by zero/i).filter({ visible: true })).toBeInViewport()
  expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(390)
})
