// Checks that a deletion says how to undo it, and that the trash's page does that.

import { address, firstPort, gregor, Processes } from './cluster'
import { button, expect, expectAccessible, messages, test } from './fixtures'

const port = firstPort + 18
const run = (line: string, input?: string) => gregor([...line.split(' '), '-b', address(port)], input)

test('a deleted topic comes back from the trash', async ({ page }, info) => {
  const processes = new Processes()
  const dialog = page.getByRole('dialog')
  try {
    await processes.node(port)
    run('topic create orders -p 1')
    run('produce orders', 'one\ntwo\nthree\n')

    await page.goto(`http://${address(port + 1)}/topics/orders/config`)
    await button(page, 'Edit cleanup.policy').click()
    await page.keyboard.insertText('compact')
    await page.keyboard.press('Enter')
    await expect(dialog).toContainText('This cannot be undone')
    await button(dialog, 'Cancel').click()
    expect(run('config get --topic orders cleanup.policy')).not.toContain('compact')

    await page.goto(`http://${address(port + 1)}/topics/orders?do=delete`)
    await expect(dialog).toContainText('The trash keeps the topic for')
    await button(dialog, /^Delete the topic/).click()
    await expect(page.locator('.toasts')).toContainText('gregor trash restore ')
    await page.screenshot({ path: info.outputPath('deleted.png') })

    run('topic create orders -p 1') // as a client does that creates topics
    await page.getByRole('link', { name: 'Trash' }).click()
    const row = page.getByRole('row').filter({ hasText: 'orders' })
    await expect(row).toContainText('Deleted')
    await button(row, /^Restore orders/).click()
    await expect(dialog).toContainText('replace that topic')
    await dialog.getByLabel('Replace the topic that has this name').check()
    await expect(dialog).toContainText('--replace')
    await expectAccessible(page)
    await button(dialog, /^Restore/).click()
    await expect(row.first()).toContainText('Restored as orders')
    await expectAccessible(page)
    await page.screenshot({ path: info.outputPath('trash.png') })
    await row.getByRole('link', { name: 'orders' }).click()
    await expect(messages(page).filter({ hasText: 'three' })).toBeVisible()

    await page.getByRole('link', { name: 'Trash' }).click()
    await page.setViewportSize({ width: 390, height: 844 })
    await expect.poll(() => page.evaluate(() => document.body.scrollWidth - innerWidth)).toBe(0)
    await button(page, 'Empty the trash…').click()
    await expect(dialog).toContainText('This cannot be undone')
    await button(dialog, 'Discard all entries').click()
    await expect(button(page, /^Restore orders/)).toHaveCount(0)
  } finally {
    await processes.stop()
  }
})
