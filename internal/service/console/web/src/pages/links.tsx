import { useLive } from '../api/client'
import type { LinkSummary, List } from '../api/types'
import * as f from '../lib/format'
import { Link, path } from '../lib/router'
import { Head } from '../parts/page'
import { Await, Empty, type Tone } from '../parts/state'
import { type Column, Table } from '../parts/table'

const tones: Record<string, Tone> = { paused: 'off', failed: 'bad', unlinked: 'warn' }

export const LinkState = ({ state }: { state: string }) => (
  <span className={`state ${tones[state] ?? ''}`}>{f.capital(state.replace('_', ' '))}</span>
)

export const lagText = ({ lag }: { lag: number | null }) => (lag === null ? 'unknown' : f.exact(lag))

const columns: Column<LinkSummary>[] = [
  { title: 'Link', className: 'name', cell: (l) => <Link to={path`/links/${l.name}`}>{l.name}</Link> },
  {
    title: 'State',
    cell: (l) => (l.error ? <span className="state warn">No contact</span> : <LinkState state={l.state} />),
  },
  { title: 'From', className: 'muted prose roomy', cell: (l) => l.from },
  { title: 'Topics', className: 'num', cell: (l) => f.exact(l.topics) },
  { title: 'Stopped', className: 'num', cell: (l) => f.exact(l.stopped) },
  { title: 'Lag', className: 'num', cell: lagText },
]

export function Links() {
  return (
    <>
      <Head title="Links" text="A link copies another cluster with the same offsets, to move it or as its standby." />
      <Await query={useLive<List<LinkSummary>>('/v1/links')}>
        {({ items }) =>
          items.length === 0 ? (
            <Empty title="There is no link" command="gregor link create old --from old:9092" />
          ) : (
            <Table label="Links" className="rows" rows={items} id={(l) => l.name} columns={columns} />
          )
        }
      </Await>
    </>
  )
}
