// A source on a real PostgreSQL: the check of its settings, its failure, and its replication slot.

import { address, firstPort, gregor, Processes } from './cluster'
import { button, expect, expectAccessible, test } from './fixtures'
import { Postgres } from './postgres'

const port = firstPort + 10
const url = `http://${address(port + 1)}`
const [databasePort, deadPort] = [port + 2, port + 3]
const node = ['-b', address(port), '--connect', `${url}/connect`]
const connector = (...args: string[]) => gregor(['connector', ...args, ...node])

const settings = {
  'database.hostname': '127.0.0.1',
  'database.port': String(databasePort),
  'database.user': 'postgres',
  'database.password': 'secret',
  'database.dbname': 'postgres',
  'topic.prefix': 'shop',
}

function create(name: string, changes = {}) {
  const all = { name, 'connector.class': 'PostgresConnector', ...settings, 'slot.name': name, ...changes }
  connector('create', '--replace', ...Object.entries(all).map((setting) => setting.join('=')))
}

let processes: Processes
let database: Postgres
const slots = () => database.query('SELECT slot_name FROM pg_replication_slots WHERE NOT temporary')

test.beforeAll(async () => {
  processes = new Processes()
  database = new Postgres(databasePort)
  database.query('CREATE TABLE orders (id int PRIMARY KEY)')
  await processes.node(port)
})
test.afterAll(async () => {
  await processes.stop()
  database.stop()
})

test('the check of the settings logs in', async ({ page }, info) => {
  await page.goto(`${url}/create/connector`)
  await page.getByRole('link', { name: /PostgreSQL/ }).click()
  const dialog = page.getByRole('dialog')
  const check = async (changes: Record<string, string>) => {
    for (const [key, value] of Object.entries(changes)) {
      await dialog.locator('label', { has: page.locator('code').getByText(key, { exact: true }) }).fill(value)
    }
    await button(dialog, 'Check the settings').click()
  }
  await dialog.getByRole('textbox', { name: 'Name', exact: true }).fill('checked')
  await check({ ...settings, 'database.password': 'wrong' })
  await expect(dialog.getByRole('alert')).toContainText('password authentication failed for user "postgres"')
  await expect(dialog.getByRole('alert')).toBeInViewport()
  await expectAccessible(page)
  await page.screenshot({ path: info.outputPath('check.png') })
  await check({ 'database.password': 'secret' })
  await expect(dialog).toContainText('accepts the login')
  expect(slots() + database.query('SELECT pubname FROM pg_publication')).toBe('')

  await check({ 'database.port': String(deadPort) })
  await expect(dialog.getByRole('alert')).toContainText('connection refused')
  await button(dialog, 'Create connector').click()
  await expect(page.getByText(/Task 0 makes no progress: .*connection refused/)).toBeVisible()
  connector('delete', 'checked')
})

test('a failed login has its cause as the headline', async ({ page }, info) => {
  create('refused', { 'database.password': 'wrong' })
  await page.goto(`${url}/connectors/refused`)
  const trouble = page.locator('.trouble')
  await expect(trouble.locator('.cause .strong')).toHaveText(
    'Task 0 failed: password authentication failed for user "postgres" (SQLSTATE 28P01).',
  )
  await expect(trouble).toContainText(`PostgreSQL at ${address(databasePort)}`)
  await expect(trouble).toContainText('Correct the user name or the password')
  await expect(trouble).not.toContainText(/tls/i)
  await expectAccessible(page)
  await page.screenshot({ path: info.outputPath('failure.png') })
  connector('delete', 'refused')
})

test('a deleted source keeps its slot, unless the box is ticked', async ({ page }, info) => {
  const dialog = page.getByRole('dialog')
  const box = dialog.getByRole('checkbox', { name: 'Drop the replication slot' })
  create('kept')
  await expect.poll(slots).toBe('kept')
  await page.goto(`${url}/connectors/kept?do=delete`)
  await expect(dialog).toContainText(`slot kept in the database postgres at ${address(databasePort)} stays`)
  await expect(box).not.toBeChecked()
  await expectAccessible(page)
  await page.screenshot({ path: info.outputPath('delete.png') })
  await button(dialog, 'Delete the connector').click()
  await expect(page).toHaveURL(`${url}/connectors`)
  expect(slots()).toBe('kept')

  create('kept')
  await expect.poll(() => database.query('SELECT active FROM pg_replication_slots')).toBe('t')
  await expect.poll(() => connector('offsets', 'kept')).toContain('lsn')
  await page.goto(`${url}/connectors/kept?do=delete`)
  await box.check()
  await expect(dialog).toContainText('--drop-slot')
  await button(dialog, 'Delete the connector and its slot').click()
  await expect(page).toHaveURL(`${url}/connectors`)
  expect(slots()).toBe('')
})

test('the command names the slot, and drops it only with its flag', async () => {
  const remove = (...flags: string[]) => JSON.parse(connector('delete', 'typed', '-o', 'json', ...flags))
  create('typed')
  await expect.poll(slots).toBe('typed')
  const pruned = gregor(['apply', '-f', '-', '--prune', '--force', '--yes', ...node], 'connectors: []')
  expect(pruned).toContain('the replication slot typed stays')
  create('typed')
  expect(remove()).toMatchObject({ slot: 'typed', slot_dropped: false })
  expect(slots()).toBe('typed')
  create('typed')
  await expect.poll(() => connector('offsets', 'typed')).toContain('lsn')
  expect(remove('--drop-slot')).toMatchObject({ slot: 'typed', slot_dropped: true })
  expect(slots()).toBe('')
})

test('the command for an edit leaves the password alone', async ({ page }) => {
  const dialog = page.getByRole('dialog')
  create('edited', { 'skipped.operations': 't' })
  await page.goto(`${url}/connectors/edited?do=edit`)
  const setting = (key: string) =>
    dialog.locator('label', { has: page.locator('code').getByText(key, { exact: true }) })
  await setting('topic.prefix').fill('store')
  await setting('skipped.operations').fill('')
  await expect(dialog).toContainText('gregor connector set edited ')
  await expect(dialog).toContainText('topic.prefix=store')
  await expect(dialog).toContainText('skipped.operations=')
  await expect(dialog).not.toContainText('•••')
  connector('delete', 'edited')
})

test('apply can rename a source, but not give its slot to two', () => {
  const config = { 'connector.class': 'PostgresConnector', ...settings, 'slot.name': 'applied' }
  const apply = (...names: string[]) =>
    gregor(
      ['apply', '-f', '-', '--prune', '--force', '--yes', ...node],
      JSON.stringify({ connectors: names.map((name) => ({ name, config })) }),
    )
  expect(() => apply('old', 'new')).toThrow('uses this replication slot')
  expect(connector('list')).not.toMatch(/\b(old|new)\b/)
  apply('old')
  apply('new')
  connector('delete', 'new')
})
