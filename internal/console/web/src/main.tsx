import './style/console.css'
import { QueryClientProvider } from '@tanstack/react-query'
import { createRoot } from 'react-dom/client'
import { queries } from './api/client'
import { address } from './lib/router'
import { theme } from './lib/store'
import { preload } from './routes'
import { App } from './shell'

function applyTheme() {
  document.documentElement.dataset.theme = theme.get()
}
applyTheme()
theme.subscribe(applyTheme)

void preload(address.get()) // at the same time as the session
createRoot(document.getElementById('app')!).render(
  <QueryClientProvider client={queries}>
    <App />
  </QueryClientProvider>,
)
