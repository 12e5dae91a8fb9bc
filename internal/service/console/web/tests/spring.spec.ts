// Replays the dead letters of real Spring Boot services. It needs a JDK, Maven, and access to Maven Central.

import { execFileSync } from 'node:child_process'
import { join, resolve } from 'node:path'
import type { Page } from '@playwright/test'
import { address, firstPort, gregor, Processes } from './cluster'
import { button, expect, expectAccessible, test } from './fixtures'

const port = firstPort + 10
const site = `http://${address(port + 1)}`
const apps = resolve('../../../../test/compat/apps')
const run = (line: string, input?: string) => gregor([...line.split(' '), '-b', address(port)], input)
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
      `--spring.kafka.bootstrap-servers=${address(port)}`,
      '--spring.kafka.consumer.auto-offset-reset=earliest',
      '--spring.kafka.listener.poll-timeout=200ms',
    ]
    processes.start(
      ['-Xmx256m', '-XX:TieredStopAtLevel=1', '-cp', classes, 'shop.SpringShop', name, ...settings],
      'java',
    )
  }
}

async function expectRecords(page: Page, topic: string, count: number) {
  const records = async () => (await (await page.request.get(`${site}/v1/topics/${topic}`)).json()).records
  await expect.poll(records, { message: topic, timeout: 120_000 }).toBe(count)
}

test("Spring's dead letters go back to their topic, and pass through the retries again", async ({ page }, info) => {
  test.setTimeout(600_000)
  const processes = new Processes()
  const dialog = page.getByRole('dialog')
  try {
    await processes.node(port)
    for (const topic of ['payments', 'receipts']) run(`topic create ${topic} -p 1`)
    run('produce payments', Array.from({ length: 200 }, (_, i) => `${i + 1}\n`).join(''))
    startServices(processes, 'mail', 'archive')

    // Mail has @RetryableTopic, and the archive a DeadLetterPublishingRecoverer.
    for (const topic of ['payments', 'receipts']) {
      await expectRecords(page, `${topic}-dlt`, 20)
      await page.goto(`${site}/topics/${topic}-dlt`)
      await button(page, 'Produce these again').click()
      await expect(dialog).toContainText(`20 messages of ${topic}-dlt go to ${topic}.`)
      await expect(dialog).toContainText('20 of them are dead letters')
      await expectAccessible(page)
      await page.screenshot({ path: info.outputPath('replay.png') })
      await button(dialog, 'Produce 20 messages').click()
      await expect(dialog).toContainText('20 messages were produced.')
      await expectRecords(page, `${topic}-dlt`, 40)
      const copies = run(`consume ${topic} --from-beginning -e -o json`)
      expect(copies.match(/gregor\.replayed-from/g)).toHaveLength(20)
      expect(copies).not.toMatch(/kafka_|retry_topic/)
    }
    await expectRecords(page, 'payments-retry-200', 40)
    await expectRecords(page, 'payments-retry-400', 40)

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
