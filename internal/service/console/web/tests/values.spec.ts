// What the console writes is what other clients read: logical types, and the partition of a key.

import { execFileSync } from 'node:child_process'
import { resolve } from 'node:path'
import { address, firstPort, gregor, Processes } from './cluster'
import { button, detail, expect, expectAccessible, messages, test } from './fixtures'

const port = firstPort + 14
const url = `http://${address(port + 1)}`
const registry = `${url}/registry`
const client = (args: string[], input?: string) => gregor([...args, '-b', address(port)], input)
const register = (topic: string, type: string, schema: string) =>
  client(['schema', 'register', `${topic}-value`, '-', '--type', type, '--registry', registry], schema)

const logical = (type: string, logicalType: string, more = {}) => ({ type, logicalType, ...more })
const money = logical('bytes', 'decimal', { precision: 6, scale: 2 })
const uuid = '"123e4567-e89b-12d3-a456-426614174000"'

/** Each field has a type, what the user types, and what the console then shows if that is different. */
const avroFields: Record<string, [unknown, string, string?]> = {
  fee: [money, '2.5', '2.50'],
  total: [logical('bytes', 'decimal', { precision: 38, scale: 9 }), '-12345678901234567890123456789.123456789'],
  price: [logical('fixed', 'decimal', { name: 'Price', size: 8, precision: 18, scale: 2 }), '"-0.01"', '-0.01'],
  rate: [logical('bytes', 'big-decimal'), '2.500'],
  day: [logical('int', 'date'), '"2024-02-29"'],
  clockMillis: [logical('int', 'time-millis'), '"13:30:00.123"'],
  clockMicros: [logical('long', 'time-micros'), '"23:59:59.999999"'],
  atMillis: [logical('long', 'timestamp-millis'), '"2024-02-29T14:30:00.123+01:00"', '"2024-02-29T13:30:00.123Z"'],
  atMicros: [logical('long', 'timestamp-micros'), '-1', '"1969-12-31T23:59:59.999999Z"'],
  atNanos: [logical('long', 'timestamp-nanos'), '"2024-02-29T13:30:00.123456789Z"'],
  localMillis: [logical('long', 'local-timestamp-millis'), '"2024-02-29T13:30:00.123"'],
  localMicros: [logical('long', 'local-timestamp-micros'), '"2024-02-29T13:30:00.123456"'],
  localNanos: [logical('long', 'local-timestamp-nanos'), '"2024-02-29T13:30:00.123456789"'],
  id: [logical('string', 'uuid'), uuid],
  shortId: [logical('fixed', 'uuid', { name: 'Id', size: 16 }), uuid],
  term: [logical('fixed', 'duration', { name: 'Term', size: 12 }), '"P1Y2M3DT4.5S"', '"P14M3DT4.500S"'],
  refund: [['null', money], '0.10'],
  parts: [{ type: 'map', values: { type: 'array', items: ['null', money] } }, '{ "tax": [0.19, null] }'],
}
const avro = Object.entries(avroFields)

const protobuf = `syntax = "proto3";
  import "confluent/type/decimal.proto"; import "google/protobuf/timestamp.proto"; import "google/protobuf/duration.proto";
  import "google/type/date.proto"; import "google/type/timeofday.proto";
  message Payment {
    confluent.type.Decimal fee = 1; google.protobuf.Timestamp at = 2; google.protobuf.Duration took = 3;
    google.type.Date day = 4; google.type.TimeOfDay clock = 5;
  }`
const protobufFields = [
  '"fee": -2.50',
  '"at": "2024-02-29T13:30:00.123456789Z"',
  '"took": "1.500s"',
  '"day": "2024-02-29"',
  '"clock": "13:30:00.5"',
]

/** python installs Confluent's client as test/compat does, and returns the path of the interpreter. */
function python() {
  const script = `case_add() { :; }; . install.sh; . confluent/cases.sh; . schemaregistry/cases.sh
    install_schemas_python >&2; echo "$CACHE/python/schemas-$CONFLUENT_PYTHON/bin/python"`
  const cwd = resolve('../../../../test/compat')
  const env = { ...process.env, CACHE: resolve(cwd, '.cache') }
  return execFileSync('bash', ['-ec', script], { cwd, env, encoding: 'utf8' }).trim()
}

