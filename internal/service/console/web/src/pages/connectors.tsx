import { ChevronRight, Plus, RotateCw } from 'lucide-react'
import { Fragment } from 'react'
import { send, useChange, useLive, useSession } from '../api/client'
import { type Connector, endsOf, type Failure, failures, type Status, stateOf } from '../api/connect'
import type { ConnectorActivity, Group, List, Problems, Series } from '../api/types'
import * as f from '../lib/format'
import { Link, path, setParams, useParam, withParams } from '../lib/router'
import { Spark, seriesPath } from '../parts/chart'
import { Opener } from '../parts/dialog'
import { Filter, matches, Select } from '../parts/form'
import { Head } from '../parts/page'
import { problemsPath } from '../parts/problem'
import { Await, NothingFound } from '../parts/state'
import { Scroll } from '../parts/table'
import { toast, toastError } from '../parts/toast'
import { Kinds } from './connector-form'

const states = [
  ['', 'Any state'],
  ['bad', 'Failed'],
  ['running', 'Running'],
  ['off', 'Paused or stopped'],
] as const

const failed = (c: Connector) => failures(c.status).length > 0

export const rank = (c: Connector) => ['bad', '', 'off'].indexOf(stateOf(c.status)[1])

export function headline(all: Connector[], one: string, many: string) {
  const counted = f.plural(all.length, one, many)
  const bad = all.filter(failed).length
  const running = all.filter((c) => stateOf(c.status)[1] === '').length
  if (all.length === 0) return `No ${many} yet`
  if (all.some((c) => c.status.not_checked)) return `${counted}, state unknown`
  const state = bad
    ? `${bad === 1 ? 'one' : bad} with a failure`
    : `${running === all.length && running > 1 ? 'all' : running} running`
  return `${counted}, ${state}`
}

export const activityPath = '/v1/connectors'

/** For administrators, the request includes each connector's settings, which name its source and destination. */
export const connectorsPath = (may: string[]) =>
  `/connect/connectors?expand=status&expand=check${may.includes('alter') ? '&expand=info' : ''}`

type Activities = Map<string, ConnectorActivity>

export function useActivities(): Activities {
  return new Map(useLive<List<ConnectorActivity>>(activityPath).data?.items.map((a) => [a.name, a]))
}

function summary(all: Connector[], activities: Activities) {
  const rate = (type: string) =>
    f.sum(all, (c) => (kindOf(c.status) === type ? (activities.get(c.status.name)?.records ?? 0) : 0))
  if (rate('source') + rate('sink') === 0)
    return 'Connectors copy records from and to other systems. They run in the nodes themselves.'
  const [into, out] = ['source', 'sink'].map((type) => f.rate(rate(type)))
  return `They run in the nodes themselves. ${into} records/s come in, ${out} go out.`
}

export function Connectors() {
  const session = useSession()
  const activities = useActivities()
  const [q, state] = [useParam('q'), useParam('state')]
  const query = useLive<Record<string, Connector>>(connectorsPath(session.may))
  return (
    <Await page query={query}>
      {(byName) => {
        const all = Object.values(byName)
          .filter((c) => !c.status.is_query)
          .sort((a, b) => rank(a) - rank(b))
        const shown = all
          .filter((c) =>
            matches(q, c.status.name, kindOf(c.status), ...(endsOfAny(c, activities.get(c.status.name)) ?? [])),
          )
          .filter((c) => !state || (stateOf(c.status)[1] || 'running') === state)
        return (
          <>
            <Head title={headline(all, 'connector', 'connectors')} text={summary(all, activities)}>
              {session.can('alter') && all.length > 0 && (
                <Link className="button primary" to="/create/connector">
                  <Plus />
                  New connector
                </Link>
              )}
            </Head>
            {all.length === 0 ? (
              session.can('alter') && <Kinds />
            ) : (
              <>
                <div className="bar">
                  <Filter label="Filter by name, kind or topic" />
                  <Select label="State" value={state} options={states} set={(s) => setParams({ state: s })} />
                </div>
                {shown.length > 0 ? (
                  <Rows connectors={shown} activities={activities} />
                ) : (
                  <NothingFound what="connector" filter={q} />
                )}
              </>
            )}
          </>
        )
      }}
    </Await>
  )
}

const kindOf = (status: Status) => (status.is_query ? 'query' : status.type)

/** endsOfAny is like endsOf, but also knows queries, whose topics need no permission to see their settings. */
function endsOfAny({ status, info }: Connector, activity?: ConnectorActivity) {
  if (!status.is_query) return info && endsOf(status.type, info.config)
  const topics = activity?.query
  return topics && [f.some(topics.inputs), topics.output]
}

