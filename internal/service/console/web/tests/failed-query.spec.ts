// The page of a query that has failed.

import { address, firstPort, gregor, Processes } from './cluster'
import { button, expect, expectAccessible, test } from './fixtures'

const port = firstPort + 10
const url = `http://${address(port + 1)}`
const client = (args: string[], input?: string) => gregor([...args, '-b', address(port)], input)
const api = ['--connect', `${url}/connect`]

let processes: Processes
test.beforeAll(async () => {
  processes = new Processes()
  await processes.node(port)
})
test.afterAll(() => processes.stop())

/** start starts a query that copies a new topic, and waits for its first result. */
async function start(name: string, settings = '') {
  client(['topic', 'create', `${name}_in`, '-p', '1'])
  client(['produce', `${name}_in`], '{"cents":1}')
  client(['sql', `${settings}CREATE TABLE ${name} AS SELECT cents FROM ${name}_in`, ...api])
  await expect.poll(() => results(name)).toEqual([1])
}

const results = (name: string) => client(['consume', name, '--from-beginning', '-e']).match(/\d+/g)?.map(Number)

test('a bad record is linked, and can be skipped', async ({ page }, info) => {
  await start('paid', "SET 'errors.tolerance' = 'none'; ")
  client(['produce', 'paid_in'], '{"cents":"twelve"}\n{"cents":3}')
  await page.goto(`${url}/queries/paid`)
  const trouble = page.locator('.trouble')
  await expect(trouble.locator('.cause .strong')).toHaveText(
    /failed: the column cents has the type DECIMAL, but [^;]*$/,
  )
  await expect(button(trouble, 'Restart')).toBeHidden()
  await expectAccessible(page)
  await page.screenshot({ path: info.outputPath('failed.png') })
  await trouble.getByRole('link', { name: 'offset 1 of paid_in/0' }).click()
  await expect(page.getByRole('main')).toContainText('twelve')
  await page.goBack()

  await button(trouble, 'Skip such records…').click()
  await expect(page.getByRole('dialog')).toContainText("SET 'errors.tolerance' = 'all'")
  await button(page.getByRole('dialog'), 'Skip such records').click()
  await expect(page.getByRole('dialog')).toBeHidden()
  await expect(trouble).toBeHidden()
  await expect.poll(() => results('paid')).toEqual([1, 3])
})

for (const [name, remedy] of [
  ['continued', 'Continue without these records'],
  ['cleared', 'Reset the query'],
]) {
  test(`after records were deleted unread, "${remedy}" works`, async ({ page }) => {
    await start(name)
    client(['connector', 'pause', name, ...api])
    await expect.poll(() => client(['connector', 'status', name, ...api])).toMatch(/0 +paused/)
    client(['produce', `${name}_in`], '{"cents":2}\n{"cents":3}')
    client(['topic', 'trim', `${name}_in`, '--before', '2', '--yes'])
    client(['connector', 'resume', name, ...api])
    await page.goto(`${url}/queries/${name}`)
    await button(page, `${remedy}…`).click()
    await button(page.getByRole('dialog'), remedy).click()
    await expect(page.getByRole('dialog')).toBeHidden()
    if (name === 'cleared') await button(page, 'Resume').click() // a reset stops a stream
    await expect.poll(() => results(name)).toEqual([1, 3])
  })
}
