// Tests hostile content, the precision of numbers, and logins, and checks that each dialog makes the change it
// describes.

import { readFileSync } from 'node:fs'
import { gzipSync } from 'node:zlib'
import { gregor, Processes, until } from './cluster'
import { button, detail, expect, expectAccessible, logIn, messages, test } from './fixtures'
import { password } from './shop'

const markup = '<img src=x onerror="document.title=1"><script>document.title=1</script>'

test('hostile content is shown as text', async ({ page }) => {
  gregor(['topic', 'create', 'hostile', '-p', '1'])
  const values = [markup, JSON.stringify({ [markup]: markup }), `${'['.repeat(5000)}${']'.repeat(5000)}`]
  gregor(['produce', 'hostile', '-k', markup, '-H', `<b>=${markup}`, ...values])
  gregor(['produce', 'hostile', '--whole'], Buffer.from([0xff, 0xfe, 0, 1, 2]))
  gregor(['produce', 'hostile', '--whole'], JSON.stringify(Array.from({ length: 100_000 }, (_, i) => i)))
  const group = `${markup}/../%2F?#`
  gregor(['consume', 'hostile', '-g', group, '-e'])

  await page.goto('/topics/hostile?order=oldest')
  for (const text of [markup, '<img src=x', '[[[[', 'ff fe 00 01 02', 'more lines']) {
    await expect(detail(page).locator('.value')).toContainText(text)
    await expect(page.locator('main img, main script')).toHaveCount(0)
    await page.keyboard.press('j')
  }
  await page.getByRole('link', { name: 'Producers and consumers' }).click()
  await page.getByRole('link', { name: group }).click()
  await expect(page.getByRole('heading', { level: 1 })).toHaveText(group)
  await page.getByRole('link', { name: 'Show the flow' }).click()
  await expect(page.locator('.graph-box.marked')).toContainText('<img src=x')
  await expect(page.locator('main img, main script')).toHaveCount(0)
  await page.locator('.graph-box.marked').click()
  await expect(page.getByRole('heading', { level: 1 })).toHaveText(group)
  await page.reload()
  await expect(page.getByRole('heading', { level: 1 })).toHaveText(group)
  const inject = () => page.evaluate((html) => document.body.insertAdjacentHTML('beforeend', html), markup)
  page.removeAllListeners('console') // the browser reports the violation
  await expect(inject()).rejects.toThrow(/TrustedHTML/)
})

test('numbers keep their digits in the list, the columns, the form and the download', async ({ page }) => {
  const value = '{"id":9007199254740993,"price":1.10}'
  gregor(['topic', 'create', 'numbers', '-p', '1'])
  gregor(['produce', 'numbers', value])
  await page.goto('/topics/numbers')
  await button(page, 'Columns').click()
  await page.getByRole('menuitemcheckbox', { name: 'value.id' }).click()
  await expect(messages(page).locator('td').nth(4)).toHaveText('9007199254740993')
  await expect(messages(page)).toContainText(value)
  await expect(detail(page)).toContainText('"price": 1.10')
  await button(page, 'Edit and produce').click()
  await page.keyboard.press('Control+Enter')
  await expect(messages(page)).toHaveCount(2)
  expect(gregor(['consume', 'numbers', '-e'])).toBe(`${value}\n${value}\n`)
  await button(page, 'Download').click()
  const [download] = await Promise.all([
    page.waitForEvent('download'),
    page.getByRole('menuitem', { name: 'CSV' }).click(),
  ])
  expect(readFileSync(await download.path(), 'utf8')).toContain('9007199254740993')
})

test('a compressed value is shown decompressed, and produced again as it was', async ({ page }) => {
  gregor(['topic', 'create', 'packed', '-p', '1'])
  const packed = gzipSync('{"city":"Lisbon"}')
  gregor(['produce', 'packed', '--whole'], packed)
  await page.goto('/topics/packed')
  await expect(messages(page)).toContainText('{"city":"Lisbon"}')
  await expect(detail(page)).toContainText(/Decompressed with gzip.*Lisbon.*1f 8b/s)
  await button(page, 'Edit and produce').click()
  await page.keyboard.press('Control+Enter')
  await expect(messages(page)).toHaveCount(2)
  expect(gregor(['consume', 'packed', '-e', '--decode', 'base64'])).toBe(`${packed.toString('base64')}\n`.repeat(2))
})

