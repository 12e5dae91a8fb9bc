// Shows a single message, either beside the message list or on its own page.

import { Columns3, Link as LinkIcon, Search, Send } from 'lucide-react'
import { Fragment, useMemo, useState } from 'react'
import { useLive, useSession } from '../api/client'
import { idOf } from '../api/records'
import { formatNames } from '../api/registry'
import type { Content, Message, TopicDetail } from '../api/types'
import * as f from '../lib/format'
import { type Line, layout, parse } from '../lib/json'
import { useKeys } from '../lib/keys'
import { go, href, Link, path, setParams, useParam, withParams } from '../lib/router'
import { Json, marked, Tokens } from '../parts/code'
import { CopyButton, copy } from '../parts/command'
import { openDialog } from '../parts/dialog'
import { Head } from '../parts/page'
import { Await } from '../parts/state'
import { toast } from '../parts/toast'
import type { Columns } from './messages-state'
import { Produce } from './produce'

export const isJson = (c: Content | null) =>
  c?.format === 'json' || c?.format === 'schema' || (c?.format === 'text' && !!c.truncated && /^[{[]/.test(c.text))

/** isColumn reports whether a field path is valid in the "columns" URL parameter. */
export const isColumn = (field: string) => /^value(\.\w+)+$/.test(field)

const bytesOf = (base64: string, most: number) =>
  Uint8Array.from(atob(base64.slice(0, Math.floor(Math.min(base64.length / 4, most / 3 + 1)) * 4)), (c) =>
    c.charCodeAt(0),
  ).slice(0, most)

const hex = (bytes: Uint8Array, between = ' ') =>
  Array.from(bytes, (b) => b.toString(16).padStart(2, '0')).join(between)

/** binarySummary shows the first bytes in hexadecimal. It shows 4 or 8 bytes as a number, and 16 as a UUID. */
export function binarySummary(content: Content) {
  const bytes = bytesOf(content.text, 48)
  const view = new DataView(bytes.buffer)
  if (bytes.length === 4) return `${view.getInt32(0)} (${hex(bytes, '')})`
  if (bytes.length === 8) return `${view.getBigInt64(0)} (${hex(bytes, '')})`
  return bytes.length === 16 ? hex(bytes, '').replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-') : hex(bytes)
}

/** windowSummary returns the times of a window, without a date that is today's or that both have. */
export function windowSummary({ start, end }: NonNullable<Message['window']>) {
  const time = f.millis(start) % 1000 || (end && f.millis(end) % 1000) ? f.clockMillis : f.clockSeconds
  if (!end) return `from ${f.when(start, time)}`
  return `${f.when(start, time)} – ${f.date(start) === f.date(end) ? time(end) : f.when(end, time)}`
}

function hexDump(base64: string, perRow: number) {
  const bytes = bytesOf(base64, 4096)
  return Array.from({ length: Math.ceil(bytes.length / perRow) }, (_, i) => {
    const row = bytes.slice(i * perRow, (i + 1) * perRow)
    const text = String.fromCharCode(...row.map((b) => (b >= 32 && b < 127 ? b : 46)))
    return `${(i * perRow).toString(16).padStart(4, '0')}  ${hex(row).padEnd(perRow * 3)} ${text}`
  }).join('\n')
}

/** useWhole returns the message at partition/offset. It fetches the message if "listed" is missing or truncated. */
export function useWhole(topic: string, at: string, listed?: Message) {
  const [partition, offset] = at.split('/')
  const needed = at !== '' && (!listed || listed.truncated === true)
  const whole = useLive<Message>(needed && path`/v1/topics/${topic}/records/${partition}/${offset}`, { every: false })
  return { message: whole.data ?? listed, error: whole.error, loading: whole.isLoading }
}

export function MessagePage(p: { topic: string; partition: string; offset: string }) {
  const topic = useLive<TopicDetail>(path`/v1/topics/${p.topic}`, { every: false }).data
  const query = useLive<Message>(path`/v1/topics/${p.topic}/records/${p.partition}/${p.offset}`, { every: false })
  const producing = useParam('do') === 'produce'
  const writable = useSession().can('write', topic?.may ?? [])
  useKeys({ e: writable && openDialog('produce') })
  return (
    <Await page query={query}>
      {(message) =>
        topic && (
          <>
            <Head title={`A message in ${topic.name}`} />
            <div className="detail alone">
              <Detail topic={topic} message={message} />
            </div>
            {producing && <Produce topic={topic} like={message} />}
          </>
        )
      }
    </Await>
  )
}

interface Props {
  topic: TopicDetail
  message: Message
  /** Absent if the message is not beside a list. */
  columns?: Columns
  /** The text or the expression that was searched for. */
  word?: string
  expression?: string
}

const readings: Record<string, string> = {
  gzip: 'Decompressed with gzip',
  zstd: 'Decompressed with zstd',
  protobuf: 'Probably Protobuf, shown by field number',
  commit: 'An offset commit',
}

/** readable returns the content with its times and decimals written out. It is only for display. */
const readable = (c: Content | null) => (c?.readable ? { ...c, text: c.readable } : c)

export function Detail(p: Props) {
  const { topic, message: m } = p
  const page = path`/topics/${topic.name}`
  const writable = useSession().can('write', topic.may) && !topic.internal
  const around = (ms: number) => `@${new Date(f.millis(m.time) + ms).toJSON()}`
  const sameKey =
    m.key?.format === 'text' && !m.key.truncated
      ? `key == ${JSON.stringify(m.key.text)}`
      : m.key?.format === 'json' && m.key.text.length < 200 && m.key.text
  const typed = m.key?.format === 'text' && /^[^\r\n]{1,200}$/.test(m.key.text)
  const history = topic.key_index && m.key && { key: typed ? m.key.text : '', key_of: typed ? '' : idOf(m) }
  const [stored, setStored] = useState(false)
  const shown = useMemo(() => (stored ? m : { ...m, key: readable(m.key), value: readable(m.value) }), [m, stored])
  useKeys({ c: async () => (await copy(m.value?.text ?? '')) && toast('The value is copied.') })
  return (
    <>
      <div className="bar" style={{ gap: 0 }}>
        <h2 className="grow">
          Partition {m.partition}, offset {f.exact(m.offset)}
        </h2>
        <CopyButton icon={LinkIcon} label="Copy the link" text={location.origin + href(`${page}/${idOf(m)}`)} />
        {m.value && <CopyButton label="Copy the value" text={m.value.text} />}
      </div>
      <Facts message={shown} word={p.word} />
      {m.reading && (
        <>
          <p className="faint">{readings[m.reading.kind]}</p>
          <div className="value json">
            <Value topic={topic} message={{ ...m, value: m.reading.content }} columns={p.columns} plain />
          </div>
          <p className="faint">Raw bytes</p>
        </>
      )}
      <div className="value json">
        <Value {...p} message={shown} />
      </div>
      {(m.value?.truncated || m.value?.format === 'base64') && (
        <p className="muted" style={{ marginBottom: 12 }}>
          {m.value.truncated && 'This is only the beginning. '}
          <a download href={href(`/v1${page}/records/${idOf(m)}/value`)}>
            Download the value
          </a>
        </p>
      )}
      {m.headers.length > 0 && <Headers message={m} word={p.word} />}
      <div className="bar">
        {writable && (
          <button
            type="button"
            className="button small"
            onClick={() => setParams({ do: 'produce', at: p.columns && idOf(m) })}
          >
            <Send />
            Edit and produce
          </button>
        )}
        {(m.key?.readable || m.value?.readable) && (
          <button type="button" className="button small" onClick={() => setStored(!stored)}>
            {stored ? 'Show readable values' : 'Show stored values'}
          </button>
        )}
        {history && (
          <Link className="button small" to={withParams(page, history)}>
            Key history
          </Link>
        )}
        {sameKey && !history && (
          <Link className="button small" to={withParams(page, { q: sameKey })}>
            Same key
          </Link>
        )}
        <Link
          className="button small"
          to={withParams(page, { from: around(-5000), until: around(5000), near: idOf(m), at: idOf(m) })}
        >
          Around this time
        </Link>
      </div>
      <div className="keys">
        {p.columns && (
          <span>
            <kbd>J</kbd>
            <kbd>K</kbd>next, previous
          </span>
        )}
        <span>
          <kbd>C</kbd>copy
        </span>
        {writable && (
          <span>
            <kbd>E</kbd>produce
          </span>
        )}
      </div>
    </>
  )
}

function Facts({ message: m, word }: { message: Message; word?: string }) {
  const id = m.value?.schema_id
  const [version] =
    useLive<{ subject: string; version: number }[]>(!!id && `/registry/schemas/ids/${id}/versions`, { every: false })
      .data ?? []
  const keyText = (k: Content) => (k.format === 'base64' ? binarySummary(k) : marked(k.text.slice(0, 2000), word))
  return (
    <dl>
      <dt>Time</dt>
      <dd>
        {f.fullTime(m.time)} <span className="faint">{f.ago(m.time)}</span>
      </dd>
      <dt>Key</dt>
      <dd className={m.key ? 'mono' : 'faint'}>{m.key ? keyText(m.window?.key ?? m.key) : 'none'}</dd>
      {m.window && m.key && (
        <>
          <dt>Window</dt>
          <dd>
            from {f.fullTime(m.window.start)}
            {m.window.end && <div>to {f.fullTime(m.window.end)}</div>}
          </dd>
          <dt>Whole key</dt>
          <dd className="mono">{m.key.format === 'base64' ? hex(bytesOf(m.key.text, 2000)) : keyText(m.key)}</dd>
        </>
      )}
      {!!id && (
        <>
          <dt>Schema</dt>
          <dd>
            {version && (
              <Link to={path`/schemas/${version.subject}?version=${version.version}`}>
                {version.subject} v{version.version}
              </Link>
            )}{' '}
            <span className="faint">
              {formatNames[m.value!.schema_type ?? 'AVRO']}, id {id}
            </span>
          </dd>
        </>
      )}
      <dt>Size</dt>
      <dd>{m.size < 10_000 ? f.plural(m.size, 'byte') : f.bytes(m.size)}</dd>
      {m.transaction && (
        <>
          <dt>Transaction</dt>
          <dd className="warn">{m.transaction}: consumers with read_committed do not see this record</dd>
        </>
      )}
    </dl>
  )
}

function Headers({ message, word }: { message: Message; word?: string }) {
  return (
    <>
      <h2>
        Headers{' '}
        <span className="faint" style={{ fontWeight: 400, marginLeft: 4 }}>
          {message.headers.length}
        </span>
      </h2>
      <dl className="mono" style={{ marginTop: 6 }}>
        {message.headers.slice(0, 200).map((h, i) => (
          <Fragment key={i}>
            <dt>{h.key}</dt>
            <dd>
              {h.value === null ? (
                <span className="faint">null</span>
              ) : h.base64 ? (
                binarySummary({ format: 'base64', text: h.value })
              ) : (
                marked(h.value.slice(0, 2000), word)
              )}
            </dd>
          </Fragment>
        ))}
      </dl>
    </>
  )
}

const linesAtOnce = 300
const charactersAtOnce = 30_000

/** Value shows a message's value. Set plain to hide the per-field buttons when the fields are not searchable. */
function Value({ topic, message: { value }, columns, word, expression, plain }: Props & { plain?: boolean }) {
  const [parts, setParts] = useState(1)
  const width = columns ? 50 : 110
  const lines = useMemo(() => {
    const tree = isJson(value) ? parse(value!.text) : undefined
    return tree && layout(tree, width)
  }, [value, width])
  if (!value) return <span className="faint">No value. In a compacted topic, this record deletes its key.</span>
  if (value.format === 'base64') return hexDump(value.text, columns ? 8 : 16)
  const rest = lines ? lines.length - parts * linesAtOnce : value.text.length - parts * charactersAtOnce
  const text = value.text.slice(0, parts * charactersAtOnce)
  const paths = expression?.match(/\bvalue(\.\w+)+/g) ?? []
  return (
    <>
      {lines?.slice(0, parts * linesAtOnce).map((line, i) => (
        <div key={i} className="line" style={{ paddingLeft: `${2 * line.depth + 2}ch`, textIndent: '-2ch' }}>
          <Tokens list={line.tokens} word={word} paths={paths} />
          {!plain && <FieldTools topic={topic.name} line={line} columns={columns} />}
        </div>
      )) ?? (isJson(value) ? <Json text={text} word={word} /> : marked(text, word))}
      {rest > 0 && (
        <div>
          <button type="button" className="button small" onClick={() => setParts(parts * 3)}>
            {f.plural(rest, lines ? 'more line' : 'more character')}
          </button>
        </div>
      )}
    </>
  )
}

/** FieldTools appear when the pointer is over a field. Keyboard users have the Columns menu and the search instead. */
function FieldTools({ topic, line, columns }: { topic: string; line: Line; columns?: Columns }) {
  const [field, ...others] = line.tokens.filter((t) => t.path)
  if (!field || others.length > 0 || field.text.length > 200) return null
  const same = () => go(withParams(path`/topics/${topic}`, { q: `${field.path} == ${field.text}` }))
  return (
    <span className="tools">
      <button type="button" className="button plain small" title="Find messages with the same value" onClick={same}>
        <Search />
      </button>
      {columns && isColumn(field.path!) && (
        <button
          type="button"
          className="button plain small"
          title="Show or hide as a column"
          onClick={() => columns.toggle(field.path!)}
        >
          <Columns3 />
        </button>
      )}
    </span>
  )
}
