// The tree, the completion and the history of the SQL page.

import type { Page, TestInfo } from '@playwright/test'
import { address, firstPort, gregor, Processes } from './cluster'
import { button, expect, expectAccessible, logIn, test } from './fixtures'

const port = firstPort + 14
const url = `http://${address(port + 1)}`
const client = (args: string[], input?: string) => gregor([...args, '-b', address(port)], input)

const editor = (page: Page) => page.getByRole('textbox', { name: 'Query' })
const suggestions = (page: Page) => page.getByRole('listbox', { name: 'Suggestions' }).locator('code')
const tree = (page: Page) => page.getByRole('complementary', { name: 'Topics' })
const recent = (page: Page) => page.getByRole('complementary', { name: 'History' }).locator('li code')
const cells = (page: Page) => page.getByRole('table', { name: 'Result' }).locator('td')
const stored = (page: Page) => page.evaluate(() => JSON.stringify(localStorage))

async function look(page: Page, info: TestInfo) {
  await expectAccessible(page)
  await page.screenshot({ path: info.outputPath('page.png') })
}

/** complete types the start of a word, and accepts the first suggestion. */
async function complete(page: Page, typed: string, word: string) {
  await page.keyboard.type(typed)
  await expect(suggestions(page).first()).toHaveText(word)
  await page.keyboard.press('Tab')
}

async function run(page: Page, sql: string, result: string) {
  await editor(page).fill(sql)
  await page.keyboard.press('Control+Enter')
  await expect(cells(page)).toHaveText([result])
}

let processes: Processes
test.beforeAll(async () => {
  processes = new Processes()
  await processes.node(port, '--set', 'console.mask=payments:value.customer.card,payments:value.vault')
  const many = Array.from({ length: 120 }, (_, i) => `device-orders-${String(i).padStart(3, '0')}`)
  client(['topic', 'create', 'order', 'payments', 'shop.order-lines', ...many, '-p', '1'])
  client(['produce', 'order', '{"id":1,"ship to":{"town":"Oslo","geo":{"lat":59.9,"a, <b>":1}},"end":"today"}'])
  client(['produce', 'shop.order-lines', '{"order_id":1,"sku":"tea","sum":7}'])
  client(['produce', 'payments', '{"id":1,"customer":{"card":{"secretnumber":1}},"vault":{"secretpin":"secret"}}'])
})
test.afterAll(() => processes.stop())

test('the editor completes keywords, functions, topics and columns', async ({ page }, info) => {
  await page.goto(`${url}/sql`)
  await editor(page).click()
  await complete(page, 'sele', 'SELECT')
  await complete(page, ' \nfro', 'FROM')
  await complete(page, ' ord', '"order"') // 120 other names contain this, and come earlier in the alphabet
  await complete(page, ' o JOIN shop.', 'shop.order-lines')
  await complete(page, ' AS l ON l.o', 'order_id')
  await page.keyboard.type(' = o.id')
  await expect(suggestions(page)).toHaveCount(0)
  await page.keyboard.press('Control+Home')
  await page.keyboard.press('End')
  await complete(page, 'uppe', 'UPPER')
  await complete(page, '(o."sh', '"ship to"')
  await page.keyboard.type('.')
  await expect(suggestions(page)).toHaveText(['town', 'geo'])
  await page.keyboard.press('Tab')
  await page.keyboard.type('), s')
  await expect(suggestions(page).nth(1)).toHaveText('sku')
  await page.keyboard.press('ArrowDown')
  const active = await editor(page).getAttribute('aria-activedescendant')
  await expect(page.locator(`[id="${active}"]`)).toHaveText('sku STRING')
  await look(page, info)
  await page.keyboard.press('Enter')
  await page.keyboard.press('Control+Enter')
  await expect(cells(page)).toHaveText(['OSLO', 'tea'])
})

test('suggestions stay out of the way', async ({ page }) => {
  await page.goto(`${url}/sql`)
  await editor(page).pressSequentially('SELECT a')
  await expect(suggestions(page).first()).toBeVisible()
  await page.keyboard.press('Enter')
  await page.keyboard.type("'sel")
  await expect(editor(page)).toHaveValue("SELECT a\n'sel")
  await expect(suggestions(page)).toHaveCount(0)
  await complete(page, "' fro", 'FROM')
  await page.keyboard.press('Control+z')
  await expect(editor(page)).toHaveValue("SELECT a\n'sel' fro")
  await page.keyboard.press('End')
  await page.keyboard.press('Control+Space')
  await expect(suggestions(page).first()).toHaveText('FROM')
  await page.keyboard.press('Escape')
  await page.keyboard.press('Tab')
  await expect(button(page, 'Run')).toBeFocused()
})

