// The Iceberg tables that a sink writes.

import type { SinkTable, Status } from '../api/connect'
import * as f from '../lib/format'
import { Link, path, useParam } from '../lib/router'
import { Command } from '../parts/command'
import { closeDialog, Dialog, openDialog } from '../parts/dialog'
import { Section } from '../parts/page'
import { RowButton, Table } from '../parts/table'

export function Tables({ status: { tasks } }: { status: Status }) {
  const dialog = useParam('do')
  const tables = tasks.flatMap((t) => t.tables ?? []).sort((a, b) => a.table.localeCompare(b.table))
  const more = f.sum(tasks, (t) => t.more_tables ?? 0)
  const shown = tables.find((t) => dialog === `table-${t.topic}`)
  if (tables.length === 0) return null
  return (
    <Section title="Tables">
      <Table
        label="Tables"
        className="inset"
        first={24}
        rows={tables}
        id={(t) => t.topic}
        columns={[
          { title: 'Table', className: 'strong', cell: (t) => t.table },
          { title: 'Topic', className: 'muted', cell: (t) => <Link to={path`/topics/${t.topic}`}>{t.topic}</Link> },
          { title: 'Notes', className: 'muted', cell: (t) => <Summary table={t} /> },
          { title: 'Rows', className: 'num', cell: (t) => f.exact(t.rows) },
          { title: 'Files', className: 'num', cell: (t) => f.exact(t.files + (t.delete_files ?? 0)) },
          { title: 'Size', className: 'num', cell: (t) => f.bytes(t.bytes) },
          {
            title: 'Last commit',
            className: 'muted num',
            cell: (t) => (t.last_commit ? f.ago(t.last_commit) : 'none yet'),
          },
          {
            title: 'Actions',
            untitled: true,
            className: 'num',
            cell: (t) => <RowButton label="Read it…" name={t.table} run={openDialog(`table-${t.topic}`)} />,
          },
        ]}
      />
      {more > 0 && <p className="faint">The metrics have {f.plural(more, 'more table')}.</p>}
      {shown && <Details table={shown} />}
    </Section>
  )
}

function Summary({ table: t }: { table: SinkTable }) {
  if (t.stopped) return <span className="state bad">Stopped</span>
  if (t.progress) return f.capital(t.progress)
  if (t.warnings) return <span className="state warn">{f.plural(t.warnings.length, 'warning')}</span>
  const misfits = f.sum(Object.values(t.misfits ?? {}), (n) => n)
  const notes = [
    t.missing && `lacks up to ${f.plural(t.missing, 'record')}`,
    t.skipped && `skipped ${f.plural(t.skipped, 'bad record')}`,
    misfits && `${f.plural(misfits, 'value')} in _rest`,
    t.notes && f.plural(t.notes.length, 'note'),
  ]
  return f.capital(notes.filter(Boolean).join(', '))
}

function notesOf(t: SinkTable) {
  const notes = [...(t.warnings ?? []), ...(t.notes ?? [])].map(f.sentence)
  if (t.missing) {
    const gaps = (t.gaps ?? []).map((g) => `${g.from} to ${g.to - 1} of partition ${g.partition}`).join(', ')
    const records = f.plural(t.missing, 'record')
    notes.push(`It lacks up to ${records} that the topic had already deleted, most recently the offsets ${gaps}.`)
  }
  if (t.misfits) {
    const counts = Object.entries(t.misfits).map(([column, n]) => `${f.exact(n)} of ${column}`)
    notes.push(`It has values in _rest that fit no column: ${counts.join(', ')}.`)
  }
  if (t.skipped) notes.push(`It has skipped ${f.plural(t.skipped, 'bad record')}. The worker's log says why.`)
  if (t.tombstones) notes.push(`It leaves out ${f.plural(t.tombstones, 'tombstone')}.`)
  return notes
}

function Details({ table }: { table: SinkTable }) {
  return (
    <Dialog title={table.table} close={closeDialog}>
      <p>{table.query ? 'To read the table in DuckDB:' : 'The connector creates the table for its first row.'}</p>
      {table.query && <Command text={table.query} />}
      {notesOf(table).map((text) => (
        <p className="wrap" key={text}>
          {text}
        </p>
      ))}
    </Dialog>
  )
}
