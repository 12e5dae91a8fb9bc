// What the parts of the message browser share: the search and the chosen columns.

import { setParams, useParam } from '../lib/router'
import { topicColumns, useStore } from '../lib/store'

/** Search selects records of a topic. The message list, downloads and replays all use the same Search. */
export type Search = Record<'q' | 'partition' | 'from' | 'until' | 'key' | 'key_of', string>

/** anew has the URL parameters that a changed search drops: the chosen message, and the one that the list starts near. */
export const anew = { at: '', near: '' }

export const columnsOf = (topic: string) => topicColumns.get().find(([t]) => t === topic)?.[1] ?? ''

/** useColumns returns the fields that are shown as columns. The browser remembers the last choice for each topic. */
export function useColumns(topic: string) {
  const remembered = useStore(topicColumns)
  const text = useParam('columns') || columnsOf(topic)
  const columns = text ? text.split(',') : []
  const toggle = (column: string) => {
    const next = (columns.includes(column) ? columns.filter((c) => c !== column) : [...columns, column]).join(',')
    topicColumns.set([[topic, next] as [string, string], ...remembered.filter(([t]) => t !== topic)].slice(0, 100))
    setParams({ columns: next })
  }
  return { columns, toggle }
}

export type Columns = ReturnType<typeof useColumns>
