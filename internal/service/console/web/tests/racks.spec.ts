// A cluster with racks: what-if, maintenance, and a drain with its moves.

import { randomBytes } from 'node:crypto'
import { address, firstPort, gregor, Processes } from './cluster'
import { button, expect, expectAccessible, test } from './fixtures'

const port = firstPort + 10
const url = `http://${address(port + 1)}`
const client = (args: string[], input?: string) => gregor([...args, '-b', address(port)], input)

let processes: Processes
test.beforeEach(() => {
  processes = new Processes()
})
test.afterEach(() => processes.stop())

test('nodes are grouped by rack, and one is drained', async ({ page }, info) => {
  const manual = ['--set', 'auto.replica.rebalance.enable=false']
  const join = (id: number, rack: string) =>
    processes.node(port + 2 * id, '--join', address(port), '--set', `broker.rack=${rack}`, ...manual)
  const dialog = page.getByRole('dialog')
  const choose = async (id: number, action: string) => {
    await page.goto(`${url}/nodes/${id}`)
    await button(page, 'More actions').click()
    await page.getByRole('menuitem', { name: action }).click()
  }
  await processes.node(port, '--set', 'broker.rack=a', ...manual)
  await join(1, 'b')
  await join(2, 'c')
  client(['topic', 'create', 'orders', '-p', '2', '-r', '3'])
  client(
    ['produce', 'orders'],
    Array.from({ length: 400 }, () => `${randomBytes(75_000).toString('base64')}\n`).join(''),
  )

  await choose(2, 'Drain the node…')
  await expect(dialog).toContainText('cannot get a new replica')
  await expect(button(dialog, 'Drain the node')).toBeDisabled()
  await join(3, 'c')
  // With this throttle, the moves outlast the test.
  client(['config', 'set', '--broker', '3', 'follower.replication.throttled.rate=1024'])
  client(['config', 'set', '--topic', 'orders', 'follower.replication.throttled.replicas=*'])
  await choose(2, 'Drain the node…')
  await expect(dialog).toContainText('2 to node 3')
  await button(dialog, 'Drain the node').click()
  await expect(dialog).toBeHidden()
  await choose(1, 'Begin maintenance…')
  await button(dialog, 'Begin the maintenance').click()
  await expect(dialog).toBeHidden()

  await page.goto(`${url}/nodes`)
  const rack = (name: string) => page.locator('section', { has: page.getByRole('heading', { name: `Rack ${name}` }) })
  await expect(rack('c').locator('.node')).toHaveCount(2)
  await expect(rack('c')).toContainText('draining')
  await expect(rack('a')).toContainText('to followers in other racks')
  await expect(rack('b')).toContainText('maintenance')
  await expect(page.getByRole('table', { name: 'Reassignments' })).toContainText('a node is drained')
  await expectAccessible(page)
  await page.screenshot({ path: info.outputPath('racks.png'), fullPage: true })
  expect(client(['status'])).toMatch(/\(drain: \d\).*serving, maintenance until.*serving, drained/s)
  await button(rack('c'), 'What if it fails?').click()
  await expect(dialog).toContainText('Clients are not affected')
  await expect(dialog).toContainText('--lose 2,3')

  await choose(2, 'Undo the drain…')
  await expect(page.getByText('It is being drained, and still has 2 replicas.')).toBeVisible()
  await button(dialog, 'Undo the drain').click()
  await expect.poll(() => client(['cluster', 'describe'])).not.toContain('drained')
})
