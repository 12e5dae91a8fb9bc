import { ChevronRight, Plus, RotateCw } from 'lucide-react'
import { Fragment } from 'react'
import { send, useChange, useLive, useSession } from '../api/client'
import { type Connector, endsOf, failures, type Status, stateOf } from '../api/connect'
import type { Group, List } from '../api/types'
import * as f from '../lib/format'
import { Link, path, setParams, useParam } from '../lib/router'
import { Filter, matches, Select } from '../parts/form'
import { Head } from '../parts/page'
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

function headline(all: Connector[]) {
  const bad = all.filter(failed).length
  const running = all.filter((c) => stateOf(c.status)[1] === '').length
  if (all.length === 0) return 'No connectors yet'
  const state = bad ? `${bad} with a failure` : `${running === all.length && running > 1 ? 'all' : running} running`
  return `${f.plural(all.length, 'connector')}, ${state}`
}

export function Connectors() {
  const session = useSession()
  const [q, state] = [useParam('q'), useParam('state')]
  const query = useLive<Record<string, Connector>>(
    `/connect/connectors?expand=status${session.may.includes('alter') ? '&expand=info' : ''}`,
  )
  return (
    <Await page query={query}>
      {(byName) => {
        const all = Object.values(byName).sort((a, b) => Number(failed(b)) - Number(failed(a)))
        const shown = all
          .filter((c) =>
            matches(q, c.status.name, c.status.type, ...(c.info ? endsOf(c.status.type, c.info.config) : [])),
          )
          .filter((c) => !state || (stateOf(c.status)[1] || 'running') === state)
        return (
          <>
            <Head
              title={headline(all)}
              text="Connectors copy records from and to other systems. They run in the nodes themselves."
            >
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
                {shown.length > 0 ? <Rows connectors={shown} /> : <NothingFound what="connector" filter={q} />}
              </>
            )}
          </>
        )
      }}
    </Await>
  )
}

export function Flow({ connector: { status, info } }: { connector: Connector }) {
  if (!info) return status.type
  const [from, to] = endsOf(status.type, info.config)
  return (
    <span className="flow">
      <span className="cut">{from}</span>
      <ChevronRight className="s" role="img" aria-hidden={false} aria-label="to" />
      <span className="cut">{to}</span>
    </span>
  )
}

function Rows({ connectors }: { connectors: Connector[] }) {
  // A sink reads with a consumer group, which knows its rate and its lag.
  const groups = useLive<List<Group>>('/v1/groups?q=connect-&limit=1000').data?.items
  const groupOf = (c: Connector) => groups?.find((g) => g.name === `connect-${c.status.name}`)
  const measured = connectors.some(groupOf)
  return (
    <Scroll>
      <table className="table connectors" aria-label="Connectors">
        <thead>
          <tr>
            <th style={{ width: 206 }}>Name</th>
            <th>From and to</th>
            <th style={{ width: 134 }}>State</th>
            <th>Tasks</th>
            {measured && (
              <>
                <th className="num">Read/s</th>
                <th className="num">Behind</th>
              </>
            )}
          </tr>
        </thead>
        <tbody>
          {connectors.map((c) => {
            const { name, tasks } = c.status
            const [word, tone] = stateOf(c.status)

            return (
              <Fragment key={name}>
                <tr className={failed(c) ? 'open' : ''}>
                  <td className="name">
                    <Link data-row to={path`/connectors/${name}`}>
                      {name}
                    </Link>
                  </td>
                  <td className="muted">
                    <Flow connector={c} />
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
                  {measured && <Progress group={groupOf(c)} />}
                </tr>
                {failed(c) && (
                  <tr>
                    <td colSpan={measured ? 6 : 4}>
                      <Trouble status={c.status} />
                    </td>
                  </tr>
                )}
              </Fragment>
            )
          })}
        </tbody>
      </table>
    </Scroll>
  )
}

function Progress({ group }: { group?: Group }) {
  return (
    <>
      <td className="num">{group && f.known(group.read, f.rate)}</td>
      <td className={group?.behind ? 'num strong warn' : 'num'}>{group && f.known(group.lag_seconds, f.seconds)}</td>
    </>
  )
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

/** Trouble shows why a connector has failed, beside the buttons that help. */
export function Trouble({ status }: { status: Status }) {
  const control = useControl(status.name)
  const [first, ...others] = failures(status)
  const [cause, ...lines] = (first.trace ?? 'no cause was reported').trim().split('\n')
  const running = status.tasks.filter((t) => t.state === 'RUNNING').length
  const what = first.id === undefined ? 'The connector' : `Task ${first.id}`
  return (
    <div className="trouble">
      <div className="cause">
        <div>
          <span className="strong">
            {what} failed: {cause.slice(0, 500)}
          </span>
          <p>
            It ran on {first.worker_id}.{' '}
            {others.length > 0 && `${f.plural(others.length, 'other task has', 'other tasks have')} failed too. `}
            {running > 0 && `${f.plural(running, 'task is', 'tasks are')} still running. `}After a restart, it continues
            from its last saved offset.
          </p>
        </div>
        {useSession().can('alter') && (
          <div className="bar">
            <button type="button" className="button" disabled={control.busy} onClick={control.restartFailed}>
              <RotateCw />
              {first.id === undefined ? 'Restart' : others.length ? 'Restart tasks' : 'Restart task'}
            </button>
            <Link className="button" to={path`/connectors/${status.name}?do=edit`}>
              Edit
            </Link>
          </div>
        )}
      </div>
      {lines.length > 0 && (
        <div>
          <h2>Cause</h2>
          <ol>
            {lines.slice(0, 12).map((line, i) => (
              <li key={i}>{line}</li>
            ))}
          </ol>
        </div>
      )}
    </div>
  )
}
