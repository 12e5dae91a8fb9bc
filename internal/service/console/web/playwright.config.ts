import { execSync } from 'node:child_process'
import { defineConfig } from '@playwright/test'

const chromium =
  process.env.CHROMIUM ?? execSync('command -v chromium || command -v chromium-browser || command -v google-chrome')

export default defineConfig({
  testDir: 'tests',
  globalSetup: './tests/shop.ts',
  workers: 1,
  timeout: 180_000,
  // On a busy machine, a node refreshes its view of the cluster only every 20 seconds, and a change can take two views.
  expect: { timeout: 60_000 },
  reporter: 'list',
  use: {
    viewport: { width: 1440, height: 900 },
    timezoneId: 'Europe/Berlin',
    actionTimeout: 60_000,
    ignoreHTTPSErrors: true, // a secure cluster has its own certificate authority
    permissions: ['clipboard-read', 'clipboard-write'],
    screenshot: 'only-on-failure',
    launchOptions: {
      executablePath: String(chromium).trim(),
      args: ['--disable-gpu', '--disable-background-networking', '--ignore-certificate-errors'],
    },
  },
  projects: [
    { name: 'light', use: { colorScheme: 'light' } },
    { name: 'dark', use: { colorScheme: 'dark' }, testMatch: /jobs|pages|sql/ },
  ],
})
