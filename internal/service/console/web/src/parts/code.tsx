// Coloured JSON and source code. All of it is set as text, never as markup.

import { type ReactNode, useLayoutEffect, useRef } from 'react'
import { type Token, tokens } from '../lib/json'
import { patternOf } from '../lib/words'

/** Text longer than this is not coloured, because each token needs its own DOM element. */
const maxColoured = 50_000

/** marked highlights the first 200 occurrences of the words of a search. */
export function marked(text: string, word?: string): ReactNode {
  if (!word?.trim()) return text
  const parts = text.split(patternOf(word))
  if (parts.length > 400) parts.push(parts.splice(400).join(''))
  return parts.map((part, i) => (i % 2 ? <mark key={i}>{part}</mark> : part))
}

export function Tokens({ list, word, paths }: { list: Token[]; word?: string; paths?: string[] }) {
  return list.map((t, i) => (
    <span key={i} className={t.kind || undefined}>
      {t.path && paths?.includes(t.path) ? <mark>{t.text}</mark> : marked(t.text, word)}
    </span>
  ))
}

export function Json({ text, word }: { text: string; word?: string }) {
  return text.length > maxColoured ? text : <Tokens list={tokens(text)} word={word} />
}

/** JsonLine looks like Json, with half the elements: punctuation inherits its parent's colour. */
export function JsonLine({ text, word }: { text: string; word?: string }) {
  return (
    <span className="p">
      {tokens(text).map((t, i) =>
        t.kind === 'p' ? (
          t.text
        ) : (
          <span key={i} className={t.kind || 'ink'}>
            {marked(t.text, word)}
          </span>
        ),
      )}
    </span>
  )
}

/** Source colours the strings and comments of a program. */
export function Source({ text }: { text: string }) {
  return text.split(/("[^"\n]*"|(?:\/\/|# ).*)/).map((part, i) => (
    <span key={i} className={i % 2 ? (part[0] === '"' ? 's' : 'p') : undefined}>
      {part}
    </span>
  ))
}

interface EditorProps {
  label: string
  value: string
  set: (value: string) => void
  first?: boolean
  /** Whether the text starts selected, so that pasting replaces it. */
  selected?: boolean
}

export function Editor(p: EditorProps) {
  const area = useRef<HTMLTextAreaElement>(null)
  useLayoutEffect(() => {
    if (p.selected) area.current!.setSelectionRange(0, area.current!.value.length, 'backward')
  }, [p.selected])
  return (
    <div className="editor">
      <div>
        <pre className="json" aria-hidden>
          {/^\s*[{["]/.test(p.value) ? <Json text={p.value} /> : p.value}
          {'\n'}
        </pre>
        <textarea
          ref={area}
          aria-label={p.label}
          data-first={p.first || undefined}
          spellCheck={false}
          autoCapitalize="off"
          value={p.value}
          onChange={(e) => p.set(e.target.value)}
        />
      </div>
    </div>
  )
}
