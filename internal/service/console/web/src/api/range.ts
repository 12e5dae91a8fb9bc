// Times and offsets that the user types. The node parses them, with the code of the commands.

import { useState } from 'react'
import { useSettled } from '../lib/hooks'
import { withParams } from '../lib/router'
import { localTime, useStore } from '../lib/store'
import { usePreview } from './client'
import type { Range } from './types'

/** timeOf returns the time of a position that the node or a page has written, or undefined for any other position. */
export function timeOf(position = '') {
  const ms = /^@\d{4}-\d\d-\d\dT[\d:.]+Z$/.test(position) ? Date.parse(position.slice(1)) : Number.NaN
  return Number.isNaN(ms) ? undefined : ms
}

/** useRange returns the positions for two texts, or the error. It returns neither until the node has answered. */
export function useRange(from: string, until = '') {
  const zone = useStore(localTime) ? Intl.DateTimeFormat().resolvedOptions().timeZone : ''
  const current = withParams('/v1/range', { from, until, zone })
  const settled = useSettled(current)
  const answer = usePreview<Range>('GET', settled, undefined)
  // A time such as -1h must keep the meaning that the dialog has shown, also if the browser asks again.
  const [first, setFirst] = useState<{ of: string; range: Range }>()
  const fresh = settled === current && !answer.isPlaceholderData
  if (fresh && answer.data && first?.of !== current) setFirst({ of: current, range: answer.data })
  const range = first?.of === current ? first.range : undefined
  return { range, error: fresh && !range ? answer.error : null }
}

/** useTime is like useRange, for one text that has to be a time. */
export function useTime(text: string) {
  const { range, error } = useRange(text.trim() && `@${text.trim()}`)
  return { position: range?.from || undefined, error }
}
