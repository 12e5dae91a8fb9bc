import { Check, Plus, X } from 'lucide-react'
import { useState } from 'react'
import { ApiError, send, useChange, useSession } from '../api/client'
import type { Message, NewRecord, Produced, TopicDetail } from '../api/types'
import * as f from '../lib/format'
import { compact, fields, parse } from '../lib/json'
import {
  contentOf,
  type HeaderField,
  headerField,
  headerFields,
  headerFormats,
  headerOf,
  keyField,
  keyFormats,
  typed,
  valueField,
  valueFormats,
  withoutIndentation,
  withoutOriginal,
} from '../lib/record-fields'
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
  const like = source?.truncated || source?.masked ? undefined : source
  const [key, setKey] = useState(() => keyField(topic, like))
  const [value, setValue] = useState(() => valueField(topic, like))
  const [headers, setHeaders] = useState(() => headerFields(topic, like))
  // The original's producer may have used another partitioner, so its key stays in its partition.
  const sameKey = like?.key && key.text === key.initial?.text && key.format === key.initial.format
  const [chosen, setPartition] = useState<string>()
  const partition = chosen ?? (sameKey ? String(like.partition) : '')
  const body: NewRecord = {
    partition: partition ? Number(partition) : undefined,
    key: key.text || key.format === 'empty' ? contentOf(key, like?.key) : null,
    value: contentOf({ ...value, text: withoutIndentation(value, like?.value) }, like?.value),
    headers: headers.filter((h) => h.key || h.text).map(headerOf),
  }
  const to = path`/v1/topics/${topic.name}/records`
  const preview = useDryRun<Produced>('POST', to, body, body.value?.format !== 'schema' || value.text !== '')
  const produce = useChange(
    async () => {
      const produced = await send<Produced>('POST', to, body)
      if (!produced.diverted) return produced
      const hint = "correct the message; the topic's dead letter topic has this one, with the reason in a header"
      throw new ApiError(400, `the message fails the schema validation, and is not in ${topic.name}`, { hint })
    },
    (r) => {
      toast([`Produced to partition ${r.partition}, offset ${f.exact(r.offset ?? '')}.`, ...r.warnings].join(' '))
      closeDialog()
      done?.()
    },
  )
  const fill = (t: Template) => {
    setKey({ text: t.key, format: t.keyFormat })
    setValue({ text: t.text, format: t.format })
    setHeaders(t.headers.map(headerField))
    setPartition(undefined)
  }
  const template = {
    key: key.text,
    keyFormat: withoutOriginal(key.format),
    text: value.text,
    format: withoutOriginal(value.format),
    headers: body.headers ?? [],
  }
  const { user } = useSession()
  const byKey = partition === '' ? (preview.data?.partition ?? undefined) : undefined
  const lands = partition === '' ? byKey : Number(partition)
  const automatic = body.key ? ['By key', byKey].filter((part) => part !== undefined).join(': ') : 'Any'
  const numbers = Array.from({ length: topic.partitions }, (_, n) => [`${n}`, `${n}`] as const)
  return (
    <Dialog
      title={`Produce to ${topic.name}`}
      className="sheet"
      command={preview.data?.command}
      error={preview.error ?? produce.error}
      summary={user && `as ${user}`}
      other={<SaveTemplate topic={topic.name} form={template} />}
      action={{ label: 'Produce', run: produce.mutate, disabled: produce.isPending || preview.error !== null }}
    >
      <Templates topic={topic.name} fill={fill} />
      <div className="key-row">
        <Labelled label="Key">
          <Input
            mono
            value={key.text}
            set={(text) => setKey(typed(key, text))}
            placeholder={key.format === 'empty' ? 'no bytes' : 'none'}
          />
        </Labelled>
        <Select
          label="Format of the key"
          value={key.format}
          set={(format) => setKey(format === 'empty' ? { format, text: '' } : { ...key, format })}
          options={keyFormats(topic, key, like)}
        />
        <Labelled label="Partition">
          <Select value={partition} set={setPartition} options={[['', automatic], ...numbers]} />
        </Labelled>
      </div>
      <div>
        <div className="bar value-bar">
          <span className="muted">Value</span>
          <Select
            label="Format of the value"
            value={value.format}
            set={(format) => setValue({ ...value, format })}
            options={valueFormats(topic, value, like)}
          />
          <Verdict
            text={value.format === 'text' ? value.text : ''}
            fits={preview.error ? undefined : preview.data?.fits}
          />
        </div>
        {value.format !== 'none' && (
          <Editor
            first
            selected={replace}
            label="Value"
            value={value.text}
            set={(text) => setValue(typed(value, text))}
          />
        )}
      </div>
      <HeaderFields headers={headers} set={setHeaders} />
      {like && <Origin like={like} text={value.text} />}
      {sameKey && lands !== undefined && lands !== like.partition && (
        <Note>
          The original is in partition {like.partition}. In another partition, the copy does not follow it in order, and
          cannot replace it.
        </Note>
      )}
      {source?.masked && <Note>The chosen message has masked fields, so the form starts empty.</Note>}
      {source?.truncated && <Note>The chosen message is too large to edit here, so the form starts empty.</Note>}
      {preview.data?.warnings.map((warning) => (
        <Note key={warning}>{warning}</Note>
      ))}
    </Dialog>
  )
}

// Templates are limited in number and size, because they are kept in the browser's small local storage.
const [maxTemplates, maxTemplate] = [50, 20_000]

const isOffered = (t: Template, user: string, topic: string) => t.topic === topic && (t.user ?? user) === user

/** SaveTemplate saves the form as a template named after its key or value, replacing any with the same name. */
function SaveTemplate({ topic, form }: { topic: string; form: Omit<Template, 'topic' | 'name'> }) {
  const name = (form.key || compact(form.text)).slice(0, 24)
  const { user } = useSession()
  const save = () => {
    const others = templates.get().filter((t) => !isOffered(t, user, topic) || t.name !== name)
    templates.set([{ user, topic, name, ...form }, ...others].slice(0, maxTemplates))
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
  const { user } = useSession()
  const own = all.filter((t) => isOffered(t, user, topic))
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

function HeaderFields({ headers, set }: { headers: HeaderField[]; set: (headers: HeaderField[]) => void }) {
  const change = (i: number, part: Partial<HeaderField>) => set(headers.with(i, { ...headers[i], ...part }))
  return (
    <div>
      <span className="label">Headers</span>
      {headers.map((h, i) => (
        <div className="header-row" key={i}>
          <Input mono aria-label={`Name of header ${i + 1}`} value={h.key} set={(key) => change(i, { key })} />
          <Input
            mono
            aria-label={`Value of header ${i + 1}`}
            value={h.text}
            set={(text) => change(i, typed(h, text))}
          />
          <Select
            label={`Format of header ${i + 1}`}
            value={h.format}
            set={(format) => change(i, format === 'none' ? { format, text: '' } : { format })}
            options={headerFormats}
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
        onClick={() => set([...headers, { key: '', text: '', format: 'text' }])}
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
