// These tests cover the twelve main tasks that people use the console for. Each test starts on the overview page. It
// fails if the task takes more steps than it does today, or if axe-core finds an accessibility problem on the final
// page.

import { rmdirSync } from 'node:fs'
import { gregor } from './cluster'
import { button, detail, expect, messages, test } from './fixtures'
import { breakConnector, paymentSchema, reason } from './shop'

const unique = (name: string) => `${name}-${test.info().project.name}`

test('find a message by an id', async ({ page, user }) => {
  await user.find('pay')
  await expect(messages(page).first()).toBeVisible()
  await user.press('/')
  await user.type('ord_0c1f93')
  await user.press('Enter')
  await expect(page.getByText(/^1 match in all/)).toBeVisible()
  await expect(detail(page).locator('mark')).toHaveText('ord_0c1f93')
  await expect(detail(page)).toContainText('payments-value v2')
  expect(user.steps).toBe(6)
})

test('see what a topic contains now', async ({ page, user }) => {
  await user.find('pay')
  await expect(page.getByText('The newest 100 messages')).toBeVisible()
  expect(user.steps).toBe(3)
  await expect(messages(page).first()).toHaveAttribute('aria-selected', 'true')
  await user.press('j')
  await user.press('j')
  await user.press('k')
  await expect(messages(page).nth(1)).toHaveAttribute('aria-selected', 'true')
  const [, partition, offset] = await messages(page).nth(1).locator('td').allTextContents()
  await page.reload() // the URL identifies the selected message
  await expect(detail(page)).toContainText(`Partition ${partition}, offset ${offset}`)
  await expect(page.getByText('The newest 100 messages')).toBeVisible() // the list may arrive after the message
  await page.locator('.list').evaluate((list) => list.scrollTo(0, list.scrollHeight))
  await expect(page.getByText('The newest 200 messages')).toBeVisible()
})

test('watch a topic while testing', async ({ page, user }) => {
  await user.find('shipments')
  await expect(page.getByRole('heading', { name: 'shipments' })).toBeVisible()
  await user.press('l')
  expect(user.steps).toBe(4)
  await expect(page.locator('.scan')).toContainText('messages/s')
  gregor(['produce', 'shipments', unique('parcel')])
  await expect(messages(page).first()).toContainText(unique('parcel'))
  await messages(page).first().click()
  gregor(['produce', 'shipments', 'one more'])
  await expect(button(page, 'Paused: 1 new')).toBeVisible()
  await expect(messages(page)).toHaveCount(1)
  await user.press('l')
  await expect(messages(page)).toHaveCount(2)
})

test('see why a consumer lags', async ({ page, user }) => {
  const attention = page.getByRole('region', { name: 'Needs attention' })
  await user.click(attention.getByRole('link', { name: 'payments-settlement' }))
  await expect(page.getByRole('region', { name: 'Diagnosis' })).toContainText(/no consumer|no member/i)
  expect(user.steps).toBe(1)
})

test('see whether the cluster is healthy', async ({ page, user }) => {
  await expect(page).toHaveTitle(/^\d ▲ /)
  await expect(page.getByRole('heading', { level: 1 })).toHaveText(/needs? attention/)
  expect(user.steps).toBe(0)
})

test('produce a test message', async ({ page, user }) => {
  await page.goto('/topics/payments')
  await expect(messages(page).first()).toBeVisible()
  await user.press('e')
  await expect(page.getByText('fits payments-value v2')).toBeVisible() // prefilled from the newest message
  await user.type(
    `{"paymentId": 9007199254740993, "orderId": "${unique('test')}",
      "status": "PAID", "amount": 1.5, "currency": "EUR", "reason": ""}`,
  )
  await user.press('Control+Enter')
  await expect(page.getByText(/^Produced to partition/)).toBeVisible()
  expect(user.steps).toBe(3)
  expect(gregor(['consume', 'payments', '-e', '--decode', 'schema', '--where', unique('test')])).toContain(
    '"paymentId":9007199254740993,',
  )
})

test('send failed messages again', async ({ page, user }) => {
  const copies = () => gregor(['consume', 'shipments', '-e', '-f', '%v %h\\n']).match(/^timeout \d $/gm)?.length ?? 0
  const before = copies()
  await page.goto('/topics/orders-dead-letters')
  await page.getByRole('textbox', { name: 'Search messages' }).focus()
  await user.type('timeout')
  await user.press('Enter')
  await expect(messages(page)).toHaveCount(2)
  await user.click(button(page, 'Produce these again'))
  await expect(page.getByRole('dialog')).toContainText('go to shipments')
  await user.press('Control+Enter')
  await expect(page.getByText('2 messages were produced.')).toBeVisible()
  expect(user.steps).toBe(4)
  expect(copies()).toBe(before + 2)
})

test('create a topic', async ({ page, user }) => {
  await user.find('new topic')
  await expect(page.getByRole('textbox', { name: 'Name', exact: true })).toBeFocused()
  await user.type(unique('returns'))
  await user.press('Enter')
  await expect(page.getByRole('heading', { name: 'No messages' })).toBeVisible()
  expect(user.steps).toBe(5)
  expect(gregor(['topic', 'list'])).toContain(unique('returns'))
})

test('move the offsets of a group', async ({ page, user }) => {
  const group = unique('mover')
  gregor(['consume', 'orders', '-g', group, '-e'])
  await page.goto(`/consumers/${group}`)
  await user.click(button(page, 'Reset offsets…'))
  await user.type('-2h')
  await expect(page.getByText('300 records are read again')).toBeVisible()
  await expect(button(page.getByRole('dialog'), 'Reset offsets')).toBeEnabled()
  await user.press('Control+Enter')
  await expect(page.getByText('The offsets have moved.')).toBeVisible()
  expect(user.steps).toBe(3)
  expect(gregor(['consume', 'orders', '-g', group, '-e']).trim().split('\n')).toHaveLength(300)
})

test('check a schema change', async ({ page, user }) => {
  await user.find('payments-value')
  await user.click(button(page, 'New version'))
  await user.type(paymentSchema(reason, { name: 'country', type: 'string' }))
  await expect(page.locator('dialog .verdict')).toContainText(/Not compatible.*country/)
  await expect(button(page, 'Register')).toBeDisabled()
  expect(user.steps).toBe(5)
  await page
    .getByRole('textbox', { name: 'Schema' })
    .fill(paymentSchema(reason, { name: 'country', type: 'string', default: '' }))
  await expect(page.getByText('Compatible (backward)', { exact: true })).toBeVisible()
})

test('restart a connector', async ({ page, user }) => {
  const name = unique('backup')
  const obstacle = breakConnector(name)
  const note = page.locator('.note', { hasText: name })
  await expect(note).toContainText('is a directory', { timeout: 60_000 })
  rmdirSync(obstacle)
  await user.click(button(note, 'Restart'))
  await expect(note).toBeHidden({ timeout: 60_000 })
  expect(user.steps).toBe(1)
  expect(gregor(['connector', 'status', name])).not.toMatch(/failed/i)
  gregor(['connector', 'delete', name])
})

test('learn why a program was denied', async ({ page, user }) => {
  await user.find('why')
  await expect(page.getByRole('textbox', { name: 'User', exact: true })).toBeFocused()
  await user.type('ann')
  await user.press('Tab')
  await user.type('payments')
  await expect(page.locator('dialog .command')).toContainText(/gregor user allow ann .*payments/)
  expect(user.steps).toBe(6)
})