test('a template fills the form again after a reload', async ({ page }) => {
  gregor(['topic', 'create', 'forms', '-p', '1'])
  await page.goto('/topics/forms?do=produce')
  await page.getByRole('textbox', { name: 'Key' }).fill('refund')
  await page.getByRole('textbox', { name: 'Value' }).fill('{"amount": -5}')
  await button(page, 'Save as template').click()
  await page.reload()
  await button(page, /^refund$/).click()
  await expectAccessible(page)
  await page.keyboard.press('Control+Enter')
  await expect(messages(page)).toContainText(/refund.*"amount":-5/)
})

test('a template keeps a binary key', async ({ page }) => {
  gregor(['topic', 'create', 'binary-keys', '-p', '1'])
  gregor(['produce', 'binary-keys', '--key', '\x01\x02', 'hello'])
  await page.goto('/topics/binary-keys')
  await button(page, 'Edit and produce').click()
  await button(page, 'Save as template').click()
  await page.goto('/topics/binary-keys?do=produce')
  await button(page, /^AQI=$/).click()
  await expect(page.getByRole('textbox', { name: 'Key' })).toHaveValue('AQI=')
  await expect(page.getByLabel('Format of the key')).toHaveValue('base64')
})

test('an error stays on the page while the console asks again', async ({ page }) => {
  await page.goto('/topics/paymnets')
  const advice = page.getByRole('link', { name: 'Open payments' })
  await advice.focus()
  await page.waitForRequest('**/v1/topics/paymnets')
  await page.waitForRequest('**/v1/topics/paymnets')
  await expect(advice).toBeFocused()
})

test('a login is needed, and ends with the logout', async ({ page, context }) => {
  await context.clearCookies()
  await page.goto('/topics/orders')
  await page.getByLabel('User').fill('mara')
  await page.getByLabel('Password').fill('wrong')
  await page.keyboard.press('Enter')
  await expect(page.getByRole('alert')).toBeVisible()
  await expectAccessible(page)
  await page.getByLabel('Password').fill(password)
  await page.keyboard.press('Enter')
  await expect(messages(page).first()).toBeVisible()
  await page.locator('.cluster').click()
  await page.getByRole('menuitem', { name: 'Log out' }).click()
  await expect(button(page, 'Log in')).toBeVisible()
  await page.reload()
  await expect(button(page, 'Log in')).toBeVisible()
})

test('a user sees only what the ACLs allow', async ({ page }) => {
  await logIn(page, 'ann')
  const refused: string[] = [] // each would be an entry in the audit log
  page.on('response', (r) => r.status() === 403 && refused.push(r.url()))
  await page.goto('/')
  await expect(page.getByRole('table', { name: 'Busiest topics' })).toBeVisible()
  await page.goto('/topics')
  await expect(page.locator('[data-row]')).toHaveText(['orders'])
  await page.getByRole('link', { name: 'orders' }).click()
  await expect(messages(page).first()).toBeVisible()
  await expect(button(page, /^Produce$|Edit and produce/)).toHaveCount(0)
  expect(refused).toEqual([])
  await page.goto('/topics/payments')
  await expect(page.getByRole('main')).toContainText('gregor user allow ann')
})

test('a topic can be configured, extended, trimmed and deleted', async ({ page }) => {
  gregor(['topic', 'create', 'scratch', '-p', '1'])
  gregor(['produce', 'scratch', 'old'])
  const choose = async (item: string) => {
    await button(page, 'More actions').click()
    await page.getByRole('menuitem', { name: item }).click()
  }
  await page.goto('/topics/scratch/config')
  await button(page, /^Edit retention.ms/).click()
  await page.keyboard.insertText('3 days')
  await page.keyboard.press('Enter')
  await expect(page.getByText('kept for 3 days')).toBeVisible()
  expect(gregor(['config', 'get', '--topic', 'scratch', 'retention.ms'])).toContain('259200000')
  await choose('Add partitions')
  await button(page, 'Add partitions').click()
  await expect(page.getByText('1 record in 2 partitions')).toBeVisible()
  await choose('Delete old records')
  await page.getByLabel('Delete records older than').fill('0s')
  await button(page, 'Delete the records').click()
  await expect(page.getByText('0 records in 2 partitions')).toBeVisible()
  await choose('Delete the topic')
  await button(page, 'Delete the topic').click()
  await expect(page).toHaveURL('/topics')
  expect(gregor(['topic', 'list'])).not.toContain('scratch')
})