export function Flow({ connector, activity }: { connector: Connector; activity?: ConnectorActivity }) {
  const { status } = connector
  const ends = endsOfAny(connector, activity)
  if (!ends) return kindOf(status)
  const [from, to] = ends
  return (
    <span className="flow">
      <span className="cut">{from}</span>
      <ChevronRight className="s" role="img" aria-hidden={false} aria-label="to" />
      <span className="cut">{to}</span>
    </span>
  )
}

/** Each trend chart takes a separate request, so only this many rows get a chart. */
const trends = 30

function Rows({ connectors, activities }: { connectors: Connector[]; activities: Activities }) {
  const groups = useLive<List<Group>>('/v1/groups?q=connect-&limit=1000').data?.items
  return (
    <Scroll>
      <table className="table connectors" aria-label="Connectors">
        <thead>
          <tr>
            <th style={{ width: 206 }}>Name</th>
            <th>From and to</th>
            <th style={{ width: 134 }}>State</th>
            <th style={{ width: 76 }}>Tasks</th>
            <th style={{ width: 100 }}>Last hour</th>
            <th className="num" style={{ width: 110 }}>
              Records/s
            </th>
            <th className="num" style={{ width: 100 }}>
              Lag
            </th>
            <th className="num" style={{ width: 90 }} title="Records skipped because of errors since the tasks started">
              Skipped
            </th>
          </tr>
        </thead>
        <tbody>
          {connectors.map((c, i) => (
            <Fragment key={c.status.name}>
              <Row
                connector={c}
                activity={activities.get(c.status.name)}
                group={groups?.find((g) => g.name === groupOf(c.status))}
                trend={i < trends}
              />
              {failed(c) && (
                <tr>
                  <td colSpan={8}>
                    <Trouble status={c.status} listed />
                  </td>
                </tr>
              )}
            </Fragment>
          ))}
        </tbody>
      </table>
    </Scroll>
  )
}

const groupOf = (status: Status) => `connect-${status.name}`

function Row(p: { connector: Connector; activity?: ConnectorActivity; group?: Group; trend: boolean }) {
  const { connector: c, activity, group } = p
  const { name, tasks } = c.status
  const state = stateOf(c.status)
  const [word, tone] = state[1] === '' && activity?.skipped ? ['Skips records', 'warn'] : state
  const behind = activity?.lag_seconds && failed(c) ? 'strong bad' : group?.behind ? 'strong warn' : ''
  return (
    <tr className={failed(c) ? 'open' : ''}>
      <td className="name">
        <Link data-row to={path`/connectors/${name}`}>
          {name}
        </Link>
      </td>
      <td className="muted">
        <Flow connector={c} activity={activity} />
      </td>
      <td>
        <span className={`state ${tone}`}>{word}</span>
      </td>
      <td>
        <span className="tasks" role="img" aria-label={f.plural(tasks.length, 'task')}>
          {tasks.slice(0, 16).map((t) => (
            <i key={t.id} className={t.state === 'FAILED' ? 'bad' : t.state === 'RUNNING' ? '' : 'off'} />
          ))}
          {tasks.length > 16 && <span className="faint">+{tasks.length - 16}</span>}
        </span>
      </td>
      <td>{p.trend && tone !== 'off' && <Trend connector={c} group={group} />}</td>
      <td className="num">{tone !== 'off' && activity && f.rate(activity.records)}</td>
      <td className={`num ${behind}`}>{c.status.type === 'sink' && f.known(activity?.lag_seconds, f.seconds)}</td>
      <td className={activity?.skipped ? 'num strong warn' : 'num muted'}>
        {tone !== 'off' && activity && f.exact(activity.skipped)}
      </td>
    </tr>
  )
}

/** Trend shows what a sink's group has read or, for a source with a single topic, what was written to that topic. */
function Trend({ connector: c, group }: { connector: Connector; group?: Group }) {
  const topic = c.status.type === 'source' && (c.info?.config['kafka.topic'] ?? c.info?.config.topic)
  const to = group ? seriesPath('read', { group: group.name }) : !!topic && seriesPath('records_in', { topic })
  const [values] = Object.values(useLive<Series>(to, { every: 10_000 }).data?.values ?? {})
  return <Spark values={values ?? []} colour={failed(c) ? 'bad-mark' : 'accent'} />
}

