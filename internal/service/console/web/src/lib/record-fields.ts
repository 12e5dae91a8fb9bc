// The fields of the form that produces a record. A field's text and the format beside it decide about its bytes.

import type { Content, Header, Message, TopicDetail } from '../api/types'
import { compact, pretty } from './json'

/**
 * A Field is a key, a value or a header's value. Its format is text, crlf, base64, schema (the latest), same (the
 * original's schema), empty (no bytes) or none (null).
 */
export interface Field {
  text: string
  format: string
  /** What the original record has put into the field. */
  initial?: { text: string; format: string }
}

export type HeaderField = Field & { key: string }

const prefilled = (text: string, format: string): Field => ({ text, format, initial: { text, format } })

const inBase64 = (text: string) =>
  btoa(Array.from(new TextEncoder().encode(text), (b) => String.fromCharCode(b)).join(''))

/** oneLine prefills an input, which would drop line breaks. */
const oneLine = (text: string) => (/[\r\n]/.test(text) ? prefilled(inBase64(text), 'base64') : prefilled(text, 'text'))

export function keyField(topic: TopicDetail, like?: Message): Field {
  const key = like?.key
  if (!key) return { text: '', format: topic.key_schema ? 'schema' : 'text' }
  if (key.format === 'schema') return prefilled(key.text, 'same')
  if (key.format === 'base64') return prefilled(key.text, 'base64')
  return key.text === '' ? prefilled('', 'empty') : oneLine(key.text)
}

export function valueField(topic: TopicDetail, like?: Message): Field {
  if (!like) return { text: '', format: topic.schema ? 'schema' : 'text' }
  if (!like.value) return prefilled('', 'none')
  const { format, text } = like.value
  if (format === 'schema') return prefilled(pretty(text), 'same')
  if (format === 'json') return prefilled(pretty(text), 'text')
  if (format === 'base64' || !text.includes('\r')) return prefilled(text, format)
  // A text area turns each line break into LF.
  const isMixed = /\r(?!\n)|(?<!\r)\n/.test(text)
  return isMixed ? prefilled(inBase64(text), 'base64') : prefilled(text.replaceAll('\r\n', '\n'), 'crlf')
}

export function headerField({ key, value, base64 }: Header): HeaderField {
  if (value === null) return { key, ...prefilled('', 'none') }
  return { key, ...(base64 ? prefilled(value, 'base64') : oneLine(value)) }
}

/** isCondition reports whether a header belongs to the original's conditional append, and so would fail a copy. */
const isCondition = (h: Header) => h.key === 'expected-offset' || h.key === 'append'

export const headerFields = (topic: TopicDetail, like?: Message) =>
  (like?.headers ?? []).filter((h) => !(topic.key_index && isCondition(h))).map(headerField)

/** typed returns a field after an edit. Whoever types over the original's Base64, or into no value, means text. */
export function typed(field: Field, text: string): Field {
  const { initial } = field
  const isOriginal = field.format === 'base64' && initial?.format === 'base64' && initial.text === field.text
  const isReplaced = text[0] !== field.text[0] && text.at(-1) !== field.text.at(-1)
  const isText = (isOriginal && isReplaced) || field.format === 'empty' || field.format === 'none'
  return { ...field, text, format: isText ? 'text' : field.format }
}

/** withoutIndentation keeps the bytes of JSON that was not edited. Other JSON loses its indentation. */
export function withoutIndentation(value: Field, original?: Content | null) {
  if (value.format !== 'text') return value.text
  return original && value.initial?.format === 'text' && value.initial.text === value.text
    ? original.text
    : compact(value.text)
}

export function contentOf({ text, format }: Field, original?: Content | null): Content | null {
  if (format === 'none') return null
  if (format === 'same') return { format: 'schema', text, schema_id: original?.schema_id }
  if (format === 'schema') return { format, text }
  if (format === 'base64') return { format, text: text.trim() }
  return { format: 'text', text: format === 'crlf' ? text.replaceAll('\n', '\r\n') : text }
}

export const headerOf = ({ key, text, format }: HeaderField): Header =>
  format === 'none' ? { key, value: null } : { key, value: text, base64: format === 'base64' || undefined }

/** withoutOriginal returns the format for a template, which outlives the original record. */
export const withoutOriginal = (format: string) => (format === 'same' ? 'schema' : format)

const schemaFormats = (hasLatest: boolean, original?: Content | null) => [
  ...(original?.schema_id ? [['same', `Schema ${original.schema_id}, as before`] as const] : []),
  ...(hasLatest ? [['schema', 'Latest schema'] as const] : []),
]

export const keyFormats = (topic: TopicDetail, key: Field, like?: Message) =>
  [
    ['text', 'Text'],
    ...schemaFormats(!!topic.key_schema || key.format === 'schema', like?.key),
    ['base64', 'Base64'],
    ['empty', 'Empty'],
  ] as const

export const valueFormats = (topic: TopicDetail, value: Field, like?: Message) =>
  [
    ['text', 'JSON or text'],
    ['crlf', 'Text with CRLF'],
    ...schemaFormats(!!topic.schema || value.format === 'schema', like?.value),
    ['base64', 'Base64'],
    ['none', 'No value'],
  ] as const

export const headerFormats = [
  ['text', 'Text'],
  ['base64', 'Base64'],
  ['none', 'Null'],
] as const
