// Replays of the dead letters that a sink, a query and a share group have written, on three nodes.

import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import type { Page } from '@playwright/test'
import { Processes } from './cluster'
import { button, expect, expectAccessible, test } from './fixtures'
import { broker, expectRecords, records, replayWithCut, run, site, startThreeNodes } from './replaying'

let processes: Processes
test.beforeAll(async () => {
  processes = new Processes()
  await startThreeNodes(processes, '--set', `connector.files.dir=${processes.directory}`)
})
test.afterAll(() => processes.stop())

/** fill writes 30 records whose keys do not choose their partitions, with text and binary headers. */
function fill(topic: string, value: (n: number) => string) {
  const headers = (n: number) => [
    { key: 'trace', value: `t${n}` },
    { key: 'raw', value_base64: '/wAB' },
  ]
  for (const partition of [0, 1, 2]) {
    const numbers = Array.from({ length: 10 }, (_, i) => 10 * partition + i)
    const lines = numbers.map((n) =>
      JSON.stringify({ key: n % 5 ? `k${n}` : null, value: value(n), headers: headers(n) }),
    )
    run(`produce ${topic} --json -p ${partition}`, lines.join('\n'))
  }
}

async function open(page: Page, letters: string, topic: string, count: number, q = '') {
  await page.goto(`${site}/topics/${letters}?do=replay&q=${q}`)
  await expect(page.getByRole('dialog')).toContainText(
    new RegExp(`${count} messages of ${letters}.* go to ${topic}\\.`),
  )
}

const twice = (lines: string[]) => [...lines, ...lines].sort()

test("a sink's dead letters return to their partitions, each once", async ({ page }, info) => {
  run('topic create exports -p 3 -r 3')
  fill('exports', (n) => `{broken ${n}`)
  const originals = records('exports')
  const sink = `connector.class=FileStreamSink topics=exports file=${join(processes.directory, 'exports.txt')}`
  const json = 'value.converter=org.apache.kafka.connect.json.JsonConverter value.converter.schemas.enable=false'
  const letters = 'errors.tolerance=all errors.deadletterqueue.topic.name=exports-failed'
  run(`connector create name=exporter ${sink} ${json} ${letters} --connect ${site}/connect`)
  await expect.poll(() => run('topic list')).toContain('exports-failed')
  await expectRecords('exports-failed', 30)
  await open(page, 'exports-failed', 'exports', 30)
  await expectAccessible(page)
  await page.screenshot({ path: info.outputPath('replay.png') })
  await replayWithCut(page, 30) // the sink fails again meanwhile, and its new letters are not replayed
  expect(records('exports').sort()).toEqual(twice(originals))
})

test("a query's dead letters return with their headers", async ({ page }) => {
  run('topic create amounts -p 3 -r 3')
  fill('amounts', (n) => JSON.stringify({ cents: `twelve ${n}` }))
  const originals = records('amounts')
  const script = `SET 'errors.tolerance' = 'all'; SET 'errors.deadletterqueue.topic.name' = 'amounts-failed';
    CREATE TABLE cents AS SELECT CAST(cents AS BIGINT) AS cents FROM amounts`
  run(`sql --connect ${site}/connect --registry ${site}/registry`, script)
  await expectRecords('amounts-failed', 30)
  await open(page, 'amounts-failed', 'amounts', 30)
  await replayWithCut(page, 30)
  expect(records('amounts').sort()).toEqual(twice(originals))
})

test("a share group's dead letters return once, whether the console or a redrive returns them", async ({ page }) => {
  const letters = '_gregor-dead-letters.workers'
  run('topic create jobs -p 3 -r 3')
  run('config set --group workers share.auto.offset.reset=earliest')
  fill('jobs', (n) => `job ${n}`)
  const originals = records('jobs')
  const program = join(processes.directory, 'reject')
  execFileSync('go', ['build', '-o', program, '../testdata/reject'], { stdio: 'inherit' })
  const worker = processes.start([broker, 'workers', 'jobs'], program)
  await expect.poll(() => run('topic list --internal')).toContain(letters)
  await expectRecords(letters, 30)
  worker.kill()

  await open(page, letters, 'jobs', 10, encodeURIComponent('headers["__dlq.errors.partition"] == "1"'))
  await replayWithCut(page, 10)
  expect(records('jobs').sort()).toEqual([...originals, ...originals.slice(10, 20)].sort())
  await open(page, letters, 'jobs', 20)
  await expect(page.getByRole('dialog')).toContainText(/10 messages are left out.*an earlier redrive or replay/)
  expect(run('group redrive workers')).toContain('returned 20 records')
  expect(records('jobs').sort()).toEqual(twice(originals))
})

test('a dead letter replaces no newer value unless the user accepts that', async ({ page }, info) => {
  run('topic create prices -p 1 -c cleanup.policy=compact')
  run('topic create prices-failed -p 1')
  run('produce prices -k tea 3 4')
  const origin = ['topic=prices', 'partition=0', 'offset=0'].map((h) => `-H __connect.errors.${h}`).join(' ')
  run(`produce prices-failed -k tea 3 ${origin}`)
  await page.goto(`${site}/topics/prices-failed?do=replay`)
  const dialog = page.getByRole('dialog')
  await expect(dialog).toContainText(/1 message is left out.*compacted/)
  await expect(button(dialog, 'Produce 0 messages')).toBeDisabled()
  await expectAccessible(page)
  await page.screenshot({ path: info.outputPath('left-out.png') })
  await dialog.getByRole('checkbox', { name: /may replace a newer value/ }).check()
  await button(dialog, 'Produce 1 message').click()
  await expect(dialog).toContainText('1 message was produced.')
  expect(run('consume prices -e')).toBe('3\n4\n3\n')
})

test('a replay sends what it has counted, stops with a count, and continues', async ({ page }) => {
  run('topic create source target -p 1')
  const numbers = (from: number, n: number) => Array.from({ length: n }, (_, i) => `${from + i}\n`).join('')
  run('produce source', numbers(0, 200))
  await page.goto(`${site}/topics/source?do=replay`)
  const dialog = page.getByRole('dialog')
  await dialog.getByLabel('Destination topic').fill('target')
  await expect(dialog).toContainText('200 messages of source go to target.')
  run('produce source', numbers(200, 50))
  await dialog.getByLabel('Maximum messages per second').fill('1')
  await button(dialog, 'Produce 200 messages').click()
  await expect(dialog.getByRole('status')).toHaveText(/^[1-9]\d* of 200/)
  await button(dialog, 'Stop').click()
  await expect(dialog.getByRole('status')).toHaveText(/^Stopped after/)
  await expect(dialog.getByRole('status')).toHaveText(`Stopped after ${records('target').length} of 200 messages.`)
  await dialog.getByLabel('Maximum messages per second').fill('')
  await button(dialog, 'Continue').click()
  await expect(dialog).toContainText('200 messages were produced.')
  expect(run('consume target -e')).toBe(numbers(0, 200))
})
