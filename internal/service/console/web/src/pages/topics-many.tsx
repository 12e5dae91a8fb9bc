// Changes to several topics at once.

import { useQuery } from '@tanstack/react-query'
import { Trash2 } from 'lucide-react'
import { useState } from 'react'
import { send, useChange } from '../api/client'
import { forgetTopic } from '../api/topics'
import type { Change, Topic } from '../api/types'
import * as f from '../lib/format'
import { useSettled } from '../lib/hooks'
import { path } from '../lib/router'
import { Dialog } from '../parts/dialog'
import { Input, Labelled } from '../parts/form'
import { toastChange } from '../parts/toast'

interface Props {
  topics: Topic[]
  /** Called for each topic that has been changed, so that a retry skips that topic. */
  finished: (name: string) => void
}

export function Selection({ topics, finished }: Props) {
  const [dialog, setDialog] = useState<'setting' | 'delete'>()
  const p = { topics, finished, close: () => setDialog(undefined) }
  return (
    <div className="bar push">
      <span className="muted">{f.exact(topics.length)} selected</span>
      <button type="button" className="button" onClick={() => setDialog('setting')}>
        Change a setting…
      </button>
      <button type="button" className="button" onClick={() => setDialog('delete')}>
        <Trash2 />
        Delete…
      </button>
      {dialog === 'setting' && <ChangeSetting {...p} />}
      {dialog === 'delete' && <Delete {...p} />}
    </div>
  )
}

/** useEach previews one request per topic as a dry run, and can then send them for real. Both passes stop on error. */
function useEach(p: Props, method: string, suffix: string, body: unknown, ready: boolean, report: string) {
  const [names] = useState(() => p.topics.map((t) => t.name))
  const to = (name: string) => path`/v1/topics/${name}` + suffix
  const current = JSON.stringify([body, ready])
  const settled = useSettled(current)
  const preview = useQuery({
    queryKey: ['preview', method, names, settled],
    enabled: ready && settled === current,
    gcTime: 0,
    queryFn: async ({ signal }) => {
      const changes = new Map<string, Change>()
      for (const name of names) changes.set(name, await send(method, `${to(name)}?dry_run=true`, body, signal))
      return changes
    },
  })
  const run = useChange(async () => {
    const undo: (string | undefined)[] = []
    // A selected row can leave the list and come back. Only a topic that has had its dry run may change.
    for (const { name } of p.topics.filter((t) => names.includes(t.name))) {
      undo.push((await send<Change>(method, to(name), body)).undo)
      if (method === 'DELETE') forgetTopic(name)
      p.finished(name)
    }
    toastChange(report, undo.filter(Boolean).join(' && '))
  })
  const changes = settled === current ? preview.data : undefined
  return { changes, error: preview.error ?? run.error, run: run.mutate, disabled: !changes || run.isPending }
}

function Effects({ topics, changes }: { topics: Topic[]; changes?: Map<string, Change> }) {
  return (
    <table className="table" aria-label="Effect on each topic">
      <tbody>
        {topics.map(({ name }) => (
          <tr key={name}>
            <td className="name">{name}</td>
            <td className="prose muted">
              {changes?.get(name)?.effect} <span className="warn">{changes?.get(name)?.warnings.join(' ')}</span>
            </td>
          </tr>
        ))}
      </tbody>
    </table>
  )
}

function Delete(p: Props & { close: () => void }) {
  const [typed, setTyped] = useState('')
  const [topics] = useState(() => f.plural(p.topics.length, 'topic'))
  const { changes, error, run, disabled } = useEach(p, 'DELETE', '', undefined, true, `Deleted ${topics}.`)
  const inUse = p.topics.some((t) => t.records > 0 && t.groups > 0)
  return (
    <Dialog
      title={`Delete ${topics}`}
      className="large"
      close={p.close}
      error={error}
      command={f.shell('gregor', 'topic', 'delete', ...p.topics.map((t) => t.name))}
      action={{ label: `Delete ${topics}`, run, danger: true, disabled: disabled || (inUse && typed !== topics) }}
    >
      <Effects topics={p.topics} changes={changes} />
      {inUse && (
        <Labelled label={`Type ${topics} to confirm`}>
          <Input first value={typed} set={setTyped} />
        </Labelled>
      )}
    </Dialog>
  )
}

function ChangeSetting(p: Props & { close: () => void }) {
  const [key, setKey] = useState('retention.ms')
  const [value, setValue] = useState('')
  const [topics] = useState(() => f.plural(p.topics.length, 'topic'))
  const body = { config: { [key.trim()]: value.trim() } }
  const ready = key.trim() !== '' && value.trim() !== ''
  const { changes, error, run, disabled } = useEach(p, 'PATCH', '/config', body, ready, `Changed ${topics}.`)
  const danger = [...(changes?.values() ?? [])].some((c) => c.irreversible)
  return (
    <Dialog
      title={`Change a setting of ${topics}`}
      className="large"
      close={p.close}
      error={error}
      action={{ label: `Change ${topics}`, run, disabled, danger, deliberate: danger }}
    >
      <div className="pair">
        <Labelled label="Setting">
          <Input mono value={key} set={setKey} />
        </Labelled>
        <Labelled label="Value">
          <Input
            first
            value={value}
            set={setValue}
            placeholder={key.endsWith('.ms') ? '3 days' : key.endsWith('.bytes') ? '500 MB' : ''}
          />
        </Labelled>
      </div>
      <Effects topics={p.topics} changes={changes} />
    </Dialog>
  )
}
