import { type KeyboardEvent, type Ref, useEffect, useRef } from 'react'
import type { Span } from '../api/types'

const keywords =
  'select|distinct|except|from|where|group|by|having|order|limit|as|and|or|not|in|is|null|true|false|between|like|case|' +
  'when|then|else|end|left|inner|join|on|asc|desc|interval|filter|emit|changes|create|temporary|table|tables|with|set|' +
  'show|describe|explain|insert|into|replace|first|per|every|query|queries|pause|resume|reset|drop|' +
  'right|full|outer|cross|using|union|all|over|partition|qualify|materialized|view|' +
  'window|rows|row|range|unbounded|preceding|following|current|unnest|ordinality|' +
  'match_recognize|measures|one|match|after|skip|past|last|to|next|pattern|within|define'

/** The groups are comments, texts, quoted names, numbers and keywords. */
const token = new RegExp(
  `(--.*|/\\*[^]*?(?:\\*/|$))|('[^']*'?)|("[^"]*"?|\`[^\`]*\`?)|\\b(\\d[\\d.]*)|\\b(${keywords})\\b`,
  'gi',
)
const classes = ['p', 's', undefined, 'n', 'word']

/** coloured returns the part of a text between two positions. Tokens can begin before it. */
function coloured(text: string, from: number, to: number) {
  const parts = []
  let at = from
  for (const match of text.matchAll(token)) {
    const [start, end] = [Math.max(match.index, from), Math.min(match.index + match[0].length, to)]
    if (start >= end) continue
    parts.push(
      text.slice(at, start),
      <span key={start} className={classes[match.slice(1).findIndex(Boolean)]}>
        {text.slice(start, end)}
      </span>,
    )
    at = end
  }
  return [...parts, text.slice(at, to)]
}

export function SqlText({ text }: { text: string }) {
  return <pre className="json statement">{coloured(text, 0, text.length)}</pre>
}

interface Props {
  ref: Ref<HTMLTextAreaElement>
  value: string
  set: (value: string) => void
  mistake?: Span
  submit: () => void
}

export function SqlEditor({ ref, value, set, mistake, submit }: Props) {
  const mark = useRef<HTMLElement>(null)
  useEffect(() => {
    mark.current?.scrollIntoView({ block: 'nearest' })
  }, [mistake])
  const onKey = (e: KeyboardEvent) => {
    if (e.key !== 'Enter' || !(e.ctrlKey || e.metaKey)) return
    e.preventDefault()
    submit()
  }
  const { start, end } = mistake ?? { start: value.length, end: value.length }
  return (
    <div className="editor">
      <div>
        <pre className="json" aria-hidden>
          {coloured(value, 0, start)}
          {mistake && <mark ref={mark}>{start < end ? coloured(value, start, end) : null}</mark>}
          {coloured(value, end, value.length)}
          {'\n'}
        </pre>
        <textarea
          ref={ref}
          aria-label="Query"
          aria-invalid={!!mistake}
          placeholder="SELECT merchant, COUNT(*) FROM payments GROUP BY merchant"
          spellCheck={false}
          autoCapitalize="off"
          value={value}
          onChange={(e) => set(e.target.value)}
          onFocus={() => set(value)} // a suggestion that arrives now must not replace the text
          onKeyDown={onKey}
        />
      </div>
    </div>
  )
}
