import { type ChangeEvent, type KeyboardEvent, type RefObject, useEffect, useId, useRef, useState } from 'react'
import { useWords } from '../api/sql-names'
import type { Span } from '../api/types'
import { endOf, placeAt, type Suggestion, spaced } from '../lib/completion'
import * as f from '../lib/format'
import { Suggestions, useSuggestions } from './sql-suggestions'

/** The groups are comments, texts, quoted names, numbers and words. */
const token = /(--.*|\/\*[\s\S]*?(?:\*\/|$))|('[^']*'?)|("[^"]*"?|`[^`]*`?)|\b(\d[\d.]*)|((?<![\w.])[a-z_]\w*)/gi
const classes = ['p', 's', undefined, 'n', 'word']

/** coloured returns the part of a text between two positions. Tokens can begin before it. */
function coloured(text: string, from: number, to: number, keywords: string[] = []) {
  const parts = []
  let at = from
  for (const match of text.matchAll(token)) {
    const [start, end] = [Math.max(match.index, from), Math.min(match.index + match[0].length, to)]
    const className = classes[match.slice(1).findIndex(Boolean)]
    if (start >= end || (className === 'word' && !keywords.includes(match[0].toUpperCase()))) continue
    parts.push(
      text.slice(at, start),
      <span key={start} className={className}>
        {text.slice(start, end)}
      </span>,
    )
    at = end
  }
  return [...parts, text.slice(at, to)]
}

export function SqlText({ text }: { text: string }) {
  return <pre className="json statement">{coloured(text, 0, text.length, useWords()?.keywords)}</pre>
}

/** replace changes a part of the editor's text as typing would, so that the user can undo it. */
export function replace(editor: HTMLTextAreaElement, text: string, start: number, end: number) {
  editor.focus()
  editor.setSelectionRange(start, end)
  document.execCommand('insertText', false, text) // setRangeText would empty the undo stack
}

/** useInsertion returns the function that puts a name at the cursor. */
export function useInsertion(area: RefObject<HTMLTextAreaElement | null>) {
  const keywords = useWords()?.keywords ?? []
  const inserted = useRef<string[]>([]) // a column can be called day or first
  return (name: string, isTopic = false) => {
    const { value, selectionStart, selectionEnd } = area.current!
    const around = [value.slice(0, selectionStart), value.slice(selectionEnd)]
    const others = keywords.filter((word) => !inserted.current.includes(word))
    replace(area.current!, spaced(name, isTopic, around, others), selectionStart, selectionEnd)
    if (!isTopic) inserted.current.push(name.toUpperCase())
  }
}

/** useCompletion opens the suggestions while the user types a word, and on Ctrl+Space. */
function useCompletion(area: RefObject<HTMLTextAreaElement | null>, value: string) {
  const [open, setOpen] = useState<{ cursor: number; isAsked?: boolean }>()
  const [picked, setPicked] = useState<number>() // with the arrow keys
  const place = open && placeAt(value, open.cursor)
  const found = useSuggestions(value, place)
  const isTypedOut = found.length === 1 && found[0].text.toLowerCase() === place?.typed.toLowerCase()
  const isUnprompted = !open?.isAsked && !place?.typed && !place?.parents.length && !place?.isTopic
  const all = isTypedOut || isUnprompted ? [] : found
  const chosen = Math.min(picked ?? 0, all.length - 1)
  function show(state: typeof open) {
    setOpen(state)
    setPicked(undefined)
  }
  function accept({ text }: Suggestion) {
    replace(area.current!, text, place!.start, endOf(value, place!))
    show(undefined)
  }
  function onChange(e: ChangeEvent<HTMLTextAreaElement>) {
    const { data, inputType } = e.nativeEvent as InputEvent
    const isTyping = data?.length === 1 || (!!open && inputType === 'deleteContentBackward')
    show(isTyping ? { cursor: e.target.selectionStart } : undefined)
  }
  /** onKey reports whether it has used the key. Enter starts a new line, unless the user has picked a suggestion. */
  function onKey({ key, ctrlKey, shiftKey }: KeyboardEvent) {
    if (key === ' ' && ctrlKey) show({ cursor: area.current!.selectionStart, isAsked: true })
    else if (all.length === 0) return false
    else if (key === 'ArrowDown') setPicked((chosen + 1) % all.length)
    else if (key === 'ArrowUp') setPicked((chosen + all.length - 1) % all.length)
    else if ((key === 'Tab' && !shiftKey) || (key === 'Enter' && picked !== undefined)) accept(all[chosen])
    else if (key === 'Escape') show(undefined)
    else return false
    return true
  }
  const close = () => show(undefined)
  const onSelect = () => open && area.current!.selectionStart !== open.cursor && close()
  return { all, chosen, at: place?.start ?? 0, accept, close, onChange, onKey, onSelect }
}

interface Props {
  area: RefObject<HTMLTextAreaElement | null>
  value: string
  set: (value: string) => void
  mistake?: Span
  submit: () => void
  onSelect: () => void
}

export function SqlEditor({ area, value, set, mistake, submit, onSelect }: Props) {
  const mark = useRef<HTMLElement>(null)
  const mirror = useRef<HTMLPreElement>(null)
  const list = useId()
  const keywords = useWords()?.keywords
  const completion = useCompletion(area, value)
  const { all, chosen } = completion
  useEffect(() => {
    mark.current?.scrollIntoView({ block: 'nearest' })
  }, [mistake])
  const onKey = (e: KeyboardEvent) => {
    if (e.nativeEvent.isComposing) return
    const submits = e.key === 'Enter' && (e.ctrlKey || e.metaKey)
    if (submits) {
      completion.close()
      submit()
    }
    if (submits || completion.onKey(e)) e.preventDefault()
  }
  const { start, end } = mistake ?? { start: value.length, end: value.length }
  return (
    <div className="completing">
      <div className="editor">
        <div>
          <pre className="json" ref={mirror} aria-hidden>
            {coloured(value, 0, start, keywords)}
            {mistake && <mark ref={mark}>{start < end ? coloured(value, start, end, keywords) : null}</mark>}
            {coloured(value, end, value.length, keywords)}
            {'\n'}
          </pre>
          <textarea
            ref={area}
            aria-label="Query"
            aria-invalid={!!mistake}
            aria-autocomplete="list"
            aria-controls={all.length > 0 ? list : undefined}
            aria-activedescendant={all.length > 0 ? `${list}-${chosen}` : undefined}
            placeholder="SELECT merchant, COUNT(*) FROM payments GROUP BY merchant"
            spellCheck={false}
            autoCapitalize="off"
            value={value}
            onChange={(e) => {
              set(e.target.value)
              completion.onChange(e)
            }}
            onFocus={() => set(value)} // a first query that arrives now must not replace the text
            onBlur={completion.close}
            onSelect={() => {
              completion.onSelect()
              onSelect()
            }}
            onKeyDown={onKey}
          />
        </div>
      </div>
      {all.length > 0 && (
        <Suggestions
          id={list}
          all={all}
          chosen={chosen}
          mirror={mirror}
          at={completion.at}
          accept={completion.accept}
        />
      )}
      <span className="unseen" aria-live="polite">
        {all.length > 0 && `${f.plural(all.length, 'suggestion')}. Tab accepts, and Escape closes.`}
      </span>
    </div>
  )
}
