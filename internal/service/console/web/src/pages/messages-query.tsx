// The input fields of the message search: the query, and the range of the topic to search.

import { Clock, KeyRound, Search as SearchIcon, X } from 'lucide-react'
import { type KeyboardEvent, useEffect, useLayoutEffect, useRef, useState } from 'react'
import { detailsOf, useLive } from '../api/client'
import { timeOf, useRange } from '../api/range'
import type { FilterCheck } from '../api/types'
import * as f from '../lib/format'
import { useSettled } from '../lib/hooks'
import { useKeys } from '../lib/keys'
import { go, here, setParams, useParam, withParams } from '../lib/router'
import { closeDialog, Dialog, openDialog } from '../parts/dialog'
import { Input, Labelled } from '../parts/form'
import { anew, type Search } from './messages-state'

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
    if (e.key === 'Enter' && !error) text.trim() === value ? again() : void go(here({ q: text.trim(), ...anew }))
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
  const show = (key: string) => void go(here({ key, key_of: '', partition: '', ...anew }))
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
          onClick={() => setParams({ from: '', until: '', ...anew })}
        >
          <X />
        </button>
      )}
    </span>
  )
}

function editable(position: string) {
  const time = timeOf(position)
  return time === undefined ? position : f.editableTime(time)
}

/** meaning is never empty, so that the dialog keeps its height while the user types. */
function meaning(position?: string) {
  const time = timeOf(position)
  return time === undefined ? '\u00a0' : f.fullTime(time)
}

export function RangeDialog({ search }: { search: Search }) {
  const [texts, setTexts] = useState({ from: editable(search.from), until: editable(search.until) })
  const { range, error } = useRange(texts.from, texts.until)
  // Enter can come before the node's answer.
  const [submitted, setSubmitted] = useState(false)
  useEffect(() => {
    if (error) setSubmitted(false)
    if (!submitted || !range) return
    setParams({ ...range, ...anew, do: '', ...(range.from && !range.until ? { order: 'oldest' } : {}) })
  }, [submitted, range, error])
  const wrong = detailsOf(error).field
  const field = (name: 'from' | 'until', label: string, placeholder: string) => (
    <Labelled label={label} help={meaning(range?.[name])} error={wrong === name && f.sentence(error!.message)}>
      <Input
        first={name === 'from'}
        value={texts[name]}
        set={(text) => setTexts({ ...texts, [name]: text })}
        placeholder={placeholder}
      />
    </Labelled>
  )
  return (
    <Dialog
      title="Read a part of the topic"
      error={wrong === 'from' || wrong === 'until' ? null : error}
      action={{ label: 'Show messages', run: () => setSubmitted(true), disabled: !!error }}
    >
      <div className="pair">
        {field('from', 'From', 'The beginning')}
        {field('until', 'Until', 'The end')}
      </div>
      <p className="muted">
        Give an offset, or a time such as <code>-1h</code>, <code>yesterday 14:00</code> or{' '}
        <code>2026-12-17 06:45</code>. Times are {f.zone()}.
      </p>
    </Dialog>
  )
}
