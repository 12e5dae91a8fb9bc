// The list of completions below the editor's cursor. The focus stays in the editor.

import { type RefObject, useEffect, useLayoutEffect, useRef } from 'react'
import { useLive } from '../api/client'
import { tablesPath, useColumns, useNext, useTables, useWords } from '../api/sql-names'
import type { List, TableName } from '../api/types'
import { type Place, type Suggestion, sourcesOf, startOf, suggestionsAt, withoutOpenQuote } from '../lib/completion'
import * as f from '../lib/format'
import { useSettled } from '../lib/hooks'

/** useSources returns the topics of a statement. It waits for a pause in the typing of their names. */
export function useSources(text: string) {
  const named = JSON.stringify(sourcesOf(text, useWords()?.keywords ?? []))
  const sources: ReturnType<typeof sourcesOf> = JSON.parse(useSettled(named))
  const tables = useTables(sources.map((s) => s.topic))
  return { sources, tables }
}

export function useSuggestions(text: string, place?: Place) {
  const words = useWords()
  const { sources, tables } = useSources(withoutOpenQuote(text, place))
  const columns = useColumns(tables)
  const to = useSettled(!!place?.isTopic && tablesPath(startOf(place)), 80)
  const topics = useLive<List<TableName>>(to, { every: false, keep: true }).data?.items ?? []
  const next = useNext(place?.parents.length === 0 ? text.slice(0, place.start) : undefined)
  if (!place) return []
  return suggestionsAt(place, { words, next, topics, sources: sources.map((s, i) => ({ ...s, columns: columns[i] })) })
}

/** rectangleAt finds a character of an element's text on the screen. */
function rectangleAt(element: Element, offset: number) {
  const walker = document.createTreeWalker(element, NodeFilter.SHOW_TEXT)
  let rest = offset
  for (let node = walker.nextNode(); node; node = walker.nextNode()) {
    const { length } = node as Text
    if (rest < length) {
      const range = new Range()
      range.setStart(node, rest)
      range.setEnd(node, rest + 1)
      return range.getBoundingClientRect()
    }
    rest -= length
  }
  return element.getBoundingClientRect()
}

interface Props {
  id: string
  all: Suggestion[]
  chosen: number
  /** The copy of the editor's text, and the start of the word in it. */
  mirror: RefObject<HTMLElement | null>
  at: number
  accept: (suggestion: Suggestion) => void
}

export function Suggestions({ id, all, chosen, mirror, at, accept }: Props) {
  const list = useRef<HTMLDivElement>(null)
  useLayoutEffect(() => {
    const element = list.current!
    const frame = element.offsetParent!.getBoundingClientRect()
    const word = rectangleAt(mirror.current!, at)
    const inset = 13 // of an option's text
    element.style.left = `${Math.max(0, Math.min(word.left - frame.left - inset, frame.width - element.offsetWidth))}px`
    element.style.top = `${Math.min(word.bottom, frame.bottom) - frame.top + 4}px`
  })
  useEffect(() => void list.current?.children[chosen]?.scrollIntoView({ block: 'nearest' }), [chosen])
  return (
    <div className="suggestions" ref={list} id={id} role="listbox" aria-label="Suggestions">
      {all.map((suggestion, i) => (
        <div
          key={suggestion.text}
          id={`${id}-${i}`}
          role="option"
          tabIndex={-1}
          aria-selected={i === chosen}
          onMouseDown={(e) => {
            e.preventDefault() // the editor keeps the focus
            accept(suggestion)
          }}
        >
          <code className="cut">{f.visible(suggestion.text)}</code>{' '}
          <small className="cut">{f.visible(suggestion.detail)}</small>
        </div>
      ))}
    </div>
  )
}
