// An Iceberg sink's page, and its place in the map.

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { address, firstPort, gregor, Processes } from './cluster'
import { button, expect, expectAccessible, test } from './fixtures'

const port = firstPort + 10
const url = `http://${address(port + 1)}`
const run = (line: string, input?: string) => gregor([...line.split(' '), '-b', address(port)], input)

let processes: Processes
test.beforeEach(() => {
  processes = new Processes()
})
test.afterEach(() => processes.stop())

test("a sink's page has its tables, and a line that reads each", async ({ page }, info) => {
  const files = join(processes.directory, 'files')
  mkdirSync(files)
  await processes.node(port, '--set', `connector.files.dir=${files}`)
  run('topic create orders -p 1')
  run('topic create refunds -p 1')
  run('produce orders', '{"id":1}\n{"id":2}\n{"id":3}\n{"id":4}\n{"id":5}\n')
  run('topic trim orders --before 2')
  const options = `connector.class=IcebergSink topics=orders,refunds iceberg.catalog.warehouse=${files}`
  run(`connector create --connect ${url}/connect name=lake ${options}`)

  await page.goto(`${url}/connectors/lake`)
  const tables = page.getByRole('table', { name: 'Tables' })
  const orders = tables.getByRole('row', { name: 'default.orders' })
  await expect(orders.getByRole('cell', { name: '3', exact: true })).toBeVisible()
  await expect(orders).toContainText('1 warning')
  await expect(page.getByText('lacks the start of topic "orders"')).toBeVisible()
  await expect(tables.getByRole('row', { name: 'default.refunds' })).toContainText('none yet')
  run('produce refunds', 'no JSON\n')
  await expect(tables.getByRole('row', { name: 'default.refunds' })).toContainText('Stopped')
  await expect(page.getByText('1 table stopped')).toBeVisible()
  await expect(page.getByText('set errors.tolerance=all')).toBeVisible()
  await expectAccessible(page)
  await page.screenshot({ path: info.outputPath('tables.png'), fullPage: true })
  await button(orders, /Read it/).click()
  await expect(page.getByRole('dialog')).toContainText(`iceberg_scan('${files}/default/orders`)
  await expect(page.getByRole('dialog')).toContainText('0 to 1 of partition 0')
  await page.screenshot({ path: info.outputPath('table.png') })

  await page.goto(`${url}/flow`)
  await expect(page.getByText('Iceberg').first()).toBeVisible()
})
