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
  await expect(editor(page)).toHaveValue(/^CREATE TABLE bursts/m)
  await run(page, bursts.replace('AS n', 'AS payments'))
  await expect(page.getByRole('textbox', { name: 'Name' })).toHaveValue('velocity')
  await button(page, 'Start the query').click()
  await expect(page.locator('.statement')).toContainText('AS payments')

  await page.getByRole('link', { name: 'Show the flow' }).click()
  await expect(page.getByText('Query', { exact: true }).first()).toBeVisible()
  await expect(page.locator('main')).not.toContainText(/Application|Go app/)
  await look(page, info, 'flow')

  await page.goto(`${url}/queries`)
  await expect(page.getByRole('heading', { level: 1 })).toContainText('1 query')
  await page.getByRole('link', { name: 'velocity' }).click()
  await button(page, 'More actions').click()
  await page.getByRole('menuitem', { name: 'Drop the query…' }).click()
  await button(page, 'Drop the query').click()
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('No queries yet')
})

test('a query shows where its rows vanish, and how far its rebuild is', async ({ page }, info) => {
  const sql = (script: string) => client(['sql', script, '--connect', `${url}/connect`])
  client(['topic', 'create', 'scores'])
  client(['produce', 'scores'], [0, 1, 2, 2].map((n) => JSON.stringify({ n })).join('\n'))
  sql('CREATE TABLE counts AS SELECT n, COUNT(*) AS times FROM scores WHERE n < 2 GROUP BY n')
  await page.goto(`${url}/queries/counts`)
  await expect(page.getByRole('row', { name: 'filter-1 4 2' })).toBeVisible()

  // A real rebuild of four records ends too soon to be seen.
  const status = `${url}/connect/connectors/counts/status`
  const running = await (await page.request.get(status)).json()
  const rebuild = { phase: 'build', read: 120000, remaining: 3000 }
  await page.route(`${status}*`, (route) => route.fulfill({ json: { ...running, rebuild } }))
  await expect(page.getByText('about 3,000 to go')).toBeVisible()
  await look(page, info, 'rebuild')
  await button(page, 'Cancel the rebuild…').click()
  await expect(button(page, 'Return to the old version')).toBeVisible()
  await page.unrouteAll()
  sql('DROP QUERY counts')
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
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('No queries yet')
})

test('queries have their own list, and appear everywhere by their names', async ({ page }, info) => {
  const sql = (script: string, name: string) => client(['sql', script, '--name', name, '--connect', `${url}/connect`])
  const produce = (topic: string, ...lines: string[]) =>
    client(['produce', topic, '--key-delimiter', ' '], lines.join('\n'))
  client(['topic', 'create', 'customers', 'orders', '-c', 'cleanup.policy=compact'])
  client(['topic', 'create', 'clicks', '-p', '1'])
  produce('customers', '7 {"id":7,"name":"Ann"}', '8 {"id":8,"name":"Bob"}')
  produce('orders', '1 {"id":1,"customer_id":7,"total":30}', '2 {"id":2,"customer_id":8,"total":5}')
  const click = (id: number, minutesAgo: number) =>
    JSON.stringify({ timestamp: Date.now() - minutesAgo * 60_000, value: { id } })
  client(['produce', 'clicks', '--json'], [click(1, 30), click(1, 30)].join('\n'))
  const join = 'SELECT o.id, c.name, o.total FROM orders o JOIN customers c ON c.id = o.customer_id'
  sql(`CREATE MATERIALIZED VIEW named_orders AS ${join}`, 'named')
  const firsts = 'SELECT id FROM clicks QUALIFY ROW_NUMBER() OVER (PARTITION BY id ORDER BY PROCTIME()) = 1'
  sql(`SET 'table.exec.state.ttl' = '1 min'; CREATE TABLE firsts AS ${firsts}`, 'unique')
  sql("INSERT INTO alerts SELECT 'large' AS rule, id FROM clicks WHERE id > 1", 'large')
  sql("INSERT INTO alerts SELECT 'odd' AS rule, id FROM clicks WHERE 10 / (id - 2) < 0", 'odd')

  await page.goto(`${url}/connectors/named`) // as in old links
  await expect(page).toHaveURL(`${url}/queries/named`)
  await expect(results(page)).toContainText('"name":"Ann"')
  client(['produce', 'orders', '--key-delimiter', ' ', '--null-value', 'NULL'], '2 NULL\n')
  await expect(results(page)).toContainText('deleted')
  await expect(page.getByRole('table', { name: 'Steps' })).toContainText('join')
  await expect(page.getByText(/the other writer/)).toHaveCount(0)
  await look(page, info, 'view')

  await page.goto(`${url}/queries/unique`)
  await expect(results(page)).toContainText('"id":1')
  client(['produce', 'clicks', '--json'], click(2, 0))
  await expect(results(page)).toContainText('"id":2')
  await expect(page.getByText('expired key')).toBeVisible()
  await look(page, info, 'expiry')

  await page.goto(`${url}/queries/large`)
  await expect(page.getByText('the other writer of alerts: odd.')).toBeVisible()
  await expect(results(page)).toContainText('"rule":"large"')
  await look(page, info, 'shared')

  const nav = page.getByRole('navigation', { name: 'Main' })
  await expect(nav.getByRole('link', { name: /Queries/ })).toContainText('1 failed')
  await nav.getByRole('link', { name: /Queries/ }).click()
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('4 queries, one with a failure')
  await expect(page.getByRole('row', { name: /^named/ })).toContainText(/Running.*orders, customers.*named_orders/)
  await expect(page.getByRole('row', { name: /^odd/ })).toContainText(/failed.*zero/i)
  await look(page, info, 'list')
  await page.getByRole('textbox', { name: 'Filter by name or topic' }).fill('alerts')
  await expect(page.getByRole('table', { name: 'Queries' }).locator('[data-row]')).toHaveText(['odd', 'large'])

  for (const [name, path, text] of [
    ['overview', '/', /Highest lag.*named query/],
    ['topics', '/topics', /\d+ topics of queries not shown.*named query/],
    ['internal', '/topics?internal=true', /named query .*-changelog/],
    ['groups', '/consumers', /named query/],
    ['readers', '/topics/orders/consumers', /Groups that read it.*named/],
    ['connectors', '/connectors', /No connectors yet/],
  ] as const) {
    await page.goto(url + path)
    await expect(page.locator('main')).toContainText(text)
    await expect(page.getByRole('status', { name: 'Loading' })).toHaveCount(0)
    expect(await page.locator('body').innerText(), path).not.toContain('sql-')
    await look(page, info, name)
  }
  await page.keyboard.press('Control+k')
  await page.keyboard.insertText('unique')
  await expect(page.getByRole('option')).toHaveText([/^uniquequery, running/])
  await page.keyboard.press('Enter')
  await page.getByRole('link', { name: 'Offsets' }).click()
  await expect(page.getByText('The query unique reads as the group sql-unique-')).toBeVisible()
  await look(page, info, 'group')
})
