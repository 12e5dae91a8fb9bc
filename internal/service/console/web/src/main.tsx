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

void preload(address.get()) // load the page while the session is still loading
createRoot(document.getElementById('app')!).render(
  <QueryClientProvider client={queries}>
    <App />
  </QueryClientProvider>,
)
