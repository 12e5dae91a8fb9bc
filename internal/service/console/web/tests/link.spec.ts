// Moves a cluster with the page of a link.

import { address, firstPort, gregor, Processes } from './cluster'
import { expect, expectAccessible, test } from './fixtures'

const [source, target] = [firstPort + 20, firstPort + 22]
const run = (port: number, line: string, input?: string) => gregor([...line.split(' '), '-b', address(port)], input)

test('a link is paused, resumed and promoted', async ({ page }, info) => {
  const processes = new Processes()
  const dialog = page.getByRole('dialog')
  const press = async (name: string, typed?: string) => {
    await page.getByRole('button', { name: `${name}…` }).click()
    const confirm = dialog.getByRole('button', { name, exact: true })
    if (typed) {
      await expect(confirm).toBeDisabled()
      await dialog.getByLabel('to confirm').fill(typed)
    }
    await confirm.click()
    await expect(dialog).toBeHidden()
  }
  try {
    await processes.node(source)
    await processes.node(target, '--set', 'link.sync.interval.ms=200')
    for (const topic of ['orders', 'payments']) run(source, `produce ${topic} --create`, 'one\n')
    run(target, `link create old --from ${address(source)}`)

    await page.goto(`http://${address(target + 1)}/`)
    await page.getByRole('link', { name: 'Links' }).click()
    await page.getByRole('link', { name: 'old', exact: true }).click()
    await expect(page.getByText('Nothing is in the way')).toBeVisible()
    await press('Pause')
    run(source, 'produce orders', 'two\nthree\n')
    await expect(page.getByText('the link is paused')).toBeVisible()
    await expectAccessible(page)
    await page.screenshot({ path: info.outputPath('paused.png') })

    await press('Resume')
    await expect(page.getByText('Nothing is in the way')).toBeVisible()
    await press('Promote', 'old')
    await expect(page.getByRole('row', { name: /orders/ })).toContainText('Promoted')
    run(target, 'produce orders', 'four\n')
    run(source, 'produce orders', 'late\n')
    await expect(page.getByText('The old cluster was changed after the move')).toBeVisible()
    await page.screenshot({ path: info.outputPath('promoted.png') })
    await page.setViewportSize({ width: 390, height: 844 })
    await expect.poll(() => page.evaluate(() => document.body.scrollWidth - innerWidth)).toBe(0)
  } finally {
    await processes.stop()
  }
})
