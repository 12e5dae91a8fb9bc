// What the dialog for schemas says about the versions that it adds.

import type { Page } from '@playwright/test'
import { address, firstPort, Processes } from './cluster'
import { button, expect, expectAccessible, test } from './fixtures'

const port = firstPort + 10
const url = `http://${address(port + 1)}`
const versionsOf = (subject: string) => `${url}/registry/subjects/${subject}/versions`

const schema = (...names: string[]) =>
  JSON.stringify({ type: 'record', name: 'R', fields: names.map((name) => ({ name, type: 'int', default: 0 })) })

const register = async (page: Page, subject: string, text: string) =>
  expect(await page.request.post(versionsOf(subject), { data: { schema: text } })).toBeOK()

const editor = (page: Page) => page.getByRole('textbox', { name: 'Schema', exact: true })

let processes: Processes
test.beforeAll(async () => {
  processes = new Processes()
  await processes.node(port)
})
test.afterAll(() => processes.stop())

test('an older schema is not registered again', async ({ page }) => {
  await register(page, 'old', schema('a'))
  await register(page, 'old', schema('a', 'b'))
  await page.goto(`${url}/schemas/old?do=new`)
  await editor(page).fill(schema('a'))
  await expect(page.getByRole('dialog')).toContainText('This schema is version 1 already')
  await expect(button(page, 'Register')).toBeDisabled()

  await editor(page).fill(schema('a', 'c'))
  await expect(button(page, 'Register')).toBeEnabled()
  await register(page, 'old', schema('a', 'c')) // a producer comes first
  await button(page, 'Register').click()
  await expect(page.getByText('This schema is version 3 already, so no version was added.')).toBeVisible()
})

test('"New schema" says that its subject exists', async ({ page }, info) => {
  await register(page, 'taken', schema('a'))
  await page.goto(`${url}/schemas?do=new`)
  await page.getByRole('textbox', { name: 'Subject' }).fill('taken')
  await editor(page).fill(schema('a', 'b'))
  await expect(page.getByRole('dialog')).toContainText('The subject taken exists')
  await expectAccessible(page)
  await page.screenshot({ path: info.outputPath('exists.png') })
  await button(page, 'Add a version').click()
  await expect(page.getByText('Registered with id')).toBeVisible()
  expect(await (await page.request.get(versionsOf('taken'))).json()).toEqual([1, 2])
})
