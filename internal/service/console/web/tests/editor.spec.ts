// Drafts, secrets, completion and insertions in the editor of SQL, and the charts of its results.

import type { Page } from '@playwright/test'
import { address, firstPort, gregor, Processes } from './cluster'
import { button, expect, expectAccessible, logIn, test } from './fixtures'

const port = firstPort + 14
const url = `http://${address(port + 1)}`
const client = (args: string[], input?: string) => gregor([...args, '-b', address(port)], input)

const editor = (page: Page) => page.getByRole('textbox', { name: 'Query' })
const suggestions = (page: Page) => page.getByRole('listbox', { name: 'Suggestions' }).locator('code')
const tree = (page: Page) => page.getByRole('complementary', { name: 'Topics' })
const kept = async (page: Page) => page.url() + (await page.evaluate(() => JSON.stringify(localStorage)))

async function run(page: Page, sql: string) {
  await editor(page).fill(sql)
  await page.keyboard.press('Control+Enter')
}

/** chart shows that of a query. The choice outlasts the result. */
async function chart(page: Page, sql: string) {
  await run(page, sql)
  await button(page, 'Download').waitFor()
  if ((await button(page, 'Chart').getAttribute('aria-pressed')) === 'false') await button(page, 'Chart').click()
}

let processes: Processes
test.beforeAll(async () => {
  processes = new Processes()
  await processes.node(port)
  const sale = (town: string, store: number, day: number, units: number) =>
    JSON.stringify({ town, store, day: `2026-01-0${day}T00:00:00Z`, units })
  const sales = [sale('Oslo', 1, 1, 5), sale('Oslo', 1, 2, 6), sale('Bern', 2, 3, 70), sale('Graz', 3, 4, -9)]
  client(['produce', 'sales', '--create'], sales.join('\n'))
})
test.afterAll(() => processes.stop())
test.beforeEach(({ page }) => page.goto(`${url}/sql`))

test('a draft survives leaving the page, a reload and a link', async ({ page }) => {
  await run(page, 'SELECT 1')
  await expect(page).toHaveURL(/q=SELECT/)
  await editor(page).fill('SELECT unsent')
  await page.getByRole('link', { name: 'Topics' }).click()
  await page.getByRole('link', { name: 'SQL', exact: true }).click()
  await expect(editor(page)).toHaveValue('SELECT unsent')
  await run(page, 'SELECT 2')
  await editor(page).fill('SELECT 2, unsent')
  await page.reload()
  await expect(editor(page)).toHaveValue('SELECT 2, unsent')

  await page.goto(`${url}/sql?q=SELECT+3`)
  await expect(editor(page)).toHaveValue('SELECT 3')
  await editor(page).fill('SELECT 4')
  await button(page, 'History').click()
  await expect(page.getByRole('complementary', { name: 'History' })).toContainText('SELECT 2, unsent')
})

test('a draft does not pass to the next user', async ({ page }) => {
  await page.goto('/sql')
  await editor(page).fill('SELECT private')
  await expect.poll(() => kept(page)).toContain('private')
  await logIn(page, 'ann')
  await page.reload()
  await expect(editor(page)).toHaveValue('')
  expect(await kept(page)).not.toContain('private')
  await editor(page).fill('SELECT private')
  await page.locator('.cluster').click()
  await page.getByRole('menuitem', { name: 'Log out' }).click()
  await expect(page.getByRole('heading', { name: 'Log in' })).toBeVisible()
  expect(await kept(page)).not.toContain('private')
})

test('secrets stay out of the URL, the history and the draft', async ({ page }) => {
  const script = `CREATE TABLE s (town STRING) WITH ('connector' = 'kafka', 'topic' = 'sales', 'format' = 'json',
    'properties.sasl.jaas.config' = 'Plain required password="hunter2";', 'json.basic-auth.user-info' = 'ann:it''s hunter2');
    -- isn't used: 'url' = 'https://ann:hunter2@registry'
    SELECT COUNT(*) FROM s`
  await run(page, script)
  await expect(page.getByRole('table', { name: 'Result' }).locator('td')).toHaveText(['4'])
  expect(await kept(page)).not.toContain('hunter2')
  await expect(editor(page)).toHaveValue(script)
  await page.reload()
  await expect(editor(page)).toHaveValue(/'topic' = 'sales'.*jaas.config' = '\(secret\)'.*FROM s$/s)

  await page.goto(`${url}/sql?q=${encodeURIComponent("SET 'a.password' = 'hunter2")}`)
  await expect(editor(page)).toHaveValue(/hunter2/)
  await expect.poll(() => kept(page)).not.toContain('hunter2')

  const key = "'ssl.key.password'"
  const settings = [
    `${key} /* c */ = 'hunter2'`,
    `${key} = -- mine\n 'hunter2'`,
    `${key} = "hunter2"`,
    'a.password=hunter2',
  ]
  await run(page, `${settings.map((setting) => `SET ${setting};`).join('\n')} SELECT 'mistyped'`)
  await expect.poll(() => kept(page)).toContain('mistyped')
  expect(await kept(page)).not.toContain('hunter2')
})

for (const [text, first] of [
  ['SELECT * FROM sales whe', 'WHERE'],
  ['SELECT town FROM sales GROUP b', 'BY'],
  ['SELECT su', 'SUM'],
]) {
  test(`completion follows the grammar in ${text}`, async ({ page }) => {
    await editor(page).fill(text.slice(0, -1))
    await page.keyboard.type(text.slice(-1))
    if (text.includes('FROM')) await expect(page.getByRole('list', { name: 'In use' })).toContainText('town')
    await expect(suggestions(page).first()).toHaveText(first)
    if (text.includes('FROM')) await expect(suggestions(page)).toHaveCount(1)
  })
}

test('each click in the tree gives a column of its own', async ({ page }) => {
  await editor(page).fill('SELECT')
  await button(tree(page), 'Columns of sales').click()
  for (const name of [/^town/, /^day/, /^units/, /^sales$/]) await button(tree(page), name).click()
  await expect(editor(page)).toHaveValue('SELECT town, day, units FROM sales')
  await editor(page).evaluate((area: HTMLTextAreaElement) => area.setSelectionRange(7, 7))
  await button(tree(page), /^store/).click()
  await expect(editor(page)).toHaveValue('SELECT store, town, day, units FROM sales')
})

const day = 'CAST("day" AS TIMESTAMP_LTZ)'

for (const [group, label] of [
  ['town', 'Bern'],
  ['store', 'store 2'],
]) {
  test(`no line joins two groups of ${group}`, async ({ page }) => {
    await chart(page, `SELECT ${day} AS t, SUM(units) AS sold, ${group} FROM sales GROUP BY 1, 3 ORDER BY 1`)
    await expect(page.getByRole('img', { name: 'sold over time' }).locator('path')).toHaveCount(3)
    await expect(page.locator('.legend')).toContainText(label)
  })
}

test('a grouping without time has bars, and a result without a chart says why', async ({ page }) => {
  await chart(page, 'SELECT store, SUM(units) AS sold FROM sales GROUP BY store ORDER BY store')
  const bars = page.getByRole('list', { name: 'sold by store' }).getByRole('listitem')
  await expect(bars).toHaveText([/store 1\s*11/, /store 2\s*70/, /store 3\s*-9/])
  await expectAccessible(page)
  for (const [columns, reason] of [
    ['town', 'A chart needs a number'],
    ['town, units', 'Add them up with GROUP BY'],
  ]) {
    await chart(page, `SELECT ${columns} FROM sales`)
    await expect(page.getByText(reason)).toBeVisible()
  }
})
