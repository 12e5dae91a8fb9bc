// The form that produces a record writes once, what it shows, and says what became of it.

import type { Locator, Page } from '@playwright/test'
import { gregor } from './cluster'
import { button, expect, expectAccessible, messages, test } from './fixtures'

let made = 0

/** topicWith creates a topic with some records, which are in the form of "produce --json". */
function topicWith(records: object[], ...configs: string[]) {
  const name = `form-${process.pid}-${made++}`
  gregor(['topic', 'create', name, '-p', '1', ...configs.flatMap((config) => ['-c', config])])
  if (records.length) gregor(['produce', name, '--json'], records.map((r) => JSON.stringify(r)).join('\n'))
  return name
}

test.afterAll(() => {
  const own = gregor(['topic', 'list']).match(new RegExp(`form-${process.pid}-\\S+`, 'g')) ?? []
  if (own.length) gregor(['topic', 'delete', ...own, '--yes', '--permanent'])
})

const last = (topic: string) => JSON.parse(gregor(['consume', topic, '-e', '--json']).trim().split('\n').at(-1)!)
const field = (page: Page, name: string) => page.getByRole('dialog').getByRole('textbox', { name, exact: true })

async function produce(page: Page) {
  await button(page.getByRole('dialog'), /^Produce/).click()
  await expect(page.getByText(/^Produced to partition/)).toBeVisible()
}

/** clickTwice clicks again before the page has had time to react, as in a busy browser. */
const clickTwice = (target: Locator) =>
  target.evaluate((element: HTMLElement) => {
    element.click()
    element.click()
  })

test('a double click writes one record', async ({ page }) => {
  const topic = topicWith([])
  await page.goto(`/topics/${topic}?do=produce`)
  await field(page, 'Value').fill('once')
  await clickTwice(button(page.getByRole('dialog'), /^Produce/))
  await expect(messages(page).first()).toContainText('once')
  expect(gregor(['consume', topic, '-e'])).toBe('once\n')
})

test('a dialog sends its change once, also while the next page is loading', async ({ page }) => {
  const name = `form-${process.pid}-created`
  let sent = 0
  page.on('request', (r) => {
    if (r.method() === 'POST' && r.url().endsWith('/v1/topics')) sent++
  })
  await page.goto('/create/topic')
  await page.getByRole('dialog').getByRole('textbox').first().fill(name)
  await expect(page.getByRole('dialog')).toContainText(`gregor topic create ${name}`)
  await button(page.getByRole('dialog'), /^Create/).evaluate(async (element: HTMLElement) => {
    for (; element.isConnected; await new Promise((next) => setTimeout(next))) {
      element.click()
      element.click()
    }
  })
  await expect(page.getByRole('heading', { level: 1 })).toHaveText(name)
  expect(sent).toBe(1)
})

test('the form says that schema validation has set a record aside', async ({ page }) => {
  const topic = topicWith([], 'confluent.value.schema.validation=true', 'schema.validation.on.error=dead-letter')
  await page.goto(`/topics/${topic}?do=produce`)
  await field(page, 'Value').fill('no schema')
  await button(page.getByRole('dialog'), /^Produce/).click()
  await expect(page.getByRole('alert')).toContainText(`fails the schema validation, and is not in ${topic}`)
  await expect(page.getByText(/^Produced to partition/)).toHaveCount(0)
})

test('text that replaces a binary key or header is text', async ({ page }, info) => {
  const topic = topicWith([{ key_base64: 'AP8=', value: 'v', headers: [{ key: 'h', value_base64: '/wAB' }] }])
  await page.goto(`/topics/${topic}?do=produce`)
  await expect(page.getByLabel('Format of header 1')).toHaveValue('base64')
  await expectAccessible(page)
  await page.screenshot({ path: info.outputPath('formats.png') })
  await field(page, 'Value of header 1').fill('test')
  await field(page, 'Key').fill('AP8')
  await page.getByLabel('Format of the key').selectOption('Text')
  await produce(page)
  expect(last(topic)).toMatchObject({ key: 'AP8', headers: [{ key: 'h', value: 'test' }] })
})

test('an edit keeps CRLF, and the line breaks of a key', async ({ page }) => {
  const topic = topicWith([{ key: 'a\nb', value: 'one\r\ntwo\r\n' }])
  await page.goto(`/topics/${topic}?do=produce`)
  await field(page, 'Value').fill('one\nthree\n')
  await produce(page)
  expect(last(topic)).toMatchObject({ key: 'a\nb', value: 'one\r\nthree\r\n' })
})

test('a template is offered only to the user who saved it', async ({ page }) => {
  await page.goto('/topics/orders?do=produce')
  await field(page, 'Key').fill('private')
  await button(page, 'Save as template').click()
  await expect(button(page, /^private$/)).toBeVisible()
  await page.route('**/v1/session', async (route) => {
    const session = await (await page.request.get('/v1/session')).json()
    await route.fulfill({ json: { ...session, user: 'ann' } })
  })
  await page.reload()
  await expect(page.getByRole('dialog')).toContainText('as ann')
  await expect(button(page, /^private$/)).toHaveCount(0)
})

test('a value with dots like those of a mask fills the form', async ({ page }) => {
  await page.goto(`/topics/${topicWith([{ value: 'card •••• 4242' }])}?do=produce`)
  await expect(field(page, 'Value')).toHaveValue('card •••• 4242')
})
