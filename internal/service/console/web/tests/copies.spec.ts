// A database source's page: the warnings about its tables, and its last verification.

import { address, firstPort, Processes, until } from './cluster'
import { button, expect, expectAccessible, test } from './fixtures'

const port = firstPort + 10
const url = `http://${address(port + 1)}`

let processes: Processes
test.beforeEach(() => {
  processes = new Processes()
})
test.afterEach(() => processes.stop())

const accepts = async (method: string, path: string, body: unknown) => {
  const headers = { 'Content-Type': 'application/json' }
  return (await fetch(`${url}/connect/connectors${path}`, { method, headers, body: JSON.stringify(body) })).ok
}

test("a source's page has the wrong keys and the remedy", async ({ page }, info) => {
  await processes.node(port)
  const config = {
    'connector.class': 'PostgresConnector',
    'topic.prefix': 'shop',
    'database.hostname': '127.0.0.1',
    'database.user': 'reader',
    'database.dbname': 'shop',
  }
  await until('the connector', () => accepts('POST', '', { name: 'shop', initial_state: 'STOPPED', config }))
  // A task stores its warnings and results as offsets. The tests with databases check what it stores.
  const keys = [{ kind: 'different', key: 'name=<b>Ann</b>', columns: ['price'] }]
  const copy = { kind: 'topic', name: 'shop.public.orders', missing: 0, extra: 0, different: 1, undecided: 0, keys }
  const offsets = [
    {
      partition: { 'gregor.mismatch': 'public.orders' },
      offset: { latest: [{ number: 1, reason: 'the column cost was renamed to price' }] },
    },
    {
      partition: { 'gregor.mismatch': 'public.items' },
      offset: { latest: [{ number: 1, reason: 'the column size was added', automatic: true }] },
    },
    {
      partition: { 'gregor.verification': '1' },
      offset: { table: 'public.orders', state: 'done', ended: new Date().toISOString(), copies: [copy] },
    },
  ]
  await until('the offsets', () => accepts('PATCH', '/shop/offsets', { offsets }))

  await page.goto(`${url}/connectors/shop`)
  await expect(page.getByText('gregor connector verify shop public.orders --repair')).toBeVisible()
  await expect(page.getByRole('table', { name: 'Repairs' })).toContainText('The column size was added')
  const results = page.getByRole('table', { name: 'Last verification' })
  await expect(results.getByRole('row', { name: 'shop.public.orders' })).toContainText('Differs')
  await expectAccessible(page)
  await page.screenshot({ path: info.outputPath('copies.png'), fullPage: true })
  await button(results, /Details/).click()
  await expect(page.getByRole('row', { name: 'name=<b>Ann</b>' })).toContainText('price')
  await button(page.getByRole('dialog'), 'Done').click()
  await button(page, 'Compare with the topics').click()
  await expect(results).toContainText('Waiting or running')

  await page.goto(url)
  await expect(page.getByText('Copies of the table public.orders of shop')).toBeVisible()
})
