import { Check, Plus, X } from 'lucide-react'
import { useState } from 'react'
import { send, useChange, useSession } from '../api/client'
import type { Content, Header, Message, NewRecord, Produced, TopicDetail } from '../api/types'
import * as f from '../lib/format'
import { compact, fields, parse, pretty } from '../lib/json'
import { path } from '../lib/router'
import { type Template, templates, useStore } from '../lib/store'
import { Editor } from '../parts/code'
import { closeDialog, Dialog, useDryRun } from '../parts/dialog'
import { Input, Labelled, Select } from '../parts/form'
import { Note } from '../parts/state'
import { toast } from '../parts/toast'

interface Props {
  topic: TopicDetail
  /** The message that prefills the form. */
  like?: Message
  /** Whether the value starts selected, so that pasting replaces it. */
  replace?: boolean
  done?: () => void
}

const editable = (c?: Content | null) =>
  c?.format === 'json' || c?.format === 'schema' ? pretty(c.text) : (c?.text ?? '')

function initialFormat(topic: TopicDetail, like?: Message) {
  if (like?.value?.format === 'base64' || like?.value?.format === 'schema') return like.value.format
  return like ? (like.value ? 'text' : 'none') : topic.schema ? 'schema' : 'text'
}

function formatsOf(topic: TopicDetail, like?: Message) {
  return [
    ['text', 'JSON or text'],
    ...(topic.schema || like?.value?.schema_id ? [['schema', 'With the schema'] as const] : []),
    ['base64', 'Base64'],
    ['none', 'No value'],
  ] as const
}

/** valueFrom keeps the bytes of a value that was not edited. Edited JSON loses the indentation that the form added. */
function valueFrom(format: string, text: string, original?: Content | null): Content | null {
  if (format === 'none') return null
  if (format === 'schema') return { format, text, schema_id: original?.schema_id }
  if (format === 'base64') return { format, text: text.trim() }
  return { format, text: original && text === editable(original) ? original.text : compact(text) }
}

/** Produce opens once the message that prefills the form has loaded, and stays open even if the list changes. */
export function Produce({ ready = true, ...p }: Props & { ready?: boolean }) {
  const [open, setOpen] = useState(false)
  if (ready && !open) setOpen(true)
  return open && <Form {...p} />
}

function Form({ topic, replace, done, ...p }: Props) {
  // The form keeps the message that it was opened with. A truncated or masked message does not prefill the form,
  // because it must not be produced as if it were complete.
  const [source] = useState(p.like)
  const masked = JSON.stringify(source ?? '').includes('•••')
  const like = source?.truncated || masked ? undefined : source
  const [key, setKey] = useState(like?.key?.text ?? '')
  // The original's producer may have used another partitioner, so its key stays in its partition.
  const [chosen, setPartition] = useState<string>()
  const partition = chosen ?? (like?.key && key === like.key.text ? String(like.partition) : '')
  const [format, setFormat] = useState(initialFormat(topic, like))
  const [text, setText] = useState(() => editable(like?.value))
  const [headers, setHeaders] = useState(like?.headers.filter((h) => !(topic.key_index && isCondition(h))) ?? [])
  const [keyFormat, setKeyFormat] = useState(
    like?.key?.format.replace('json', 'text') ?? (topic.key_schema ? 'schema' : 'text'),
  )
  const body: NewRecord = {
    partition: partition ? Number(partition) : undefined,
    key: key || like?.key?.text === '' ? { format: keyFormat, text: key, schema_id: like?.key?.schema_id } : null,
    value: valueFrom(format, text, like?.value),
    headers: headers.filter((h) => h.key || h.value),
  }
  const to = path`/v1/topics/${topic.name}/records`
  const preview = useDryRun<Produced>('POST', to, body, format !== 'schema' || text !== '')
  const produce = useChange(
    () => send<Produced>('POST', to, body),
    (r) => {
      toast(`Produced to partition ${r.partition}, offset ${f.exact(r.offset ?? '')}.`)
      closeDialog()
      done?.()
    },
  )
  const fill = (t: Template) => {
    setKey(t.key)
    setKeyFormat(t.keyFormat)
    setFormat(t.format)
    setText(t.text)
    setHeaders(t.headers)
  }
  const { user } = useSession()
  const byKey = partition === '' ? (preview.data?.partition ?? undefined) : undefined
  const lands = partition === '' ? byKey : Number(partition)
  const automatic = key ? ['By key', byKey].filter((part) => part !== undefined).join(': ') : 'Any'
  const numbers = Array.from({ length: topic.partitions }, (_, n) => [`${n}`, `${n}`] as const)
  return (
    <Dialog
      title={`Produce to ${topic.name}`}
      className="sheet"
      command={preview.data?.command}
      error={preview.error ?? produce.error}
      summary={user && `as ${user}`}
      other={<SaveTemplate topic={topic.name} form={{ key, keyFormat, format, text, headers }} />}
      action={{ label: 'Produce', run: produce.mutate, disabled: produce.isPending || preview.error !== null }}
    >
      <Templates topic={topic.name} fill={fill} />
      <div className="pair">
        <Labelled label={{ base64: 'Key, in Base64', schema: 'Key, as JSON for its schema' }[keyFormat] ?? 'Key'}>
          <Input mono value={key} set={setKey} placeholder="none" />
        </Labelled>
        <Labelled label="Partition">
          <Select value={partition} set={setPartition} options={[['', automatic], ...numbers]} />
        </Labelled>
      </div>
      <div>
        <div className="bar value-bar">
          <span className="muted">Value</span>
          <Select label="Format of the value" value={format} set={setFormat} options={formatsOf(topic, like)} />
          <Verdict text={format === 'text' ? text : ''} fits={preview.error ? undefined : preview.data?.fits} />
        </div>
        {format !== 'none' && <Editor first selected={replace} label="Value" value={text} set={setText} />}
      </div>
      <HeaderFields headers={headers} set={setHeaders} />
      {like && <Origin like={like} text={text} />}
      {like?.key && key === like.key.text && lands !== undefined && lands !== like.partition && (
        <Note>
          The original is in partition {like.partition}. In another partition, the copy does not follow it in order, and
          cannot replace it.
        </Note>
      )}
      {masked && <Note>The chosen message has masked fields, so the form starts empty.</Note>}
      {source?.truncated && <Note>The chosen message is too large to edit here, so the form starts empty.</Note>}
      {preview.data?.warnings.map((warning) => (
        <Note key={warning}>{warning}</Note>
      ))}
    </Dialog>
  )
}

