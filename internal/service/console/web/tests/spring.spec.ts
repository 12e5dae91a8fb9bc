// Replays the dead letters of real Spring Boot services. It needs a JDK, Maven, and access to Maven Central.

import { execFileSync } from 'node:child_process'
import { join, resolve } from 'node:path'
import type { Page } from '@playwright/test'
import { Processes } from './cluster'
import { button, expect, expectAccessible, test } from './fixtures'
import { broker, records, replayWithCut, run, site, startThreeNodes } from './replaying'

const apps = resolve('../../../../test/compat/apps')
const box = (page: Page, name: string) => page.locator(`.graph-box[aria-label^="${name}."]`)

function startServices(processes: Processes, ...names: string[]) {
  const directory = join(processes.directory, 'spring')
  const classes = `${directory}:${directory}/*`
  const copy = 'org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy-dependencies'
  const options = { stdio: 'inherit', timeout: 300_000 } as const
  execFileSync('mvn', ['-q', '-B', '-f', join(apps, 'pom-spring.xml'), copy, `-DoutputDirectory=${directory}`], options)
  execFileSync('javac', ['-nowarn', '-d', directory, '-cp', classes, join(apps, 'SpringShop.java')], options)
  for (const name of names) {
    const settings = [
      `--spring.application.name=${name}`,
      `--spring.kafka.bootstrap-servers=${broker}`,
      '--spring.kafka.consumer.auto-offset-reset=earliest',
      '--spring.kafka.listener.poll-timeout=200ms',
    ]
    processes.start(
      ['-Xmx256m', '-XX:TieredStopAtLevel=1', '-cp', classes, 'shop.SpringShop', name, ...settings],
      'java',
    )
  }
}

/** expectRecords does not consume, because the map would show that. */
async function expectRecords(topic: string, count: number) {
  const counted = async () => (await (await fetch(`${site}/v1/topics/${topic}`)).json()).records
  await expect.poll(counted, { message: topic, timeout: 120_000 }).toBe(count)
}

test("Spring's dead letters go back to their topic, and pass through the retries again", async ({ page }, info) => {
  test.setTimeout(600_000)
  const processes = new Processes()
  const dialog = page.getByRole('dialog')
  try {
    await startThreeNodes(processes)
    for (const topic of ['payments', 'receipts']) run(`topic create ${topic} -p 1 -r 3`)
    run('produce payments', Array.from({ length: 200 }, (_, i) => `${i + 1}\n`).join(''))
    startServices(processes, 'mail', 'archive')

    // Mail has @RetryableTopic, and the archive a DeadLetterPublishingRecoverer.
    for (const topic of ['payments', 'receipts']) {
      await expectRecords(`${topic}-dlt`, 20)
      await expectRecords(topic, topic === 'payments' ? 200 : 180)
      const originals = records(topic)
      await page.goto(`${site}/topics/${topic}-dlt`)
      await button(page, 'Produce these again').click()
      await expect(dialog).toContainText(`20 messages of ${topic}-dlt go to ${topic}.`)
      await expect(dialog).toContainText('20 of them are dead letters')
      await expectAccessible(page)
      await page.screenshot({ path: info.outputPath('replay.png') })
      await replayWithCut(page, 20)
      await expectRecords(`${topic}-dlt`, 40)
      const copies = records(topic).slice(originals.length)
      expect(new Set(copies).size).toBe(20)
      expect(copies).toHaveLength(20)
      expect(originals).toEqual(expect.arrayContaining(copies))
    }
    await expectRecords('payments-retry-200', 40)
    await expectRecords('payments-retry-400', 40)

    await page.goto(`${site}/flow`)
    await expect(box(page, 'Retries payments-retry-200')).toHaveAccessibleName(/From mail .*To payments-retry-400 /)
    await expect(box(page, 'Dead letters payments-dlt')).toHaveAccessibleName(/From payments-retry-400 /)
    await expect(box(page, 'Dead letters receipts-dlt')).toHaveAccessibleName(/From archive /)
    await page.screenshot({ path: info.outputPath('flow.png') })
    expect(run('flow payments')).toMatch(/payments-retry-200 +retries.*\n.*payments-retry-400 .*\n.*payments-dlt +dead/)
  } finally {
    await processes.stop()
  }
})
