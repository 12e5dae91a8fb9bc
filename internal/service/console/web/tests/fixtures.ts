import AxeBuilder from '@axe-core/playwright'
import { test as base, expect, type Locator, type Page } from '@playwright/test'
import { password, url } from './shop'

export { expect }

/** A User acts on the page, and counts the steps: a key press, a click or entering text is one step. */
class User {
  steps = 0
  constructor(private readonly page: Page) {}

  async press(key: string) {
    this.steps++
    await this.page.keyboard.press(key)
  }

  async type(text: string) {
    this.steps++
    await this.page.keyboard.insertText(text)
  }

  async click(target: Locator) {
    this.steps++
    await target.click()
  }

  /** find opens the first result of the command menu, in three steps. */
  async find(text: string) {
    await this.press('Control+k')
    await expect(this.page.getByRole('combobox', { name: 'Go to or do' })).toBeFocused()
    await this.type(text)
    await this.press('Enter')
  }
}

export async function logIn(page: Page, user: string) {
  await expect(await page.request.post(`${url}/v1/session`, { data: { user, password } })).toBeOK()
}

/** In every test, mara is logged in. A script error or a violation of the content security policy fails the test. */
export const test = base.extend<{ user: User }>({
  baseURL: url,
  page: async ({ page }, use) => {
    const errors: string[] = []
    page.on('pageerror', (error) => errors.push(error.message))
    page.on('console', (m) => m.type() === 'error' && !m.text().startsWith('Failed to load') && errors.push(m.text()))
    await logIn(page, 'mara')
    await use(page)
    expect(errors).toEqual([])
  },
  user: async ({ page }, use) => {
    await page.goto('/')
    await expect(page.getByRole('heading', { level: 1 })).toBeVisible()
    await use(new User(page))
    if (!(await page.getByRole('menu').isVisible())) await expectAccessible(page) // check the final page
  },
})

/** expectAccessible checks the page with all of axe-core's rules for WCAG 2.2 AA, and its best practices. */
export async function expectAccessible(page: Page, part = 'html') {
  const tags = ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa', 'wcag22aa', 'best-practice']
  const { violations } = await new AxeBuilder({ page }).setLegacyMode().include(part).withTags(tags).analyze()
  const found = violations.flatMap((v) =>
    v.nodes.slice(0, 3).map((n) => `${v.id}: ${n.html.slice(0, 150)} ${n.failureSummary}`),
  )
  expect.soft(found, page.url()).toEqual([])
}

export const messages = (page: Page) => page.locator('.records tr[aria-rowindex]')
export const detail = (page: Page) => page.getByRole('complementary', { name: 'Message' })
export const button = (page: Page | Locator, name: string | RegExp) => page.getByRole('button', { name })
