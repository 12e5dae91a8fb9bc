// Checks how the console shows tiered storage and the backup.

import { mkdirSync } from 'node:fs'
import { join } from 'node:path'
import { address, firstPort, gregor, Processes } from './cluster'
import { expect, expectAccessible, messages, test } from './fixtures'

const port = firstPort + 18
const run = (line: string, input?: string) => gregor([...line.split(' '), '-b', address(port)], input)

test('the overview and a tiered topic show the bucket', async ({ page }, info) => {
  const processes = new Processes()
  try {
    const bucket = join(processes.directory, 'bucket')
    mkdirSync(bucket)
    await processes.node(port, '--bucket', `file://${bucket}`, '--set', 'remote.log.manager.task.interval.ms=100')
    run('topic create old -p 1 -c remote.storage.enable=true -c local.retention.ms=1')
    run('produce old', 'one\ntwo\nthree\n')
    run('backup start')
    run('backup now')

    await page.goto(`http://${address(port + 1)}/topics/old`)
    await expect(page.getByText(/The bucket holds [1-9]/)).toBeVisible()
    await expect(messages(page).filter({ hasText: 'three' })).toBeVisible()

    await page.goto(`http://${address(port + 1)}/`)
    const stats = page.getByRole('region', { name: 'Bucket' })
    await expect(stats).toContainText(bucket)
    await expect(stats).toContainText(/backup \d.* old/)
    await expectAccessible(page)
    await page.screenshot({ path: info.outputPath('overview.png') })
    await page.setViewportSize({ width: 390, height: 844 })
    await expect.poll(() => page.evaluate(() => document.body.scrollWidth - innerWidth)).toBe(0)
  } finally {
    await processes.stop()
  }
})