test('several topics are changed and deleted at once', async ({ page }) => {
  gregor(['topic', 'create', 'many-a', 'many-b', 'many-c'])
  await page.goto('/topics?q=many')
  const select = async () => {
    for (const name of ['many-a', 'many-c']) await page.getByLabel(`Select ${name}`).check()
  }
  await select()
  await button(page, 'Change a setting').click()
  await page.keyboard.insertText('3 days')
  await expect(button(page, 'Change 2 topics')).toBeEnabled()
  await expectAccessible(page)
  await page.keyboard.press('Enter')
  await expect(page.getByText('Changed 2 topics.')).toBeVisible()
  await expect(page.getByRole('row', { name: '3 days' }).getByRole('link')).toHaveText(['many-a', 'many-c'])
  await select()
  await button(page, 'Delete…').click()
  await button(page, 'Delete 2 topics').click()
  await expect(page.locator('[data-row]')).toHaveText(['many-b'])
  expect(gregor(['topic', 'list']).match(/many-./g)).toEqual(['many-b'])
})

test('offsets move once the members have left', async ({ page }) => {
  const programs = new Processes()
  try {
    const member = programs.start(['consume', 'orders', '-g', 'waiter'])
    await until('the group', () => /waiter.*stable/i.test(gregor(['group', 'list'])))
    await page.goto('/consumers/waiter?do=offsets')
    await page.getByRole('radio', { name: 'Beginning' }).check()
    await button(page, 'Reset once the group is empty').click()
    await expect(button(page, 'Waiting for the members')).toBeVisible()
    member.kill('SIGINT')
    await expect(page.getByText('The offsets have moved.')).toBeVisible({ timeout: 60_000 }) // a session lasts 45 s
    expect(gregor(['consume', 'orders', '-g', 'waiter', '-e']).trim().split('\n')).toHaveLength(300)
  } finally {
    await programs.stop()
  }
})

test('a new user gets a password, a rule and a role', async ({ page, playwright, baseURL }) => {
  await page.goto('/access?do=user')
  await page.getByRole('textbox', { name: 'Name' }).fill('ben')
  await button(page, 'Create user').click()
  const secret = await page.locator('[data-password]').textContent()
  const ben = await playwright.request.newContext({ baseURL, ignoreHTTPSErrors: true })
  await expect(await ben.post('/v1/session', { data: { user: 'ben', password: secret } })).toBeOK()
  const sees = async (topic: string) => (await ben.get(`/v1/topics/${topic}`)).ok()
  await button(page, 'Done').click()
  await button(page, /^Allow$/).click()
  await page.getByLabel('Produce to topics').fill('clicks')
  await page.keyboard.press('Enter')
  await expect.poll(() => sees('clicks')).toBe(true)
  await button(page, 'Revoke write=clicks').click()
  await button(page, 'Revoke the ACL').click()
  await expect(button(page, 'Revoke write=clicks')).toBeHidden()
  expect(await sees('orders')).toBe(false)
  await page.getByRole('checkbox', { name: 'reader' }).click()
  await button(page, 'Add the role').click()
  await expect.poll(() => sees('orders')).toBe(true)
})

test('revoking an allow keeps the deny, and a deleted user comes with the command that restores it', async ({
  page,
}) => {
  gregor(['role', 'add', 'reader', 'cleo'])
  for (const verb of ['allow', 'deny']) gregor(['user', verb, 'cleo', '--consume', 'orders'])
  const why = () => gregor(['user', 'why', 'cleo', 'read', 'orders'])
  await page.goto('/access/cleo')
  for (const [sentence, verdict] of [
    ['May read the topic orders', 'denied'],
    ['May not read the topic orders', 'allowed'],
  ] as const) {
    const row = page.getByRole('row').filter({ hasText: sentence })
    await row.getByRole('button').click()
    await button(page, 'Revoke the ACL').click()
    await expect(row).toBeHidden()
    expect(why()).toContain(verdict)
  }
  await page.goto('/access/cleo?do=delete')
  await button(page, 'Delete the user').click()
  await expect(page.getByText('gregor role add reader cleo')).toBeVisible()
  expect(why()).toContain('denied')
})

test('a user who replaces their own password can still read it', async ({ page, request: outside }) => {
  await page.request.post('/v1/users', { data: { name: 'dora', password } })
  gregor(['role', 'add', 'admin', 'dora'])
  await logIn(page, 'dora')
  await page.goto('/access/dora?do=password')
  // The answer and its cookie arrive only after the node has refused a poll.
  await page.route(/\/v1\/users$/, async (route) => {
    const headers = await route.request().allHeaders()
    const response = await outside.fetch(route.request(), { headers })
    await page.waitForResponse((r) => r.status() === 401)
    await route.fulfill({ response })
  })
  await button(page, 'Replace the password').click()
  const secret = page.locator('[data-password]')
  await expect(secret).toBeVisible()
  for (let polls = 0; polls < 2; polls++) await page.waitForResponse((r) => r.url().endsWith('/users/dora') && r.ok())
  await expect(secret).toBeVisible()
  gregor(['user', 'delete', 'dora'])
})

