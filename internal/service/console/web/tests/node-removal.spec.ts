// Adding and removing nodes.

import { once } from 'node:events'
import { address, firstPort, gregor, Processes } from './cluster'
import { button, expect, test } from './fixtures'

const port = firstPort + 10
const url = `http://${address(port + 1)}`
const client = (...args: string[]) => gregor([...args, '-b', address(port)])

let processes: Processes
test.beforeEach(async () => {
  processes = new Processes()
  await processes.node(port)
})
test.afterEach(() => processes.stop())

test('a dead node of three is removed', async ({ page }, info) => {
  await processes.node(port + 2, '--join', address(port))
  const third = await processes.node(port + 4, '--join', address(port))
  client('topic', 'create', 'orders', '-p', '1', '-r', '3')
  const node = async () => (await page.request.get(`${url}/v1/nodes/2`)).json()
  await expect.poll(node).toMatchObject({ state: 'serving', replicas: 1 })
  await page.goto(`${url}/nodes/2?do=remove`)
  const dialog = page.getByRole('dialog')
  await expect(dialog).toContainText('is serving')

  third.kill('SIGKILL')
  await once(third, 'exit')
  await expect.poll(node).not.toMatchObject({ state: 'serving' })
  await page.reload()
  await expect(dialog).toContainText('one copy less')
  await page.screenshot({ path: info.outputPath('remove.png') })
  await button(dialog, 'Remove node 2').click()
  await expect(page).toHaveURL(`${url}/nodes`)
  await expect.poll(node).toMatchObject({ removed: true })
})

test('a new node is promised its share of the partitions', async ({ page }) => {
  await page.goto(`${url}/nodes?do=add`)
  await expect(page.getByRole('dialog')).toContainText('moves a fair share of the replicas and leaders to it')
})
