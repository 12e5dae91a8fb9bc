// The page of a stream application, which is the example "fraud".

import { execFileSync, spawn } from 'node:child_process'
import { join } from 'node:path'
import { address, firstPort, Processes } from './cluster'
import { detail, expect, expectAccessible, messages, test } from './fixtures'

test('an application has a page, and its topics fold into it', async ({ page }, info) => {
  const [processes, port] = [new Processes(), firstPort + 10]
  const program = join(processes.directory, 'fraud')
  execFileSync('go', ['build', '-o', program, './examples/fraud'], { cwd: '../../../..' })
  await processes.node(port)
  const fraud = spawn(program, ['-brokers', address(port), '-for', '3m', '-rate', '20'], { stdio: 'ignore' })
  const table = (name: string) => page.getByRole('table', { name, exact: true })
  try {
    await page.goto(`http://${address(port + 1)}/consumers`)
    await expect(table('Consumer groups')).toContainText('application')
    await page.getByRole('link', { name: 'fraud', exact: true }).click()
    await expect(page.getByText('A stream application in Go. It runs on 1 instance.')).toBeVisible()
    await expect(table('Inputs')).toContainText('accounts')
    await expect(table('Outputs')).toContainText('alerts')
    await expect(table('Stores')).toContainText('window store, 1m0s every 10s')
    await expect(table('Instances')).toContainText('0_3')
    await expect(page.getByLabel('Topology').getByRole('link', { name: /alerts-raised/ })).toBeVisible()
    await page.setViewportSize({ width: 1440, height: 1700 })
    for (const colorScheme of ['dark', 'light'] as const) {
      await page.emulateMedia({ colorScheme })
      await page.screenshot({ path: info.outputPath(`application-${colorScheme}.png`), animations: 'disabled' })
      await expectAccessible(page)
    }
    await page.setViewportSize({ width: 1440, height: 900 })

    await page.getByRole('link', { name: 'Offsets and members' }).click()
    await expect(table('Members')).toBeVisible()
    await page.getByRole('link', { name: 'Application', exact: true }).click()
    await table('Stores').getByRole('link', { name: 'fraud-payments-per-minute-changelog' }).click()
    await expect(page.getByText('It is internal to the application fraud')).toBeVisible()
    await expect(messages(page).first()).toContainText(/\d\d:\d\d:\d0 – .*\d\d:\d\d:\d0/)
    await messages(page).first().click()
    await expect(detail(page)).toContainText('Whole key')
    await page.screenshot({ path: info.outputPath('windows.png'), animations: 'disabled' })

    await page.goto(`http://${address(port + 1)}/topics`)
    await expect(page.getByText(/\d topics of applications not shown/)).toBeVisible()
    await expect(table('Topics')).not.toContainText('changelog')
    await page.getByRole('checkbox', { name: 'Internal topics' }).check()
    await expect(table('Topics').getByRole('link', { name: 'of fraud' }).first()).toBeVisible()
    await expectAccessible(page)
    await page.screenshot({ path: info.outputPath('topics.png'), animations: 'disabled' })
  } finally {
    fraud.kill('SIGKILL')
    await processes.stop()
  }
})
