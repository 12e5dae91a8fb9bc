// The history of one key, in a topic with a key index.

import { address, firstPort, gregor, Processes } from './cluster'
import { button, detail, expect, expectAccessible, messages, test } from './fixtures'

const port = firstPort + 14
const url = `http://${address(port + 1)}`
const client = (args: string[], input?: string) => gregor([...args, '-b', address(port)], input)

let processes: Processes
test.beforeEach(async () => {
  processes = new Processes()
  await processes.node(port)
})
test.afterEach(() => processes.stop())

test("a user reads a key's history, and produces from it", async ({ page }, info) => {
  const key = '<b>ann</b> & co'
  client(['topic', 'create', 'accounts', '-p', '3', '-c', 'key.index.enable=true', '-c', 'retention.ms=-1'])
  client(['produce', 'accounts', '-k', key, '{"opened":true}', '{"paid":5}', '{"paid":7}', '--expect', 'none'])
  client(['produce', 'accounts', '--json'], '{"key_base64":"AP8=","value":"binary"}'.repeat(2))
  await expect
    .poll(async () => (await page.request.get(`${url}/v1/topics/accounts`)).text())
    .toContain('"key_index":true')
  await page.goto(`${url}/topics/accounts`)
  await expect(messages(page)).toHaveCount(5)
  await detail(page).getByRole('link', { name: 'Key history' }).click()
  await expect(messages(page)).toHaveText([/binary/, /binary/])

  await page.getByRole('textbox', { name: 'History of a key' }).fill(key)
  await page.keyboard.press('Enter')
  await expect(messages(page)).toHaveCount(3)
  await expect(detail(page)).toContainText(key)
  await expectAccessible(page)
  await page.screenshot({ path: info.outputPath('history.png') })

  // The copy would be refused with the original's condition.
  await button(page, 'Edit and produce').click()
  await button(page.getByRole('dialog'), /^Produce/).click()
  await expect(messages(page)).toHaveCount(4)
  await button(page, 'Show all keys').click()
  await expect(messages(page)).toHaveCount(6)
})
