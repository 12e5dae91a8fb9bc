import { useState } from 'react'
import { useLive, useSession } from '../api/client'
import type { Trash, TrashEntry } from '../api/types'
import * as f from '../lib/format'
import { Link, path } from '../lib/router'
import { ChangeDialog } from '../parts/dialog'
import { Checkbox, Input, Labelled } from '../parts/form'
import { Head, Meter } from '../parts/page'
import { Await, Empty, NoneVisible } from '../parts/state'
import { type Column, RowButton, Table } from '../parts/table'

const causes: Record<string, string> = {
  deleted: 'Deleted',
  trimmed: 'Trimmed',
  retention: 'Shorter retention',
  expired: 'Expired on arrival',
}

const unlessGone = (text: (e: TrashEntry) => string) => (e: TrashEntry) => (e.gone ? '' : text(e))

function State({ entry }: { entry: TrashEntry }) {
  const { restore } = entry
  if (restore?.stage === 'done' && !entry.gone && !entry.partial) {
    return (
      <>
        Restored as <Link to={path`/topics/${restore.topic}`}>{restore.topic}</Link>
        {restore.notes.map((note) => (
          <p key={note} className="warn">
            {note}
          </p>
        ))}
      </>
    )
  }
  return (
    <>
      <span className={entry.partial || restore?.stage === 'failed' ? 'warn' : ''}>{f.capital(entry.note)}</span>
      {restore?.stage === 'running' && <Meter share={Number(restore.copied) / Math.max(1, Number(restore.size))} />}
    </>
  )
}

const columns: Column<TrashEntry>[] = [
  { title: 'Topic', className: 'name', cell: (e) => e.topic },
  { title: 'Cause', className: 'roomy', cell: (e) => causes[e.cause] ?? e.cause },
  { title: 'By', className: 'muted roomy', cell: (e) => e.user },
  { title: 'When', className: 'muted roomy', cell: (e) => f.when(e.at) },
  { title: 'Records', className: 'num roomy', cell: unlessGone((e) => f.count(e.records)) },
  { title: 'Size', className: 'num roomy', cell: unlessGone((e) => f.bytes(e.size)) },
  {
    title: 'Expires in',
    className: 'num muted',
    cell: unlessGone((e) => f.roughly(Math.max(0, f.millis(e.until) - Date.now()))),
  },
  { title: 'State', className: 'prose muted', cell: (e) => <State entry={e} /> },
]

function Restore({ entry, close }: { entry: TrashEntry; close: () => void }) {
  const [name, setName] = useState('')
  const [replace, setReplace] = useState(false)
  const [partial, setPartial] = useState(false)
  const [forever, setForever] = useState(false)
  return (
    <ChangeDialog
      title={`Restore ${entry.topic}`}
      label="Restore"
      method="POST"
      path={path`/v1/trash/${entry.id}/restore`}
      body={{ as: name.trim(), replace, partial, keep_forever: forever }}
      careful={replace}
      close={close}
      report="The restore has begun."
    >
      <Labelled label="Name of the topic">
        <Input
          first
          value={name}
          set={setName}
          placeholder={entry.cause === 'deleted' ? entry.topic : `${entry.topic}-restored-${entry.id}`}
        />
      </Labelled>
      <Checkbox checked={replace} set={setReplace}>
        Replace the topic that has this name
      </Checkbox>
      {entry.cause === 'deleted' && (
        <Checkbox checked={forever} set={setForever}>
          Keep its records for ever (retention.ms=-1)
        </Checkbox>
      )}
      {entry.partial && (
        <Checkbox checked={partial} set={setPartial}>
          Restore the partitions that are left
        </Checkbox>
      )}
    </ChangeDialog>
  )
}

function Entries({ trash }: { trash: Trash }) {
  const [restoring, setRestoring] = useState<TrashEntry>()
  const [discarding, setDiscarding] = useState<TrashEntry>()
  const mayChange = useSession().can('alter')
  if (trash.items.length === 0 && !trash.retention_seconds) {
    return <Empty title="The trash is off" command="gregor config set --broker-defaults trash.retention.ms=86400000" />
  }
  if (trash.items.length === 0) return <NoneVisible what="entries" title="The trash is empty" />
  const actions = (e: TrashEntry) => (
    <>
      {!e.gone && <RowButton label="Restore…" name={`${e.topic} ${e.id}`} run={() => setRestoring(e)} />}
      <RowButton label="Discard…" name={`${e.topic} ${e.id}`} run={() => setDiscarding(e)} />
    </>
  )
  return (
    <>
      <Table
        label="Entries of the trash"
        className="fits"
        rows={trash.items}
        id={(e) => e.id}
        columns={[...columns, mayChange && { title: 'Actions', untitled: true, className: 'num', cell: actions }]}
      />
      {restoring && <Restore entry={restoring} close={() => setRestoring(undefined)} />}
      {discarding && (
        <ChangeDialog
          danger
          title={`Discard the entry of ${discarding.topic}`}
          label="Discard the entry"
          method="DELETE"
          path={path`/v1/trash/${discarding.id}`}
          close={() => setDiscarding(undefined)}
          report="The entry is discarded."
        />
      )}
    </>
  )
}

export function TrashPage() {
  const trash = useLive<Trash>('/v1/trash')
  const [emptying, setEmptying] = useState(false)
  const mayChange = useSession().can('alter')
  const seconds = trash.data?.retention_seconds
  const period = seconds ? `for ${f.seconds(seconds)}` : 'while it is on'
  return (
    <>
      <Head
        title="Trash"
        text={`The trash keeps deleted topics, trimmed records, and what a shorter retention removes, ${period}.`}
      >
        {mayChange && !!trash.data?.items.length && (
          <button type="button" className="button" onClick={() => setEmptying(true)}>
            Empty the trash…
          </button>
        )}
      </Head>
      <Await query={trash}>{(data) => <Entries trash={data} />}</Await>
      {emptying && (
        <ChangeDialog
          danger
          title="Empty the trash"
          label="Discard all entries"
          method="DELETE"
          path="/v1/trash"
          close={() => setEmptying(false)}
          report="The trash is emptied."
        />
      )}
    </>
  )
}
