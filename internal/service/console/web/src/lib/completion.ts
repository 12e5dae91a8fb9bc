// Finds the topics of a statement, and the words that fit at its cursor. A statement that is being typed rarely parses, so this
// reads only enough to tell topics from other names. The Go package suggest follows the same rules for the prompt.
// The node says what the grammar allows at the cursor.

import type { QueryColumn, QueryNext, QueryWords, TableName } from '../api/types'

interface Token {
  /** A path is a keyword, or names with dots between them. */
  kind: 'path' | 'topic' | 'other'
  text: string
}

const quoted = '"(?:[^"\\n]|"")*"?|`[^`\\n]*`?'
const part = `(?:${quoted}|[\\p{L}\\p{N}\\p{M}_$]+)`
const space = /\s*/y
const skipped = /--.*|\/\*[\s\S]*?(?:\*\/|$)|'[^']*'?/y
const topicName = new RegExp(`${quoted}|[\\p{L}\\p{N}_][\\p{L}\\p{N}_.-]*`, 'uy')
const pathName = new RegExp(`${part}(?:\\.${part})*`, 'uy')
const pathPart = new RegExp(part, 'gu')

const beforeTopic = ['FROM', 'JOIN', 'TABLE', 'INTO', 'DESCRIBE']
/** These functions have a FROM between their arguments. */
const withFrom = ['EXTRACT', 'SUBSTRING', 'TRIM', 'OVERLAY']

function scan(text: string) {
  const tokens: Token[] = []
  const callers: string[] = [] // the word before each open parenthesis
  let [at, previous, wantsTopic] = [0, '', false]
  function take(pattern: RegExp) {
    pattern.lastIndex = at
    const found = pattern.exec(text)?.[0] ?? ''
    at += found.length
    return found
  }
  for (take(space); at < text.length; take(space)) {
    const ignored = take(skipped)
    if (ignored) {
      tokens.push({ kind: 'other', text: ignored })
      continue
    }
    const topic: string = wantsTopic ? take(topicName) : ''
    const name: string = topic || take(pathName)
    const token: Token = name ? { kind: topic ? 'topic' : 'path', text: name } : { kind: 'other', text: text[at++] }
    tokens.push(token)
    const word: string = token.text.toUpperCase()
    if (word === '(') callers.push(previous)
    if (word === ')') callers.pop()
    wantsTopic = beforeTopic.includes(word) && !withFrom.includes(callers.at(-1) ?? '') && previous !== 'DISTINCT'
    previous = word
  }
  return tokens
}

