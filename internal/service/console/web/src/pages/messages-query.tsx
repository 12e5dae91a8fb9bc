// The input fields of the message search: the query, and the range of the topic to search.

import { Clock, KeyRound, Search as SearchIcon, X } from 'lucide-react'
import { type KeyboardEvent, useEffect, useLayoutEffect, useRef, useState } from 'react'
import { detailsOf, useLive } from '../api/client'
import type { FilterCheck } from '../api/types'
import * as f from '../lib/format'
import { useSettled } from '../lib/hooks'
import { useKeys } from '../lib/keys'
import { go, here, setParams, useParam, withParams } from '../lib/router'
import { closeDialog, Dialog, openDialog } from '../parts/dialog'
import { Input, Labelled } from '../parts/form'
import type { Search } from './messages-state'

/** Coloured shows an expression, and underlines everything from the error position onward. */
function Coloured({ text, errorAt }: { text: string; errorAt?: number }) {
  const characters = [...text]
  const at = errorAt ? Math.min(errorAt, characters.length) - 1 : characters.length
  const parts = characters
    .slice(0, at)
    .join('')
    .split(/("(?:[^"\\]|\\.)*"?|'[^']*'?|\b\d[\d.]*|[=!<>&|]+)/)
  return (
    <>
      {parts.map((part, i) => (
        <span key={i} className={i % 2 ? (/^["']/.test(part) ? 's' : /^\d/.test(part) ? 'n' : 'p') : undefined}>
          {part}
        </span>
      ))}
      <span className="wrong">{characters.slice(at).join('')}</span>
    </>
  )
}

/** completion returns the characters that would complete the partial field name at the end of the text. */
function completion(text: string, fields: string[]) {
  const start = /\bvalue\.[\w.]*$/.exec(text)?.[0]
  return (
    (start && !fields.includes(start) && fields.find((field) => field.startsWith(start))?.slice(start.length)) || ''
  )
}

export function Query({ value, fields, again }: { value: string; fields: string[]; again: () => void }) {
  const [text, setText] = useState(value)
  const [focused, setFocused] = useState(false)
  const input = useRef<HTMLInputElement>(null)
  const copy = useRef<HTMLSpanElement>(null)
  const settled = useSettled(text.trim())
  const check = useLive<FilterCheck>(!!settled && withParams('/v1/filter', { q: settled }), {
    every: false,
    keep: true,
  })
  const error = settled === text.trim() ? check.error : null
  const kind = text.trim() && !error ? check.data?.filter : undefined
  const rest = focused ? completion(text, fields) : ''
  const asked = useParam('do') === 'search'
  const align = () => copy.current?.style.setProperty('text-indent', `-${input.current!.scrollLeft}px`)
  useLayoutEffect(align)
  useEffect(() => setText(value), [value])
  useEffect(() => {
    if (!asked) return
    input.current!.select()
    closeDialog()
  }, [asked])
  useKeys({ '/': () => input.current!.select() })
  const onKey = (e: KeyboardEvent<HTMLInputElement>) => {
    if (e.key === 'Tab' && rest && !e.shiftKey) {
      e.preventDefault()
      setText(text + rest)
    }
    if (e.key === 'Enter' && !error) text.trim() === value ? again() : void go(here({ q: text.trim(), at: '' }))
    if ((e.key === 'Enter' && !error) || e.key === 'Escape') e.currentTarget.blur() // so that J and K work
  }
  return (
    <span className="field query">
      <SearchIcon />
      <span className="text">
        <span className="json" ref={copy} aria-hidden>
          {kind === 'expression' || error ? <Coloured text={text} errorAt={detailsOf(error).position} /> : text}
          <span className="p">{rest}</span>
        </span>
        <input
          ref={input}
          aria-label="Search messages"
          aria-invalid={!!error}
          spellCheck={false}
          autoComplete="off"
          autoCapitalize="off"
          placeholder={'Search for text, or with an expression: value.status == "DECLINED"'}
          value={text}
          onChange={(e) => setText(e.target.value)}
          onKeyDown={onKey}
          onScroll={align}
          onSelect={align}
          onFocus={() => setFocused(true)}
          onBlur={() => setFocused(false)}
        />
      </span>
      {kind && <span className="tag">{kind}</span>}
      <kbd>{rest ? 'Tab' : focused ? '↵' : '/'}</kbd>
      {error && !rest && (
        <span className="complaint" role="status">
          {f.sentence(error.message)} {f.sentence(detailsOf(error).hint ?? '')}
        </span>
      )}
    </span>
  )
}

/** KeyField limits the list to the history of one key, which the topic's index finds without a search. */
export function KeyField({ search: { key, key_of } }: { search: Search }) {
  const [text, setText] = useState(key)
  useEffect(() => setText(key), [key, key_of])
  const show = (key: string) => void go(here({ key, key_of: '', partition: '', at: '' }))
  const onKey = (e: KeyboardEvent<HTMLInputElement>) => {
    if (e.key === 'Enter') show(text)
    if (e.key === 'Enter' || e.key === 'Escape') e.currentTarget.blur()
  }
  return (
    <span className="field" style={{ flex: 'none', width: 190 }}>
      <KeyRound />
      <input
        aria-label="History of a key"
        placeholder={key_of ? `The key of ${key_of}` : 'Any key'}
        spellCheck={false}
        autoComplete="off"
        autoCapitalize="off"
        value={text}
        onChange={(e) => setText(e.target.value)}
        onKeyDown={onKey}
      />
      {(key || key_of) && (
        <button
          type="button"
          className="button plain small"
          style={{ marginRight: -7 }}
          aria-label="Show all keys"
          onClick={() => show('')}
        >
          <X />
        </button>
      )}
    </span>
  )
}

const timeOf = (position: string) => (position.startsWith('@') ? f.parseTime(position) : undefined)

function describe(position: string) {
  const time = timeOf(position)
  return time !== undefined
    ? f.when(time, f.clockSeconds)
    : /^\d+$/.test(position)
      ? `offset ${f.exact(position)}`
      : position
}

/** RangeField shows the part of the topic that is read. */
export function RangeField({ search: { from, until } }: { search: Search }) {
  const text =
    from && until
      ? `${describe(from)} to ${describe(until)}`
      : from
        ? `From ${describe(from)}`
        : until && `Before ${describe(until)}`
  return (
    <span className="field span">
      <button type="button" onClick={openDialog('range')}>
        <Clock />
        {text || 'Any time'}
      </button>
      {text && (
        <button
          type="button"
          aria-label="Read the whole topic"
          onClick={() => setParams({ from: '', until: '', at: '' })}
        >
          <X />
        </button>
      )}
    </span>
  )
}

/** position converts a time or an offset for the API. It returns undefined if the text is neither. */
function position(text: string) {
  const offset = text.trim().replaceAll(',', '')
  if (/^(-?\d{1,11})?$/.test(offset)) return offset
  const time = f.parseTime(text)
  return time === undefined ? undefined : `@${new Date(time).toJSON()}`
}

export function RangeDialog({ search }: { search: Search }) {
  const editable = (p: string) => (timeOf(p) === undefined ? p : f.editableTime(timeOf(p)!))
  const [from, setFrom] = useState(editable(search.from))
  const [until, setUntil] = useState(editable(search.until))
  const range = { from: position(from), until: position(until) }
  const run = () => setParams({ ...range, at: '', do: '', ...(range.from && !range.until ? { order: 'oldest' } : {}) })
  const wrong = 'This is not a time or an offset.'
  return (
    <Dialog
      title="Read a part of the topic"
      action={{ label: 'Show messages', run, disabled: range.from === undefined || range.until === undefined }}
    >
      <div className="pair">
        <Labelled label="From" error={range.from === undefined && wrong}>
          <Input first value={from} set={setFrom} placeholder="The beginning" />
        </Labelled>
        <Labelled label="Until" error={range.until === undefined && wrong}>
          <Input value={until} set={setUntil} placeholder="The end" />
        </Labelled>
      </div>
      <p className="muted">
        Give an offset, or a time such as <code>-1h</code>, <code>yesterday 14:00</code> or{' '}
        <code>2026-12-17 06:45</code>. Times are {f.zone()}.
      </p>
    </Dialog>
  )
}
