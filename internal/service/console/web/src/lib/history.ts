// The statements that the user has run, and those that are still being written. They can contain what the user searched for, and a
// browser can be shared. So it keeps those of only one user, and erases them when that user logs out or another one logs in.
// Callers take the secrets out first.

import { base } from './router'
import { store } from './store'

export interface Entry {
  sql: string
  time: number
}

/** There is one Draft for each query that is being edited, and one without a query. */
export interface Draft extends Entry {
  query: string
  /** What the editor was opened for: the query's statement at that time, or else a topic. */
  origin: string
}

const maxEntries = 100
const maxCharacters = 500_000

/** One host can serve several consoles, each under its own path. */
const historyKey = `gregor.sql-history${base}`
const draftsKey = `gregor.sql-drafts${base}`

/** changes counts the changes of the history, also those in other tabs. */
export const changes = store(0)
const announce = () => changes.set(changes.get() + 1)
addEventListener('storage', (e) => e.key === historyKey && announce())

function stored<T>(key: string): { user: string; entries: T[] } | undefined {
  try {
    const value = JSON.parse(localStorage.getItem(key) ?? '')
    return Array.isArray(value.entries) ? value : undefined
  } catch {
    return undefined
  }
}

function entriesOf<T>(key: string, user: string) {
  const value = stored<T>(key)
  return value?.user === user ? value.entries : []
}

/** save keeps as many of the first entries as fit. */
function save(key: string, user: string, entries: Entry[]) {
  let characters = 0
  const fits = (entry: Entry) => {
    characters += entry.sql.length
    return characters <= maxCharacters
  }
  const kept = entries.filter(({ sql }) => sql.trim() && sql.length <= maxCharacters).slice(0, maxEntries)
  try {
    localStorage.setItem(key, JSON.stringify({ user, entries: kept.filter(fits) }))
  } catch {} // the storage is blocked or full
}

/** historyOf returns the newest statement first. */
export const historyOf = (user: string) => entriesOf<Entry>(historyKey, user)

export function remember(user: string, sql: string) {
  save(historyKey, user, [{ sql, time: Date.now() }, ...historyOf(user).filter((entry) => entry.sql !== sql)])
  announce()
}

export const draftOf = (user: string, query: string) => entriesOf<Draft>(draftsKey, user).find((d) => d.query === query)

/** keepDraft replaces the draft of a query. An empty text removes it. */
export function keepDraft(user: string, draft: Omit<Draft, 'time'>) {
  const others = entriesOf<Draft>(draftsKey, user).filter((d) => d.query !== draft.query)
  save(draftsKey, user, [{ ...draft, time: Date.now() }, ...others])
}

function erase(isErased: (user: string) => boolean) {
  for (const key of [historyKey, draftsKey]) {
    const value = stored(key)
    if (value && isErased(value.user)) localStorage.removeItem(key)
  }
  announce()
}

/** eraseHistory erases the drafts too. */
export const eraseHistory = () => erase(() => true)

/** eraseHistoryOfOthers covers a session that has ended without a logout. */
export const eraseHistoryOfOthers = (user: string) => erase((owner) => owner !== user)
