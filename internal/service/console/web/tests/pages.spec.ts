// Checks that every page and dialog shows its content, and that axe-core finds no accessibility violations. Also saves
// a screenshot of each in test-results.

import { expect, expectAccessible, test } from './fixtures'

const search = new URLSearchParams({
  q: 'value.status == "DECLINED" && value.amount > 2000',
  columns: 'value.amount,value.reason',
})

const pages: [name: string, path: string, text: string | RegExp][] = [
  ['overview', '/', 'Busiest topics'],
  ['flow', '/flow', 'orders-to-archive'],
  ['nothing found in the flow', '/flow?q=paymnets', 'No name on the map matches'],
  ['topics', '/topics', 'customer-profiles'],
  ['no topic found', '/topics?q=paymnets', 'Did you mean payments?'],
  ['new topic', '/create/topic?like=orders', 'New topic like orders'],
  ['search', `/topics/payments?${search}`, /matches in/],
  ['message', '/topics/payments/0/0', 'Partition 0, offset 0'],
  ['produce', '/topics/payments?do=produce', 'fits payments-value v2'],
  ['replay', '/topics/orders-dead-letters?do=replay', 'Produce 3 messages'],
  ['range', '/topics/orders?do=range', 'Read a part of the topic'],
  ['partitions', '/topics/payments/partitions', 'Next offset'],
  ['readers', '/topics/payments/consumers', 'fraud-detector'],
  ['delayed', '/topics/reminders/delayed', 'Next one due'],
  ['configuration', '/topics/orders/config', 'Set for this topic'],
  ['topic access', '/topics/orders/access', 'may read'],
  ['delete topic', '/topics/payments/partitions?do=delete', 'gregor topic delete payments'],
  ['missing topic', '/topics/paymnets', 'Open payments'],
  ['sql', '/sql?topic=payments', 'paymentId'],
  ['queries', '/queries', 'No queries yet'],
  ['groups', '/consumers', 'analytics-loader'],
  ['group', '/consumers/payments-settlement', 'highest lag first'],
  ['offsets', '/consumers/fraud-detector?do=offsets', 'gregor group reset fraud-detector'],
  ['share group', '/consumers/packers', 'gregor group redrive packers'],
  ['share group configuration', '/consumers/packers/config', 'Set for this group'],
  ['schemas', '/schemas', 'payments-value'],
  ['schema', '/schemas/payments-value/changes', 'Upgrading producers first would break v1'],
  ['new schema', '/schemas/payments-value?do=new', 'This schema is version 2 already'],
  ['connectors', '/connectors', 'is a directory'],
  ['connector', '/connectors/web-clicks', 'max.interval'],
  ['connector kinds', '/create/connector', 'Send data out'],
  ['connector form', '/connectors/web-clicks?do=edit', 'The kind of records to generate.'],
  ['nodes', '/nodes', '3 of 3 vote'],
  ['node', '/nodes/1', 'partitions that it leads'],
  ['node configuration', '/nodes/1/config?q=log.ret', 'Can change while the node runs'],
  ['replicas', '/topics/payments/partitions?do=replicas', 'gregor topic alter payments -r'],
  ['move', '/topics/payments/partitions?move=0', 'gregor partition move payments:0'],
  ['new user', '/access?do=user', 'New user'],
  ['trash', '/trash', 'The trash keeps'],
  ['transactions', '/transactions', 'read_committed'],
  ['access', '/access', 'May do everything'],
  ['user', '/access/ann', 'read=orders'],
  ['quotas', '/quotas', 'user=ann'],
  ['new quota', '/quotas?do=quota', 'New or deleted partitions'],
  ['audit', '/audit', 'What happened'],
]

/** overflow returns by how many pixels the page, or the dialog on it, is too wide. */
function overflow() {
  const boxes = [document.documentElement, ...document.querySelectorAll('dialog, dialog .body')]
  return Math.max(...boxes.map((box) => box.scrollWidth - box.clientWidth))
}

for (const [name, path, text] of pages) {
  test(name, async ({ page }, info) => {
    await page.goto(path)
    await expect(page.locator('body')).toContainText(text)
    await expect(page.getByRole('status', { name: 'Loading' })).toHaveCount(0)
    await expectAccessible(page)
    await page.screenshot({ path: info.outputPath('page.png') })
    // 200% zoom, and a phone
    for (const [width, height] of [
      [720, 450],
      [390, 844],
    ]) {
      await page.setViewportSize({ width, height })
      await expect.poll(() => page.evaluate(overflow), `the overflow at ${width} px`).toBe(0)
    }
    await page.screenshot({ path: info.outputPath('phone.png') })
  })
}

test('menus', async ({ page, user }) => {
  await user.press('Control+k')
  await user.type('pay')
  await expect(page.getByRole('option', { name: 'Produce to payments' })).toBeVisible()
  await expectAccessible(page)
  await user.press('Escape')
  await user.press('?')
  await expect(page.getByRole('dialog', { name: 'Keyboard shortcuts' })).toBeVisible()
  await expectAccessible(page)
  await user.press('Escape')
  await page.locator('.cluster').click()
  await expectAccessible(page, '[role=menu]') // check only the menu: it partly covers the links behind it
})
