// What the tests of replays share: three nodes, and a connection that is cut.

import type { Page } from '@playwright/test'
import { address, firstPort, gregor, type Processes } from './cluster'
import { button, expect } from './fixtures'

const ports = [0, 2, 4].map((n) => firstPort + 10 + n)
export const broker = address(ports[0])
export const site = `http://${address(ports[0] + 1)}`
export const run = (line: string, input?: string) => gregor([...line.split(' '), '-b', broker], input)

export async function startThreeNodes(processes: Processes, ...options: string[]) {
  await processes.node(ports[0], ...options)
  for (const port of ports.slice(1)) await processes.node(port, '--join', broker, ...options)
}

/** records describes a topic's records by their partitions and all their bytes, in order. */
export function records(topic: string) {
  const lines = run(`consume ${topic} -e --json`).split('\n').filter(Boolean)
  const parts = lines.map((line) => JSON.parse(line)).sort((a, b) => a.partition - b.partition || a.offset - b.offset)
  return parts.map(({ offset, timestamp, time, ...rest }) => JSON.stringify(rest))
}

export const expectRecords = (topic: string, count: number) =>
  expect.poll(() => records(topic).length, { message: topic, timeout: 120_000 }).toBe(count)

/**
 * replayWithCut confirms the open dialog, and loses the answer of the first request that sends something. Each request goes
 * to the next node, as behind a load balancer.
 */
export async function replayWithCut(page: Page, count: number) {
  let [requests, isCut] = [0, false]
  await page.route('**/replay', async (route) => {
    const url = route
      .request()
      .url()
      .replace(site, `http://${address(ports[requests++ % ports.length] + 1)}`)
    const response = await route.fetch({ url, headers: { 'content-type': 'application/json' }, timeout: 0 })
    if (isCut || !/"sent":[1-9]/.test(await response.text())) return route.fulfill({ response })
    isCut = true
    await route.abort('connectionreset')
  })
  const dialog = page.getByRole('dialog')
  await button(dialog, `Produce ${count} messages`).click()
  await expect(dialog).toContainText(`At least 0 of ${count} messages were produced`)
  await page.reload()
  await button(dialog, 'Continue').click()
  await expect(dialog.getByRole('status')).toHaveText(`${count} messages were produced.`)
  await page.unroute('**/replay')
}