let processes: Processes
test.beforeEach(async () => {
  processes = new Processes()
  await processes.node(port)
})
test.afterEach(() => processes.stop())

test("Confluent's deserializers read the logical types that a user has typed", async ({ page }) => {
  test.slow() // the first run installs the Python client
  client(['topic', 'create', 'avro', 'protobuf', '-p', '1'])
  const fields = avro.map(([name, [type]]) => ({ name, type }))
  register('avro', 'avro', JSON.stringify({ type: 'record', name: 'Payment', fields }))
  register('protobuf', 'protobuf', protobuf)
  const typedAvro = avro.map(([name, [, typed]]) => `"${name}": ${typed}`)
  const shownAvro = avro.map(([name, [, typed, shown]]) => `"${name}": ${shown ?? typed}`)
  for (const [topic, typed, shown] of [
    ['avro', typedAvro, shownAvro],
    ['protobuf', protobufFields, protobufFields],
  ] as const) {
    await expect.poll(async () => (await page.request.get(`${url}/v1/topics/${topic}`)).text()).toContain('-value"')
    await page.goto(`${url}/topics/${topic}`)
    await button(page, 'Produce').click()
    const value = page.getByRole('textbox', { name: 'Value' })
    await value.fill(`{${['"fee": "2,50"', ...typed.slice(1)].join(',\n')}}`)
    await expect(page.getByRole('dialog')).toContainText('expected a number such as 2.50')
    await value.fill(`{${typed.join(',\n')}}`)
    await expect(page.getByText(`fits ${topic}-value v1`)).toBeVisible()
    await page.keyboard.press('Control+Enter')
    for (const field of shown) await expect(detail(page)).toContainText(field)

    // What the console shows gives the same bytes again.
    await button(page, 'Edit and produce').click()
    await expect(page.getByText(`fits ${topic}-value v1`)).toBeVisible()
    await page.keyboard.press('Control+Enter')
    await expect(messages(page)).toHaveCount(2)
    const [first, second] = client(['consume', topic, '-e', '--decode', 'base64']).split('\n')
    expect(second).toBe(first)
  }
  await page.goto(`${url}/topics/avro?q=${encodeURIComponent('value.fee > 1 && value.atMillis < now')}`)
  await expect(page.getByText(/^2 matches in/)).toBeVisible()
  const output = execFileSync(python(), ['tests/read_back.py', address(port), registry], { encoding: 'utf8' })
  expect(output).toBe(`${avro.length} Avro and ${protobufFields.length} Protobuf fields are equal\n`)
})

test('an edited message stays in its partition while its key is unchanged', async ({ page }) => {
  client(['topic', 'create', 'keyed', 'by-key', '-p', '6'])
  client(['produce', 'by-key', 'x', '-k', 'ann'])
  const byKey = Number(client(['consume', 'by-key', '-e', '-f', '%p']))
  const original = String((byKey + 1) % 6) // as from a client with another partitioner
  client(['produce', 'keyed', 'old', '-k', 'ann', '-p', original])
  await page.goto(`${url}/topics/keyed`)
  await button(page, 'Edit and produce').click()
  const dialog = page.getByRole('dialog')
  const [key, partition] = [
    dialog.getByRole('textbox', { name: 'Key' }),
    dialog.getByRole('combobox', { name: 'Partition' }),
  ]
  await expect(partition).toHaveValue(original)
  await key.fill('bob')
  await expect(partition).toHaveValue('')
  await key.fill('ann')
  await partition.selectOption('')
  await expect(dialog).toContainText(`The original is in partition ${original}.`)
  await page.keyboard.press('Escape')
  await button(page, 'Edit and produce').click()
  await dialog.getByRole('textbox', { name: 'Value' }).fill('new')
  await page.keyboard.press('Control+Enter')
  await expect(messages(page)).toHaveCount(2)
  expect(client(['consume', 'keyed', '-e', '-f', '%p %v\\n'])).toBe(`${original} old\n${original} new\n`)
})

