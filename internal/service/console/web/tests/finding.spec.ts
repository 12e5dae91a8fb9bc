// Checks that searches find exactly what they should: by time, by text, and around a message.

import { readFileSync } from 'node:fs'
import { gregor } from './cluster'
import { button, expect, expectAccessible, messages, test } from './fixtures'

const topic = 'finds'
const hourAgo = Date.now() - 3_600_000

function fill(partitions: number, records: { value: string; timestamp?: number; partition?: number }[]) {
  gregor(['topic', 'create', topic, '-p', String(partitions), '-c', 'retention.ms=-1'])
  gregor(['produce', topic, '--json'], records.map((r) => JSON.stringify(r)).join('\n'))
}

test.afterEach(() => void gregor(['topic', 'delete', topic, '-y']))

test('a time range selects records by their own timestamps', async ({ page }) => {
  const times = ['10:00', '10:30', '10:10', '10:11', '10:40', '10:05', '10:50']
  fill(
    1,
    times.map((time) => ({ value: `at ${time}`, timestamp: Date.parse(`2026-12-17T${time}Z`) })),
  )
  const range = (from: string, until: string) => `from=@2026-12-17T${from}:00Z&until=@2026-12-17T${until}:00Z`
  await page.goto(`/topics/${topic}?${range('10:09', '10:12')}`)
  await expect(messages(page)).toHaveText([/at 10:11/, /at 10:10/])
  await page.goto(`/topics/${topic}?${range('10:25', '10:45')}&order=oldest`)
  await expect(messages(page)).toHaveText([/at 10:30/, /at 10:40/])

  await button(page, 'Download').click()
  const download = page.waitForEvent('download')
  await page.getByRole('menuitem', { name: 'as CSV' }).click()
  expect(readFileSync(await (await download).path(), 'utf8').match(/at \d+:\d+/g)).toEqual(['at 10:30', 'at 10:40'])
  await page.goto(`/topics/${topic}?from=@2026-12-17T10:25:00Z&do=replay`)
  await expect(button(page.getByRole('dialog'), /^Produce 3 messages/)).toBeVisible()
})

test('text is found and marked whatever its escapes or case', async ({ page }) => {
  const values = ['{"city":"Z\\u00fcrich"}', '{"tool":"NEEDLE"}', '{"url":"a\\/b \\ud83d\\ude00"}', '{"city":"Zurich"}']
  fill(
    1,
    values.map((value) => ({ value })),
  )
  for (const [q, ...marks] of [
    ['ZÜRICH', 'Z\\u00fcrich'],
    ['needle', 'NEEDLE'],
    ['😀 a/b', 'a\\/b', '\\ud83d\\ude00'],
    ['"b 😀"', 'b \\ud83d\\ude00'],
  ]) {
    await page.goto(`/topics/${topic}?q=${encodeURIComponent(q)}`)
    await expect(messages(page).locator('mark')).toHaveText(marks)
  }
})

test('"Around this time" shows its message in a busy topic', async ({ page }) => {
  const records = Array.from({ length: 6000 }, (_, i) => ({
    value: `number ${i}.`,
    partition: i % 3,
    timestamp: hourAgo + Math.floor(i / 1000),
  }))
  fill(3, records)
  await page.goto(`/topics/${topic}?q=${encodeURIComponent('"number 2500."')}`)
  await page.getByRole('link', { name: 'Around this time' }).click()
  await expect(messages(page).nth(5)).toBeVisible()
  await expect(messages(page).filter({ hasText: 'number 2500.' })).toBeInViewport()
  await button(page, 'Start at the newest').click()
  await expect(messages(page).first()).toContainText(/number 599\d/)
})

test('the range dialog reads times as the commands do', async ({ page }) => {
  fill(1, [
    { value: 'old', timestamp: Date.parse('2026-12-17T05:45:01.250Z') },
    { value: 'new', timestamp: hourAgo },
  ])
  await page.goto(`/topics/${topic}?do=range`)
  const dialog = page.getByRole('dialog')
  const enter = async (from: string, until: string) => {
    await dialog.getByLabel('From').fill(from)
    await dialog.getByLabel('Until').fill(until)
  }
  await enter('2027-02-31', '')
  await expect(dialog).toContainText('no such day')
  await enter('-1h', '-2h')
  await expect(dialog).toContainText('before it starts')
  await expect(button(dialog, 'Show messages')).toBeDisabled()
  await expectAccessible(page)
  await enter('17 Dec 2026, 05:45:01.251', 'now')
  await page.keyboard.press('Enter')
  await expect(dialog).toBeHidden()
  await expect(messages(page)).toHaveText([/new/])

  await page.keyboard.press('u') // to the time of Berlin
  await page.locator('.field.span button').first().click()
  await expect(dialog.getByLabel('From')).toHaveValue('2026-12-17 06:45:01.251')
  await enter('2026-12-17 06:45', '2026-12-17 06:46')
  await page.keyboard.press('Enter')
  await expect(messages(page)).toHaveText([/old/])
})
