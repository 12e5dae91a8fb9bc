// The page of the heaviest clients.

import { address, firstPort, gregor, Processes } from './cluster'
import { button, expect, expectAccessible, test } from './fixtures'

test('a topic leads to its clients, and to a quota command', async ({ page }, info) => {
  const table = page.getByRole('table', { name: 'Top clients' })
  await page.goto('/')
  await page.getByRole('link', { name: 'Top clients' }).click()
  await expect(table).toContainText('admin')
  await expectAccessible(page)
  await page.screenshot({ path: info.outputPath('top.png') })

  await page.getByRole('combobox', { name: 'Group' }).selectOption('topic')
  await table.getByRole('link', { name: 'payments', exact: true }).click()
  await expect(button(page, 'Topic: payments')).toBeVisible()
  await button(table, /^Limit/)
    .first()
    .click()
  await expect(page.getByRole('dialog')).toContainText(/gregor quota set user=\S+ client-id=\S+ --(produce|consume) \d/)
  await page.screenshot({ path: info.outputPath('quota.png'), animations: 'disabled' })
})

test('a node that is down is named', async ({ page }, info) => {
  const [processes, port] = [new Processes(), firstPort + 10]
  try {
    await processes.node(port)
    const second = await processes.node(port + 2, '--join', address(port))
    expect(gregor(['top', '--for', '100ms', '-b', address(port)])).toContain('2 nodes')
    second.kill('SIGKILL')
    await page.goto(`http://${address(port + 1)}/top`)
    await expect(page.getByText('Node 1 is not counted')).toBeVisible()
    await expect(page.getByText('only 1 of 2 nodes')).toBeVisible()
    await page.screenshot({ path: info.outputPath('down.png') })
  } finally {
    await processes.stop()
  }
})
