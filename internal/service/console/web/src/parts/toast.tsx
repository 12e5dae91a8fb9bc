import { sentence } from '../lib/format'
import { store, useStore } from '../lib/store'

const current = store<{ text: string; failed: boolean } | undefined>(undefined)
let timer: ReturnType<typeof setTimeout>

/** toast reports the result of an action for a few seconds. */
export function toast(text: string, failed = false) {
  current.set({ text, failed })
  clearTimeout(timer)
  timer = setTimeout(() => current.set(undefined), failed ? 10_000 : 4000)
}

export const toastError = (error: Error) => toast(sentence(error.message), true)

export function Toasts() {
  const shown = useStore(current)
  return (
    <div className="toasts" role="status">
      {shown && (
        <div>
          <span className={shown.failed ? 'state bad' : 'state'}>{shown.text}</span>
        </div>
      )}
    </div>
  )
}
