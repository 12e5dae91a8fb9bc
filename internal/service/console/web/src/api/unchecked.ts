// What the requests of the current page have not found out. It is collected from the cache of all queries, so a
// section that only uses a query's data cannot hide that query's failure.

import { notifyManager, type Query } from '@tanstack/react-query'
import { useSyncExternalStore } from 'react'
import { queries, statusOf } from './client'
import type { Unchecked } from './types'

type Answer = { not_checked?: Unchecked[]; pages?: Answer[] } | null | undefined

/** uncheckedIn returns what an answer, or the first page of a list, leaves out. */
export function uncheckedIn(data: unknown): Unchecked[] {
  const answer = data as Answer
  const found = (answer?.pages?.[0] ?? answer)?.not_checked
  return Array.isArray(found) ? found : []
}

/** shownErrors holds the errors that a page shows in place. */
export const shownErrors = new WeakSet<Error>()

const isAboutEverything = (query: Query) => /^\/v1\/(cluster|problems|find)/.test(String(query.queryKey[0]))

function linesOf(active: Query[]) {
  const byReason = new Map<string, Set<string>>()
  const add = (what: string, why: string) => byReason.set(why, (byReason.get(why) ?? new Set()).add(what))
  for (const { state } of active) {
    for (const u of uncheckedIn(state.data)) add(u.what, u.why)
    const status = statusOf(state.error) ?? 0
    const isUnanswered = status === 403 || status === 429 || (status >= 500 && status !== 501)
    if (state.error && isUnanswered && !shownErrors.has(state.error)) add('a part of this page', state.error.message)
  }
  return [...byReason].map(([why, parts]) => `${[...parts].join('; ')}: ${why}`)
}

const subscribe = (changed: () => void) => queries.getQueryCache().subscribe(notifyManager.batchCalls(changed))

/** useUnchecked returns a line for each reason. The summary of the whole cluster counts only if `everything` is set. */
export function useUnchecked(everything: boolean): string[] {
  const predicate = (query: Query) => query.queryKey[0] !== 'preview' && (everything || !isAboutEverything(query))
  const read = () => JSON.stringify(linesOf(queries.getQueryCache().findAll({ type: 'active', predicate })))
  return JSON.parse(useSyncExternalStore(subscribe, read))
}
