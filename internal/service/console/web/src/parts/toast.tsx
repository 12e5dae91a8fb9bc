import { sentence } from '../lib/format'
import { store, useStore } from '../lib/store'

const current = store<{ text: string; failed: boolean; undo?: string } | undefined>(undefined)
let timer: ReturnType<typeof setTimeout>

/** toast reports the result of an action for a few seconds. */
export function toast(text: string, failed = false) {
  current.set({ text, failed })
  clearTimeout(timer)
  timer = setTimeout(() => current.set(undefined), failed ? 10_000 : 4000)
}

/** toastChange reports a change. If the change can be undone, the command stays long enough to be copied. */
export function toastChange(text: string, undo?: string) {
  if (!undo) return toast(text)
  current.set({ text, failed: false, undo })
  clearTimeout(timer)
  timer = setTimeout(() => current.set(undefined), 60_000)
}

export const toastError = (error: Error) => toast(sentence(error.message), true)

export function Toasts() {
  const shown = useStore(current)
  return (
    <div className="toasts" role="status">
      {shown && (
        <div>
          <span className={shown.failed ? 'state bad' : 'state'}>{shown.text}</span>
          {shown.undo && (
            <p className="undo">
              <span className="muted">To undo:</span>
              <code>{shown.undo}</code>
              <button type="button" className="button plain small" onClick={() => current.set(undefined)}>
                Dismiss
              </button>
            </p>
          )}
        </div>
      )}
    </div>
  )
}