const isQuoted = (name: string) => /^["`]/.test(name)

/** unquote removes the quotes of a name. The closing one may be missing. */
function unquote(name: string) {
  if (!isQuoted(name)) return name
  const quote = name[0]
  const inner = name.length > 1 && name.endsWith(quote) ? name.slice(1, -1) : name.slice(1)
  return inner.replaceAll(quote + quote, quote)
}

const folded = (name: string) => unquote(name).toLowerCase()

/** A Source is a topic that a statement names. Its alias is as the statement has it. */
export interface Source {
  topic: string
  alias?: string
}

/** Each source costs two requests. */
const maxSources = 8

export function sourcesOf(text: string, keywords: string[]): Source[] {
  const tokens = scan(text)
  const isKeyword = (token: Token) => keywords.includes(token.text.toUpperCase())
  const sources = tokens.flatMap((token, i) => {
    if (token.kind !== 'topic' || (tokens[i + 1]?.text === '(' && isKeyword(token))) return [] // such as TUMBLE(TABLE t, …)
    const next = tokens[i + (tokens[i + 1]?.text.toUpperCase() === 'AS' ? 2 : 1)]
    return [{ topic: unquote(token.text), alias: next?.kind === 'path' && !isKeyword(next) ? next.text : undefined }]
  })
  return sources.filter((source) => source.topic).slice(0, maxSources)
}

/** A Place is the word that ends at the cursor. */
export interface Place {
  start: number
  typed: string
  isTopic: boolean
  /** The names before it, with dots between them. */
  parents: string[]
}

/** placeAt returns nothing inside a comment or a text. */
export function placeAt(text: string, cursor: number): Place | undefined {
  const last = scan(`${text.slice(0, cursor)}x`).at(-1)! // with the letter, an empty word is a token too
  if (last.kind === 'other') return undefined
  const parts = last.kind === 'topic' ? [last.text] : last.text.match(pathPart)!
  const typed = parts.at(-1)!.slice(0, -1)
  return { start: cursor - typed.length, typed, isTopic: last.kind === 'topic', parents: parts.slice(0, -1) }
}

/** withoutOpenQuote returns the text without a quoted name that is being typed, which would swallow the rest of its line. */
export const withoutOpenQuote = (text: string, place?: Place) =>
  place && isQuoted(place.typed) ? `${text.slice(0, place.start)}x ${text.slice(endOf(text, place))}` : text

/** endOf returns the end of the text that a suggestion replaces. */
export function endOf(text: string, { start, typed }: Place) {
  const end = start + typed.length
  return isQuoted(typed) && text[end] === typed[0] ? end + 1 : end
}

/** startOf returns what the names that fit a place begin with, in lower case. */
export const startOf = (place: Place) => folded(place.typed)

/** fieldsOf reads the fields of a ROW from its type, so the editor knows no more than DESCRIBE says. */
export function fieldsOf({ type }: QueryColumn): QueryColumn[] {
  if (!type.startsWith('ROW<')) return []
  const inner = `${type.slice('ROW<'.length, -1)},`
  const fields = []
  let [depth, start] = [0, 0]
  for (const { 0: sign, index } of inner.matchAll(/"[^"]*"|[<>(),]/g)) {
    if (sign === '<' || sign === '(') depth++
    if (sign === '>' || sign === ')') depth--
    if (sign !== ',' || depth > 0) continue
    const field = /^ ?((?:"[^"]*")+|\w+) (.+)$/s.exec(inner.slice(start, index))
    if (field) fields.push({ name: field[1], type: field[2] })
    start = index + 1
  }
  return fields
}

/** shortType leaves out the fields of a type. */
export const shortType = (c: QueryColumn) => c.type.replace(/ROW<.*/s, (_, at) => (at ? 'ROW…' : 'ROW'))

export interface Suggestion {
  /** What goes into the statement. */
  text: string
  detail: string
}

export interface Known {
  words?: QueryWords
  next?: QueryNext
  topics: TableName[]
  sources: (Source & { columns: QueryColumn[] })[]
}

const maxSuggestions = 50

function namesAfter(parents: string[], sources: Known['sources']): Suggestion[] {
  const named = parents.length > 0 && sources.find((s) => folded(s.alias ?? s.topic) === folded(parents[0]))
  let columns = named ? named.columns : sources.flatMap((s) => s.columns)
  for (const parent of parents.slice(named ? 1 : 0)) {
    columns = columns.filter((c) => folded(c.name) === folded(parent)).flatMap(fieldsOf)
  }
  const aliases = sources.flatMap((s) => (s.alias && parents.length === 0 ? [{ text: s.alias, detail: s.topic }] : []))
  return [...columns.map((c) => ({ text: c.name, detail: c.note === 'masked' ? 'masked' : shortType(c) })), ...aliases]
}

/** These functions come before the keywords, and the others after them. */
const usualFunctions = ['COUNT', 'SUM', 'AVG', 'MIN', 'MAX']

function wordsAt(next: QueryNext, functions: string[]): Suggestion[] {
  const calls = (names: string[]) => (next.functions ? names.map((text) => ({ text, detail: 'function' })) : [])
  const keywords = next.keywords.map((text) => ({ text, detail: 'keyword' }))
  return [...calls(usualFunctions), ...keywords, ...calls(functions)]
}

export function suggestionsAt(place: Place, { words, next, topics, sources }: Known): Suggestion[] {
  const start = startOf(place)
  const fits = ({ text }: Suggestion) => folded(text).startsWith(start)
  const takesColumn = place.parents.length > 0 || next?.columns
  const columns = takesColumn ? namesAfter(place.parents, sources) : []
  const all = (place.isTopic ? topics.map((t) => ({ text: t.quoted, detail: 'topic' })) : columns).filter(fits)
  const isBareWord = place.parents.length === 0 && !isQuoted(place.typed)
  if (next && isBareWord && (all.length === 0 || (start && !place.isTopic))) {
    const isWhole = ({ text }: Suggestion) => Number(folded(text) === start)
    const fitting = wordsAt(next, words?.functions ?? []).filter(fits)
    all.push(...fitting.sort((a, b) => isWhole(b) - isWhole(a)))
  }
  const seen = new Set<string>()
  return all.filter(({ text }) => !seen.has(text) && seen.add(text)).slice(0, maxSuggestions)
}

/** These keywords end a value, as a name does. */
const lastWords = ['END', 'NULL', 'TRUE', 'FALSE', 'ASC', 'DESC']

/** spaced returns a column or a topic with what must separate it from the texts around it. A space alone would make it an alias. */
export function spaced(name: string, isTopic: boolean, [before, after]: string[], keywords: string[]) {
  const isKeyword = (text: string) => keywords.includes(text.toUpperCase())
  const isName = (t?: Token) => t?.kind === 'path' && !isKeyword(t.text)
  const withoutComments = (text: string) => scan(text).filter((t) => !/^(--|\/\*)/.test(t.text))
  const tokens = withoutComments(before)
  const [previous, last] = [tokens.at(-2)?.text.toUpperCase() ?? '', tokens.at(-1)]
  const word = last?.text.toUpperCase() ?? ''
  const isStar = word === '*' && ['SELECT', 'DISTINCT', ',', '.'].includes(previous)
  const endsValue = isName(last) || isStar || lastWords.includes(word) || /^[)\]']/.test(word)
  const statement = tokens.slice(tokens.findLastIndex((t) => t.text === ';') + 1)
  const clause = statement.some((t) => t.text.toUpperCase() === 'FROM') ? 'JOIN ' : 'FROM '
  const space = /[^\s(.[]$/.test(before) ? ' ' : ''
  if (isTopic) {
    const start = endsValue || last?.kind === 'topic' ? space + clause : space
    return `${start}${name}${/^[\w"`]/.test(after) ? ' ' : ''}`
  }
  const end = isName(withoutComments(after)[0]) ? ', ' : /^[\w"`]/.test(after) ? ' ' : ''
  return `${endsValue ? ', ' : space}${name}${end}`
}
