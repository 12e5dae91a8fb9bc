import { useLayoutEffect, useRef } from 'react'
import { singleKeys } from './store'

/** Keys maps a key such as "e" or "Escape", or a sequence such as "g t", to its action. */
export type Keys = Record<string, (() => void) | false | undefined>

export const modifier = /Mac|iPhone|iPad/.test(navigator.platform) ? '⌘' : 'Ctrl '

const pages = new Set<{ current: Keys }>()
const fallbacks = new Set<{ current: Keys }>()
let lastG = Number.NEGATIVE_INFINITY

const busy = (target: EventTarget | null) =>
  target instanceof Element && target.closest('input:not([type=checkbox]), textarea, select, [role=menu]') !== null

addEventListener('keydown', (e) => {
  if (e.metaKey || e.ctrlKey || e.altKey || e.defaultPrevented) return
  if (busy(e.target) || document.querySelector('dialog[open]')) return
  const letter = e.key.length === 1
  if (letter && !singleKeys.get()) return
  const key = (e.timeStamp - lastG < 1500 ? 'g ' : '') + (letter ? e.key.toLowerCase() : e.key)
  lastG = key === 'g' ? e.timeStamp : Number.NEGATIVE_INFINITY
  const action = [...pages, ...fallbacks].map((keys) => keys.current[key]).find(Boolean)
  if (!action) return
  e.preventDefault()
  action()
})

/**
 * useKeys binds keyboard shortcuts while the component is mounted. They are disabled while a form field has focus or a
 * dialog is open. A fallback shortcut applies only if no other component binds the same key.
 */
export function useKeys(keys: Keys, fallback = false) {
  const latest = useRef(keys)
  useLayoutEffect(() => {
    latest.current = keys
  })
  useLayoutEffect(() => {
    const layer = fallback ? fallbacks : pages
    layer.add(latest)
    return () => void layer.delete(latest)
  }, [fallback])
}
