import { useList, useLive, useSession } from '../api/client'
import type { Cluster, Group } from '../api/types'
import * as f from '../lib/format'
import { address, Link, path, setParams } from '../lib/router'
import { useStore } from '../lib/store'
import { Spark } from '../parts/chart'
import { Filter, Select } from '../parts/form'
import { Head } from '../parts/page'
import { useQueryOf } from '../parts/query-name'
import { Await, NoneVisible, NothingFound } from '../parts/state'
import { type Column, Table } from '../parts/table'

export const groupsQuery = (search: URLSearchParams) => ({
  q: search.get('q') ?? '',
  sort: search.get('sort') ?? '-lag_seconds',
  state: search.get('state') ?? '',
})

export function GroupState({ state, behind }: { state: string; behind: boolean }) {
  const idle = state === 'Empty' || state === 'Dead'
  const word = idle ? 'No members' : state !== 'Stable' ? 'Rebalancing' : behind ? 'Behind' : 'Reading'
  return (
    <span className={`state ${behind ? 'warn' : idle ? 'off' : ''}`} title={state}>
      {word}
    </span>
  )
}

function GroupName({ group: g }: { group: Group }) {
  const query = useQueryOf()(g.name)
  const own = g.application ? path`/applications/${g.name}` : path`/consumers/${g.name}`
  const hasPage = useSession().has('connectors')
  const tag = query ? 'query' : g.application ? 'application' : ['share', 'streams'].includes(g.type) && g.type
  return (
    <>
      <Link data-row to={query && hasPage ? path`/queries/${query.name}` : own}>
        {query?.name ?? g.name}
      </Link>{' '}
      {tag && <span className="tag">{tag}</span>}
    </>
  )
}

/** inputsOf leaves out the internal topics of a query. */
export const inputsOf = (g: Group) =>
  g.topics.filter((topic) => !(g.name.startsWith('sql-') && topic.startsWith(`${g.name}-`)))

export const groupColumns = {
  name: {
    title: 'Consumer group',
    className: 'name',
    cell: (g) => <GroupName group={g} />,
  },
  trend: {
    title: 'Last hour',
    className: 'roomy',
    cell: (g) => <Spark values={g.trend} colour={g.behind ? 'warn-mark' : 'ink-3'} />,
  },
  behind: {
    title: 'Time lag',
    className: 'num',
    cell: (g) => <span className={g.behind ? 'strong warn' : ''}>{f.known(g.lag_seconds, f.seconds)}</span>,
  },
  records: { title: 'Records', className: 'num', cell: (g) => f.lag(g) },
} satisfies Record<string, Column<Group>>

const columns: Column<Group>[] = [
  { ...groupColumns.name, sort: 'name' },
  { title: 'State', className: 'roomy', cell: (g) => <GroupState state={g.state} behind={g.behind} /> },
  { title: 'Reads', className: 'muted short roomy', cell: (g) => f.some(inputsOf(g)) },
  { title: 'Members', className: 'num roomy', sort: '-members', cell: (g) => f.exact(g.members) },
  { title: 'Read/s', className: 'num roomy', cell: (g) => f.known(g.read, f.rate) },
  { ...groupColumns.trend, className: 'after roomy', width: 120 },
  { ...groupColumns.behind, sort: '-lag_seconds' },
  { ...groupColumns.records, title: 'Lag', sort: '-lag' },
]

const states = [
  ['', 'Any state'],
  ['Stable', 'With members'],
  ['Empty', 'Without members'],
] as const

function behindText({ groups_behind: urgent, groups_lagging: all }: Cluster) {
  if (all <= urgent) return `${urgent ? f.exact(urgent) : 'none'} behind`
  return `${f.exact(all)} behind${urgent ? `, ${f.plural(urgent, 'needs', 'need')} attention` : ''}`
}

export function Groups() {
  const params = groupsQuery(useStore(address).search)
  const [groups, more] = useList<Group>('/v1/groups', params)
  const c = useLive<Cluster>('/v1/cluster').data
  const title = c?.groups ? `${f.plural(c.groups, 'consumer group')}, ${behindText(c)}` : 'Consumers'
  return (
    <>
      <Head title={title} text="Time lag is how long the oldest unread record has been waiting." />
      <div className="bar">
        <Filter label="Filter by name" />
        <Select label="State" value={params.state} options={states} set={(state) => setParams({ state })} />
      </div>
      <Await query={groups}>
        {({ items, total, nearest }) => {
          if (total > 0)
            return (
              <Table
                label="Consumer groups"
                className="rows fits"
                rows={items}
                id={(g) => g.name}
                columns={columns}
                sort={params.sort}
                total={total}
                more={more}
              />
            )
          if (params.q || params.state) return <NothingFound what="group" filter={params.q} nearest={nearest} />
          return (
            <NoneVisible
              what="consumer groups"
              title="No consumer groups yet"
              text="A group appears when its first consumer connects. This command starts one:"
              command="gregor consume orders -g readers --from-beginning"
            />
          )
        }}
      </Await>
    </>
  )
}