test('a connector can be created, paused and deleted', async ({ page }) => {
  await page.goto('/create/connector')
  await page.getByRole('link', { name: 'Generated data' }).click()
  await page.getByRole('textbox', { name: 'Name', exact: true }).fill('ratings')
  await button(page, 'Create connector').click()
  await expect(page.getByRole('alert')).toContainText('kafka.topic')
  await page.getByLabel('kafka.topic').fill('ratings')
  await page.getByLabel('quickstart').selectOption('ratings')
  await button(page, 'Create connector').click()
  await button(page, 'Pause').click()
  await expect(button(page, 'Resume')).toBeVisible()
  await button(page, 'More actions').click()
  await page.getByRole('menuitem', { name: 'Delete the connector' }).click()
  await button(page, 'Delete the connector').click()
  await expect(page).toHaveURL('/connectors')
  expect(gregor(['connector', 'list'])).not.toContain('ratings')
})

test('the theme and the time zone are remembered', async ({ page }) => {
  await page.goto('/topics/orders/0/0')
  const hour = async () => Number(/, (\d\d):/.exec(await page.locator('dd').first().innerText())![1])
  const utc = await hour()
  await page.keyboard.press('u')
  await page.locator('.cluster').click()
  await page.getByRole('menuitemcheckbox', { name: 'Dark' }).click()
  await page.reload()
  expect([1, 2]).toContain(((await hour()) - utc + 24) % 24) // Berlin
  await expect(page.locator('html')).toHaveCSS('background-color', 'rgb(15, 15, 14)')
})

test('a schema can be registered, changed and deleted', async ({ page }) => {
  const proto = (fields: string) => `syntax = "proto3";\nmessage Parcel {\n${fields}\n}`
  await page.goto('/schemas?do=new')
  await page.getByRole('textbox', { name: 'Subject' }).fill('shop/parcel')
  await page.getByRole('radio', { name: 'Protobuf' }).check()
  await page.getByRole('textbox', { name: 'Schema', exact: true }).fill(proto('int64 id = 1;'))
  await button(page, 'Register').click()
  await button(page, 'New version').click()
  await page.getByRole('textbox', { name: 'Schema', exact: true }).fill(proto('int64 id = 1; string city = 2;'))
  await button(page, 'Register').click()
  await expect(page.locator('.diff .add')).toHaveText(/string city = 2/)
  await button(page, 'More actions').click()
  await page.getByRole('menuitem', { name: 'compatibility level' }).click()
  await page.getByRole('combobox', { name: 'Level' }).selectOption('FULL')
  await button(page, 'Change the level').click()
  await expect(page.getByText('(full)')).toBeVisible()
  await button(page, 'More actions').click()
  await page.getByRole('menuitem', { name: 'Delete the schema' }).click()
  await button(page, 'Delete 2 versions').click()
  await expect(page).toHaveURL('/schemas')
  expect(gregor(['schema', 'list'])).not.toContain('parcel')
})

test('a role can be created, given a rule, and deleted', async ({ page }) => {
  await page.goto('/access?do=role')
  await page.getByRole('textbox', { name: 'Name' }).fill('couriers')
  await button(page, 'Create role').click()
  await button(page, 'Allow couriers').click()
  await page.getByLabel('Consume from topics').fill('shipments')
  await page.keyboard.press('Enter')
  await button(page, 'ACLs couriers').click()
  expect(gregor(['role', 'show', 'couriers'])).toContain('shipments')
  await button(page, 'Revoke read=shipments').click()
  await button(page, 'Revoke the ACL').click()
  await expect(button(page, 'Revoke read=shipments')).toBeHidden()
  await button(page, 'Done').click()
  await button(page, 'Delete couriers').click()
  await button(page, 'Delete the role').click()
  await expect(button(page, 'Delete couriers')).toBeHidden()
})

test('a resource name from a denied request cannot smuggle other rights into a grant', async ({ page }) => {
  const group = 'x alter=cluster'
  const ann = { Authorization: `Basic ${btoa(`ann:${password}`)}` }
  expect((await page.request.get(`/v1/groups/${encodeURIComponent(group)}`, { headers: ann })).status()).toBe(403)
  await page.goto('/access/ann')
  await button(page, `Allow… see the group ${group}`).click()
  await expect(page.getByRole('dialog')).toContainText(`ann may see the group ${group}.`)
})
