import { useSyncExternalStore } from 'react'
import type { Header } from '../api/types'

/** A Store holds one value outside React, for the few things that many components share. */
export interface Store<T> {
  get(): T
  set(value: T): void
  subscribe(listener: () => void): () => void
}

export function store<T>(value: T): Store<T> {
  const listeners = new Set<() => void>()
  return {
    get: () => value,
    set(next) {
      value = next
      for (const listener of [...listeners]) listener()
    },
    subscribe(listener) {
      listeners.add(listener)
      return () => listeners.delete(listener)
    },
  }
}

export const useStore = <T>(s: Store<T>): T => useSyncExternalStore(s.subscribe, s.get)

/** saved returns a store that is kept in localStorage. If that is blocked, the value lasts until the next reload. */
function saved<T>(name: string, initial: T): Store<T> {
  const s = store(initial)
  try {
    const text = localStorage.getItem(`gregor.${name}`)
    if (text !== null) s.set(JSON.parse(text))
    s.subscribe(() => localStorage.setItem(`gregor.${name}`, JSON.stringify(s.get())))
  } catch {}
  return s
}

export const theme = saved<'system' | 'light' | 'dark'>('theme', 'system')
export const localTime = saved('local-time', false)
export const singleKeys = saved('single-keys', true)
export const language = saved('language', 'Go')
/** Whether the SQL page shows the chart of a result that has one. It takes the room of eight rows. */
export const showsChart = saved('sql-chart', false)
export const favourites = saved<string[]>('favourites', [])
/** The columns that were last chosen for each topic. */
export const topicColumns = saved<[topic: string, columns: string][]>('columns', [])
/** A Template is the content of the form that produces a record. */
export interface Template {
  /** The user who saved it, and who alone gets it: it can have a record's content. Earlier releases did not store one. */
  user?: string
  topic: string
  name: string
  key: string
  keyFormat: string
  format: string
  text: string
  headers: Header[]
}
export const templates = saved<Template[]>('templates', [])
/** The addresses of the most recently opened pages, newest first. */
export const recent = saved<string[]>('recent', [])