/** useControl pauses, resumes, stops or restarts a connector. */
export function useControl(name: string) {
  const to = path`/connect/connectors/${name}`
  const change = useChange(([method, action]: string[]) => send(method, `${to}/${action}`))
  const run = (method: string, action: string, report: string) => () =>
    change.mutate([method, action], { onSuccess: () => toast(`${name} is ${report}.`), onError: toastError })
  return {
    busy: change.isPending,
    pause: run('PUT', 'pause', 'pausing'),
    resume: run('PUT', 'resume', 'resuming'),
    stop: run('PUT', 'stop', 'stopping'),
    restart: run('POST', 'restart?includeTasks=true', 'restarting'),
    restartFailed: run('POST', 'restart?includeTasks=true&onlyFailed=true', 'restarting'),
  }
}

/** Trouble shows why a connector or a query has failed, beside the buttons that help. In a list, it adds Pause. */
export function Trouble({ status, listed }: { status: Status; listed?: boolean }) {
  const [first, ...others] = failures(status)
  const failure = first.failure ?? { cause: 'no cause was reported' }
  const running = status.tasks.filter((t) => t.state === 'RUNNING').length
  const what = status.is_query ? 'The query' : first.id === undefined ? 'The connector' : `Task ${first.id}`
  return (
    <div className="trouble">
      <div className="cause">
        <div>
          <span className="strong">
            {what} failed: {failure.cause.replace(/\.?$/, '.')}
          </span>
          <p>
            {others.length > 0 && `${f.plural(others.length, 'other task has', 'other tasks have')} failed too. `}
            {running > 0 && `${f.plural(running, 'task is', 'tasks are')} still running. `}
            {failure.recurs
              ? 'A restart alone would fail again.'
              : 'After a restart, it continues from its last saved offset.'}
          </p>
        </div>
        {useSession().can('alter') && <Remedies status={status} failure={failure} listed={listed} />}
      </div>
      <div className="wide">
        <div>
          {failure.remedies && <h2>What to do</h2>}
          {failure.remedies?.map((remedy) => (
            <p key={remedy}>{f.capital(remedy)}</p>
          ))}
          <details open={!failure.remedies}>
            <summary>The whole error</summary>
            <pre>{first.trace?.slice(0, 10_000)}</pre>
          </details>
        </div>
        <Circumstances status={status} failure={failure} worker={first.worker_id} />
      </div>
    </div>
  )
}

function Remedies({ status, failure, listed }: { status: Status; failure: Failure; listed?: boolean }) {
  const control = useControl(status.name)
  const hasSql = useSession().has('sql')
  const [first, ...others] = failures(status)
  const edit = status.is_query
    ? hasSql && withParams('/sql', { edit: status.name })
    : path`/connectors/${status.name}?do=edit`
  return (
    <div className="bar">
      {hasSql &&
        failure.fixes?.map((fix, i) => (
          <Opener key={fix.label} dialog={`fix-${i}`}>
            {fix.label}…
          </Opener>
        ))}
      {!failure.recurs && (
        <button type="button" className="button" disabled={control.busy} onClick={control.restartFailed}>
          <RotateCw />
          {first.id === undefined ? 'Restart' : others.length ? 'Restart tasks' : 'Restart task'}
        </button>
      )}
      {edit && (
        <Link className="button" to={edit}>
          {status.is_query ? 'Change the SQL' : 'Change the settings'}
        </Link>
      )}
      {listed && (
        <button type="button" className="button" disabled={control.busy} onClick={control.pause}>
          Pause
        </button>
      )}
    </div>
  )
}

function Circumstances({ status, failure, worker }: { status: Status; failure: Failure; worker: string }) {
  const { record, place } = failure
  const hasMessages = useSession().has('messages')
  const problem = useLive<Problems>(problemsPath).data?.items.find(
    ({ subject }) => subject.kind === 'connector' && subject.name === status.name,
  )
  const activity = useActivities().get(status.name)
  return (
    <div>
      <h2>Where and when</h2>
      <dl className="facts">
        {(record || place) && (
          <>
            <dt>Failed at</dt>
            <dd>
              {record && hasMessages ? (
                <Link to={path`/topics/${record.topic}/${record.partition}/${record.offset}`}>
                  {place ?? `offset ${record.offset} of ${record.topic}/${record.partition}`}
                </Link>
              ) : (
                place
              )}
            </dd>
          </>
        )}
        <dt>Ran on</dt>
        <dd>{worker}</dd>
        {problem && (
          <>
            <dt>Noticed</dt>
            <dd>
              {f.when(problem.since, f.clockSeconds)} {f.zone()}, {f.ago(problem.since)}
            </dd>
          </>
        )}
        {!!activity?.lag && (
          <>
            <dt>Waiting</dt>
            <dd>{f.amount(activity.lag, activity.lag_up_to, false, (n) => f.plural(n, 'record'))}</dd>
          </>
        )}
      </dl>
    </div>
  )
}
