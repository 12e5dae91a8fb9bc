// Checks the dialogs that change topics and groups, and what the pages say afterwards.

import type { Page } from '@playwright/test'
import { address, firstPort, gregor, Processes } from './cluster'
import { button, expect, messages, test } from './fixtures'

const port = firstPort + 18
const site = `http://${address(port + 1)}`
const run = (line: string, input?: string) => gregor([...line.split(' '), '-b', address(port)], input)
const dialog = (page: Page) => page.getByRole('dialog')

let processes: Processes
test.beforeEach(async () => {
  processes = new Processes()
  await processes.node(port, '--set', 'console.lag.warning.ms=1000')
  run('topic create orders -p 1')
  const old = JSON.stringify({ value: 'old', timestamp: Date.now() - 5 * 3_600_000 })
  run('produce orders --json', `${old}\n`.repeat(500))
  run('produce orders', 'new\n')
})
test.afterEach(() => processes.stop())

test('settings take units and words', async ({ page }) => {
  await page.goto(`${site}/topics/orders/config`)
  await button(page, 'Edit retention.ms').click()
  await dialog(page).getByLabel('Value').fill('3 Days')
  await expect(dialog(page)).toContainText('retention.ms becomes 3 days')
  await dialog(page).getByLabel('Value').fill('for ever')
  await expect(dialog(page)).toContainText('retention.ms=-1')

  await page.goto(`${site}/topics`)
  await page.getByLabel('Select orders').check()
  await button(page, 'Change a setting…').click()
  await dialog(page).getByLabel('Setting', { exact: true }).fill('retention.bytes')
  await dialog(page).getByLabel('Value').fill('500 MB')
  await button(dialog(page), /^Change 1 topic/).click()
  await expect(dialog(page)).toBeHidden()
  expect(run('config get --topic orders retention.bytes')).toContain('500000000')
})

test("errors keep a topic's name, and name no flag", async ({ page }) => {
  await page.goto(`${site}/topics/orders?do=partitions`)
  await dialog(page).getByLabel('Partitions in total').fill('1')
  await expect(dialog(page).getByRole('alert')).toContainText('orders has 1 partition')

  run('topic alter orders -c retention.ms=864000000')
  run('topic delete orders -y')
  await page.goto(`${site}/trash`)
  await button(page, /^Restore orders/).click()
  await expect(dialog(page)).toContainText('To keep them, choose "Keep its records for ever"')
})

test('a reset is not reading, and an unused group can be behind', async ({ page }) => {
  run('consume orders -g billing -n 1')
  const group = async () => (await page.request.get(`${site}/v1/groups/billing`)).json()
  await expect.poll(async () => (await group()).read).toBe(0)
  await page.goto(`${site}/consumers/billing?do=offsets`)
  await dialog(page).getByText('Offset', { exact: true }).click()
  await dialog(page).getByRole('textbox').fill('400')
  await expect(dialog(page)).toContainText('399 records are skipped')
  await button(dialog(page), /^Reset offsets/).click()
  await expect(page.locator('.figure', { hasText: 'records to read' })).toContainText('101')
  expect.soft(await group()).toMatchObject({ read: 0, caught_up_seconds: null })
  await expect.soft(page.getByText('until it has caught up')).toHaveCount(0)

  await page.goto(`${site}/consumers`)
  await expect(page.getByRole('heading', { level: 1 })).toHaveText('1 consumer group, 1 behind')
})

test('trimmed records leave the list at once', async ({ page }) => {
  await page.goto(`${site}/topics/orders?do=trim`)
  await expect(messages(page).nth(5)).toContainText('old')
  await dialog(page).getByRole('textbox').fill('-1h')
  await expect(dialog(page)).toContainText('500 records of orders are deleted')
  await button(dialog(page), 'Delete the records').click()
  await expect(messages(page)).toHaveText([/new/])
})

test('a deleted topic leaves the list before the next answer', async ({ page }) => {
  for (const name of ['kept', 'chosen']) run(`topic create ${name}`)
  const row = (name: string) => page.getByRole('row').filter({ hasText: name })
  await page.goto(`${site}/topics`)
  await row('orders').getByRole('link').click()
  await button(page, 'More actions').click()
  await page.getByRole('menuitem', { name: 'Delete the topic…' }).click()
  await page.route(/\/v1\/topics(\?|$)/, () => {}) // never answered
  await button(dialog(page), /^Delete the topic/).click()
  await expect(row('kept')).toBeVisible()
  await expect(row('orders')).toHaveCount(0)

  await page.getByLabel('Select chosen').check()
  await button(page, 'Delete…').click()
  await button(dialog(page), 'Delete 1 topic').click()
  await expect(row('chosen')).toHaveCount(0)
  await expect(row('kept')).toBeVisible()
})

test('the trash can restore on a phone', async ({ page }) => {
  const name = 'eu.shop.returns.labels.production'
  run(`topic create ${name}`)
  run(`produce ${name}`, 'one\n')
  run(`topic delete ${name} -y`)
  await page.setViewportSize({ width: 390, height: 844 })
  await page.goto(`${site}/trash`)
  await expect(button(page, /^Restore eu/)).toBeInViewport({ ratio: 1 })
  await expect(button(page, /^Discard eu/)).toBeInViewport({ ratio: 1 })
})