test('the console for another cluster shows its schemas', async ({ page }) => {
  client(['topic', 'create', 'fees', '-p', '1'])
  register('fees', 'avro', JSON.stringify({ type: 'record', name: 'Fee', fields: [{ name: 'fee', type: money }] }))
  client(['produce', 'fees', '{"fee":1.25}', '--value-schema', 'fees-value', '--registry', registry])
  processes.start(['console', '-b', address(port), '--registry', registry, '--http', address(port + 2)])
  await expect(() => page.goto(`http://${address(port + 2)}/topics/fees`)).toPass()
  await expect(detail(page)).toContainText('"fee": 1.25')
  await detail(page).getByRole('link', { name: 'fees-value v1' }).click()
  await expect(page.getByRole('main')).toContainText('"decimal"')
  await page.getByRole('navigation').getByRole('link', { name: 'Schemas' }).first().click()
  await expect(page.getByRole('link', { name: 'fees-value' })).toBeVisible()
})

test.describe('on a phone', () => {
  test.use({ viewport: { width: 390, height: 844 }, hasTouch: true })

  test('tapping a message shows it', async ({ page }, info) => {
    await page.goto('/topics/payments')
    const row = messages(page).nth(2)
    await row.scrollIntoViewIfNeeded()
    await expect(row.locator('td').last()).toBeInViewport({ ratio: 0.95 })
    expect(await page.evaluate(() => document.documentElement.scrollWidth)).toBe(390)
    await expectAccessible(page)
    await page.screenshot({ path: info.outputPath('list.png') })
    await row.tap()
    await expect(detail(page).getByText('"orderId"')).toBeInViewport()
    await page.screenshot({ path: info.outputPath('message.png') })
    await button(page, 'Edit and produce').tap()
    await expect(page.getByText('fits payments-value v2')).toBeInViewport()
    await expect(button(page.getByRole('dialog'), 'Produce').last()).toBeInViewport({ ratio: 1 })
    await page.screenshot({ path: info.outputPath('produce.png') })
    await button(page.getByRole('dialog'), 'Close').tap()
    await button(page, 'Back to the list').tap()
    await expect(detail(page)).toBeHidden()
    await expect(row).toBeInViewport()
  })
})

test("a connector's time is shown as a time, and edited as its number", async ({ page }) => {
  const at = { name: 'at', type: { type: 'long', 'connect.name': 'io.debezium.time.MicroTimestamp' } }
  client(['topic', 'create', 'rows', '-p', '1'])
  register('rows', 'avro', JSON.stringify({ type: 'record', name: 'R', fields: [at, { name: 'n', type: 'long' }] }))
  client(['produce', 'rows', '--value-schema', 'rows-value', '--registry', registry], '{"at":1777636800000000,"n":5}')
  await page.goto(`${url}/topics/rows?q=value.n>"2030-01-01"`)
  await expect(page.getByText('value.n > 1893456000000 for milliseconds')).toBeVisible()
  await page.goto(`${url}/topics/rows?q=value.at<"2026-06-01"&at=0/0`)
  await expect(messages(page).first()).toContainText('2026-05-01T12:00:00')
  await expect(detail(page)).toContainText('2026-05-01T12:00:00')
  await button(page, 'Show stored values').click()
  await expect(detail(page)).toContainText('1777636800000000')
  await button(page, 'Show readable values').click()
  await button(page, 'Edit and produce').click()
  await expect(page.getByRole('dialog').locator('textarea').first()).toHaveValue(/1777636800000000/)
})

test('a search says that it shows the first matches, and corrects a filter', async ({ page }, info) => {
  client(['topic', 'create', 'plain', '-p', '1'])
  client(['produce', 'plain'], '{"id":7,"status":"failed","at":"2027-01-03T00:02:13.691Z"}\n'.repeat(591))
  const search = (q: string) => page.goto(`${url}/topics/plain?q=${encodeURIComponent(q)}`)
  await expect.poll(async () => (await page.request.get(`${url}/v1/topics/plain`)).ok()).toBe(true)
  await search('value.at < "2027-01-03 04:00" && value.id != "8"')
  await expect(page.getByText(/^The first 500 matches in 591 records.*there may be more/)).toBeVisible()
  await expect(page.getByText(/value.id is a number.*value.id != 8/)).toBeVisible()
  await page.screenshot({ path: info.outputPath('search.png') })
  await button(page, 'Continue the search').click()
  await expect(page.getByText(/^591 matches in all/)).toBeVisible()
  await page.getByText('Produce these again…').click()
  await expect(page.getByRole('dialog').getByText(/value.id is a number/)).toBeVisible()
  await search('status=failed')
  await expect(page.getByText(/write value.status == "failed"/)).toBeVisible()
  await expectAccessible(page)
})
