// Checks the dialogs that create users and ACLs. They stop at the preview, so the cluster stays as it is.

import { button, expect, test } from './fixtures'

test("a grant's preview names all that it allows, as ACLs", async ({ page }) => {
  await page.goto('/access/mara?do=grant')
  const dialog = page.getByRole('dialog')
  await dialog.getByLabel('Produce to topics').fill('clicks')
  await expect.soft(dialog).toContainText('mara may write to the topic clicks and create the topic clicks.')
  await expect.soft(page.locator('body')).not.toContainText(/rules?\b/i)
  await page.goto('/access')
  await expect(page.getByRole('row', { name: 'mara' }).first()).toBeVisible()
  await expect(page.locator('body')).not.toContainText(/rules?\b/i)
})

test('a new user needs a suitable name', async ({ page }) => {
  await page.goto('/access?do=user')
  const dialog = page.getByRole('dialog')
  for (const name of ['..', 'Group:x']) {
    await dialog.getByLabel('Name').fill(name)
    await expect(dialog.getByRole('alert')).toContainText(`Invalid user name "${name}"`)
    await expect(button(dialog, /^Create user/)).toBeDisabled()
  }
})
