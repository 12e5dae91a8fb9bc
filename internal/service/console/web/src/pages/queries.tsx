// The list of continuous queries.

import { Plus } from 'lucide-react'
import { Fragment } from 'react'
import { useLive, useSession } from '../api/client'
import { type Connector, failures, type Status, stateOf } from '../api/connect'
import type { ConnectorActivity, Problem, Problems } from '../api/types'
import * as f from '../lib/format'
import { Link, path, useParam } from '../lib/router'
import { Filter, matches } from '../parts/form'
import { Head } from '../parts/page'
import { problemsPath, toneOf } from '../parts/problem'
import { useQueryOf } from '../parts/query-name'
import { Await, Empty, NothingFound } from '../parts/state'
import { type Column, Table } from '../parts/table'
import { connectorsPath, headline, rank, useActivities } from './connectors'
import { rebuildTag, rebuildText } from './query-rebuild'

interface Row {
  status: Status
  activity?: ConnectorActivity
  /** The worst first. */
  problems: Problem[]
}

const topicLink = (topic: string, i = 0) => (
  <Fragment key={topic}>
    {i > 0 && ', '}
    <Link to={path`/topics/${topic}`}>{topic}</Link>
  </Fragment>
)

function State({ status }: { status: Status }) {
  const [word, tone] = stateOf(status)
  return (
    <>
      <span className={`state ${tone}`}>{word}</span>{' '}
      {status.rebuild && (
        <span className="tag" title={rebuildText(status.rebuild)}>
          {rebuildTag(status.rebuild)}
        </span>
      )}
    </>
  )
}

function Behind({ activity, problems }: Row) {
  const isBehind = problems.some((p) => p.kind === 'group_behind')
  return <span className={isBehind ? 'strong warn' : ''}>{f.known(activity?.lag_seconds, f.seconds)}</span>
}

/** A task reports a failure or a warning at once, but it becomes a problem only with the next snapshot. */
function Trouble({ status, problems: [worst] }: Row) {
  const failure = failures(status)[0]?.failure?.cause
  const text = failure ?? status.tasks.flatMap((t) => t.warnings ?? [])[0] ?? worst?.cause
  if (!text) return null
  return (
    <span className={failure ? 'bad' : worst ? toneOf(worst) : 'warn'} title={text}>
      {f.capital(text)}
    </span>
  )
}

const columns: Column<Row>[] = [
  {
    title: 'Query',
    className: 'name',
    cell: (q) => (
      <>
        <Link data-row to={path`/queries/${q.status.name}`}>
          {f.visible(q.status.name)}
        </Link>
        <div className="trouble-below">
          <Trouble {...q} />
        </div>
      </>
    ),
  },
  { title: 'State', cell: (q) => <State status={q.status} /> },
  { title: 'Inputs', className: 'muted short roomy', cell: (q) => q.activity?.query?.inputs.map(topicLink) },
  {
    title: 'Output',
    className: 'muted short roomy',
    cell: (q) => q.activity?.query && topicLink(q.activity.query.output),
  },
  { title: 'Results/s', className: 'num roomy', cell: (q) => f.known(q.activity?.records, f.rate) },
  { title: 'Time lag', className: 'num', cell: (q) => <Behind {...q} /> },
  {
    title: 'Lag',
    className: 'num roomy',
    cell: ({ activity }) => f.known(activity?.lag, (lag) => f.amount(lag, !!activity?.lag_up_to, false)),
  },
  { title: 'Problem', className: 'after trouble-line roomy', width: '30%', cell: (q) => <Trouble {...q} /> },
]

export function QueriesPage() {
  const session = useSession()
  const activities = useActivities()
  const problems = useLive<Problems>(problemsPath).data?.items ?? []
  const queryOf = useQueryOf()
  const q = useParam('q')
  const ownerOf = ({ subject: { kind, name } }: Problem) => (kind === 'connector' ? name : queryOf(name)?.name)
  const rowOf = ({ status }: Connector): Row => ({
    status,
    activity: activities.get(status.name),
    problems: problems.filter((p) => ownerOf(p) === status.name),
  })
  const isFound = ({ status, activity }: Row) =>
    matches(q, status.name, activity?.query?.output ?? '', ...(activity?.query?.inputs ?? []))
  return (
    <Await page query={useLive<Record<string, Connector>>(connectorsPath(session.may))}>
      {(byName) => {
        const all = Object.values(byName).filter((c) => c.status.is_query)
        const rows = all
          .sort((a, b) => rank(a) - rank(b))
          .map(rowOf)
          .filter(isFound)
        return (
          <>
            <Head
              title={headline(all, 'query', 'queries')}
              text="A continuous query runs on the nodes, and writes its results to a topic."
            >
              {session.has('sql') && session.can('alter') && (
                <Link className="button primary" to="/sql">
                  <Plus />
                  New query
                </Link>
              )}
            </Head>
            {all.length === 0 ? (
              <Empty
                title="Start one on the SQL page"
                text="Or with a command such as this:"
                command={`gregor sql "CREATE TABLE eu AS SELECT * FROM orders WHERE region = 'EU'"`}
              />
            ) : (
              <div className="bar">
                <Filter label="Filter by name or topic" />
              </div>
            )}
            {rows.length > 0 && (
              <Table
                label="Queries"
                className="rows fits"
                rows={rows}
                id={(row) => row.status.name}
                columns={columns}
              />
            )}
            {rows.length === 0 && all.length > 0 && <NothingFound what="query" filter={q} />}
          </>
        )
      }}
    </Await>
  )
}