test('the tree loads on demand, inserts quoted names, and follows the statement', async ({ page }, info) => {
  const sampled: string[] = []
  page.on('request', (r) => r.url().endsWith('/columns') && sampled.push(r.url().split('/').at(-2)!))
  await page.goto(`${url}/sql`)
  await expect(tree(page).getByRole('listitem')).toHaveCount(100)
  await button(tree(page), '23 more').scrollIntoViewIfNeeded()
  await expect(tree(page).getByRole('listitem')).toHaveCount(123)
  await editor(page).fill('SELECT')
  await page.getByRole('textbox', { name: 'Filter the topics' }).fill('order')
  await button(tree(page), /^Columns of order$/).click()
  await button(tree(page), 'Fields of "ship to"').click()
  await button(tree(page), 'Fields of geo').click()
  await button(tree(page), /^"a, <b>" DECIMAL/).click()
  await page.keyboard.insertText(' FROM')
  await button(tree(page), /^order$/).click()
  await expect(editor(page)).toHaveValue('SELECT "ship to".geo."a, <b>" FROM "order"')
  await page.keyboard.press('Control+Enter')
  await expect(cells(page)).toHaveText(['1'])
  await look(page, info)

  await page.getByRole('textbox', { name: 'Filter the topics' }).fill('')
  await editor(page).fill('SELECT * FROM shop.order-lines')
  await expect(page.getByRole('list', { name: 'In use' })).toContainText(/^shop.order-lines order_id/)
  expect([...new Set(sampled)]).toEqual(['order', 'shop.order-lines'])
})

test('a masked user learns no more than DESCRIBE says', async ({ page }, info) => {
  const answers: Promise<string>[] = []
  const isAnswer = (to: string) => to.includes('/v1/') && !to.endsWith('/sql/words') // those say which options are secret
  page.on('response', (r) => isAnswer(r.url()) && answers.push(r.text().catch(() => '')))
  await page.goto(`${url}/sql?topic=payments`)
  await expect(button(tree(page), /^vault/)).toContainText('masked')
  await expect(button(tree(page), /^Fields of/)).toHaveCount(0)
  await editor(page).fill('SELECT * FROM payments p WHERE ')
  await complete(page, 'p.v', 'vault')
  await page.keyboard.type('.')
  await page.keyboard.press('Control+Space')
  await expect(suggestions(page)).toHaveCount(0)
  await page.keyboard.type('x = p.')
  await expect(page.getByRole('option', { name: 'customer masked' })).toBeVisible()
  await look(page, info)
  expect((await Promise.all(answers)).join()).not.toContain('secret')
})

test('a user sees only permitted topics, and typing causes no denials', async ({ page }) => {
  await logIn(page, 'ann')
  const denied: string[] = []
  page.on('response', (r) => r.status() === 403 && denied.push(r.url()))
  await page.goto('/sql')
  await expect(tree(page).locator('code')).toHaveText(['orders'])
  await editor(page).fill('SELECT * FROM payments p JOIN ')
  await page.keyboard.press('Control+Space')
  await expect(suggestions(page)).toHaveText(['orders'])
  await page.keyboard.press('Tab')
  await page.keyboard.type(' ON pay')
  await expect(suggestions(page)).toHaveText(['paymentId']) // only that of orders
  expect(denied).toEqual([])
})

test('the history recalls statements, is bounded, and can be cleared', async ({ page }, info) => {
  await page.goto(`${url}/sql`)
  await page.evaluate(() => {
    const entries = Array.from({ length: 100 }, (_, i) => ({ sql: `SELECT ${i} AS old`, time: Date.now() - i * 1e7 }))
    localStorage.setItem('gregor.sql-history/', JSON.stringify({ user: '', entries }))
  })
  const first = 'SELECT sku\nFROM shop.order-lines'
  await run(page, first, 'tea')
  await run(page, "SELECT '<b>'", '<b>')
  await page.goto(`${url}/sql`)
  await button(page, 'History').click()
  await expect(recent(page)).toHaveCount(100)
  await recent(page).nth(1).click()
  await expect(editor(page)).toHaveValue(first)
  await expect(cells(page)).toHaveCount(0)
  await page.keyboard.press('Control+Enter')
  await expect(recent(page).nth(1)).toHaveText("SELECT '<b>'")
  await expect(recent(page).nth(2)).toHaveText('SELECT 0 AS old')
  await expect(cells(page)).toHaveText(['tea'])
  await look(page, info)
  await button(page, 'Clear').click()
  await expect(recent(page)).toHaveCount(0)
  expect(await stored(page)).not.toContain('SELECT')
})

test('the next user of a browser finds no statements', async ({ page }) => {
  await page.goto('/sql')
  await run(page, "SELECT 'private'", 'private')
  expect(await stored(page)).toContain('private')
  await logIn(page, 'ann') // as after a session has expired
  await page.goto('/topics')
  await expect.poll(() => stored(page)).not.toContain('private')

  await page.goto('/sql')
  await run(page, "SELECT 'private'", 'private')
  await page.locator('.cluster').click()
  await page.getByRole('menuitem', { name: 'Log out' }).click()
  await expect(page.getByRole('heading', { name: 'Log in' })).toBeVisible()
  expect(page.url() + (await stored(page))).not.toContain('private')
})

test('the page shows the connection string for PostgreSQL clients', async ({ page }, info) => {
  await page.goto(`${url}/sql`)
  await button(page, 'Connect').click()
  await expect(page.getByRole('complementary', { name: 'Connect' })).toContainText(
    /psql postgres:\/\/127\.0\.0\.1:\d+\/gregor/,
  )
  await look(page, info)
})