// Templates are limited in number and size, because they are kept in the browser's small local storage.
const [maxTemplates, maxTemplate] = [50, 20_000]

/** SaveTemplate saves the form as a template named after its key or value, replacing any with the same name. */
function SaveTemplate({ topic, form }: { topic: string; form: Omit<Template, 'topic' | 'name'> }) {
  const name = (form.key || compact(form.text)).slice(0, 24)
  const save = () => {
    const others = templates.get().filter((t) => t.topic !== topic || t.name !== name)
    templates.set([{ topic, name, ...form }, ...others].slice(0, maxTemplates))
  }
  return (
    <button
      type="button"
      className="button"
      title="Saves the form in this browser, for this topic"
      disabled={!name || JSON.stringify(form).length > maxTemplate}
      onClick={save}
    >
      Save as template
    </button>
  )
}

function Templates({ topic, fill }: { topic: string; fill: (t: Template) => void }) {
  const all = useStore(templates)
  const own = all.filter((t) => t.topic === topic)
  if (own.length === 0) return null
  return (
    <div>
      <span className="label">Templates</span>
      <div className="members">
        {own.map((t) => (
          <span key={t.name} className="bar" style={{ gap: 0 }}>
            <button type="button" className="button small" onClick={() => fill(t)}>
              {t.name}
            </button>
            <button
              type="button"
              className="button plain small"
              aria-label={`Remove the template ${t.name}`}
              onClick={() => templates.set(all.filter((other) => other !== t))}
            >
              <X />
            </button>
          </span>
        ))}
      </div>
    </div>
  )
}

function Verdict({ text, fits }: { text: string; fits?: string }) {
  if (fits)
    return (
      <span className="tag accent push">
        <Check />
        fits {fits}
      </span>
    )
  return /^\s*[{[]/.test(text) && !parse(text) && <span className="tag warn push">not valid JSON: sent as text</span>
}

/** isCondition reports whether a header belongs to the original's conditional append, and so would fail a copy. */
const isCondition = (h: Header) => h.key === 'expected-offset' || h.key === 'append'

function HeaderFields({ headers, set }: { headers: Header[]; set: (headers: Header[]) => void }) {
  const change = (i: number, part: Partial<Header>) => set(headers.with(i, { ...headers[i], ...part }))
  return (
    <div>
      <span className="label">Headers</span>
      {headers.map((h, i) => (
        <div className="header-row" key={i}>
          <Input mono aria-label={`Name of header ${i + 1}`} value={h.key} set={(key) => change(i, { key })} />
          <Input
            mono
            aria-label={`Value of header ${i + 1}`}
            title={h.base64 ? 'In Base64' : undefined}
            value={h.value ?? ''}
            set={(value) => change(i, { value })}
          />
          <button
            type="button"
            className="button plain small"
            aria-label={`Remove header ${i + 1}`}
            onClick={() => set(headers.toSpliced(i, 1))}
          >
            <X />
          </button>
        </div>
      ))}
      <button
        type="button"
        className="button plain small"
        style={{ marginLeft: -8 }}
        onClick={() => set([...headers, { key: '', value: '' }])}
      >
        <Plus />
        Header
      </button>
    </div>
  )
}

function Origin({ like, text }: { like: Message; text: string }) {
  const [before, after] = [fields(like.value?.text ?? ''), fields(text)]
  const changed = [...new Set([...before.keys(), ...after.keys()])].filter(
    (p) => before.get(p)?.text !== after.get(p)?.text,
  )
  return (
    <p className="muted wrap">
      From partition {like.partition}, offset {f.exact(like.offset)}.
      {changed.length > 0 && (
        <>
          {' '}
          Changed:{' '}
          <code>
            {f.some(
              changed.map((p) => p.replace(/^value\.?/, '')),
              5,
            )}
          </code>
          .
        </>
      )}
    </p>
  )
}
