// The page of a connector that is a continuous query.

import { Pause, Pencil, Play, RotateCw, Trash2 } from 'lucide-react'
import { send, useLive, useSession } from '../api/client'
import { type Config, failures, type QueryStatus, type Status, stateOf } from '../api/connect'
import type { Cluster, ConnectorActivity, List, QueryTopics } from '../api/types'
import * as f from '../lib/format'
import { go, Link, path, useParam, withParams } from '../lib/router'
import { Confirm, openDialog } from '../parts/dialog'
import { MapLink } from '../parts/flow'
import { Menu } from '../parts/menu'
import { Figure, Head, Section } from '../parts/page'
import { Note } from '../parts/state'
import { lagText, useOffsets } from './connector-progress'
import { TaskProblems, Tasks, Warnings } from './connector-tasks'
import { activityPath, Flow, Trouble, useControl } from './connectors'
import { FixQuery } from './query-fix'
import { CancelRebuild, RebuildNote } from './query-rebuild'
import { LatestResults } from './query-results'
import { Steps } from './query-steps'
import { SqlText } from './sql-editor'

export function QueryPage({ status }: { status: Status }) {
  const { name } = status
  const to = path`/connect/connectors/${name}`
  const session = useSession()
  const dialog = useParam('do')
  const config = useLive<Config>(session.may.includes('alter') && `${to}/config`, { every: 10_000 }).data
  // A new query may be missing from the node's snapshot, unless the request names it.
  const activities = useLive<List<ConnectorActivity>>(withParams(activityPath, { expect: name })).data
  const activity = activities?.items.find((a) => a.name === name)
  const topics = activity?.query
  const group = useLive<Cluster>('/v1/cluster').data?.queries.find((q) => q.name === name)?.group
  const [word, tone] = stateOf(status)
  const fix = failures(status)[0]?.failure?.fixes?.find((_, i) => dialog === `fix-${i}`)
  const text = (
    <span className="bar" style={{ gap: 16 }}>
      <span className={`state ${tone}`}>{word}</span>
      <Flow connector={{ status }} activity={activity} />
    </span>
  )
  return (
    <>
      <Head title={name} text={text}>
        {group && (
          <Link className="button" to={path`/consumers/${group}`}>
            Offsets
          </Link>
        )}
        <MapLink id={`connector:${name}`} />
        {session.can('alter') && <Actions name={name} isHalted={word === 'Paused' || word === 'Stopped'} />}
      </Head>
      <Figures status={status} activity={activity} />
      {status.rebuild && <RebuildNote rebuild={status.rebuild} />}
      {failures(status).length > 0 && <Trouble status={status} />}
      <TaskProblems status={status} />
      <Warnings status={status} />
      <Notes status={status} />
      {config && (
        <Section title={status.rebuild ? 'SQL of the new version' : 'SQL'}>
          <SqlText text={config.sql} />
        </Section>
      )}
      <Steps status={status} />
      {topics && session.has('messages') && <LatestResults query={name} topic={topics.output} />}
      <div className="two">
        <Tasks status={status} />
        {topics && <Topics topics={topics} />}
      </div>
      {dialog === 'cancel' && config && <CancelRebuild name={name} config={config} />}
      {fix && config && <FixQuery name={name} sql={config.sql} fix={fix} />}
      {dialog === 'drop' && (
        <Confirm
          title={`Drop ${name}`}
          label="Drop the query"
          command={f.shell('gregor', 'connector', 'delete', name)}
          change={() => send('DELETE', to)}
          done={() => go('/queries', true)}
        >
          The query stops, and its state and internal topics are deleted. Its output stays.
        </Confirm>
      )}
    </>
  )
}

function Actions({ name, isHalted }: { name: string; isHalted: boolean }) {
  const control = useControl(name)
  return (
    <>
      <button
        type="button"
        className="button"
        disabled={control.busy}
        onClick={isHalted ? control.resume : control.pause}
      >
        {isHalted ? <Play /> : <Pause />}
        {isHalted ? 'Resume' : 'Pause'}
      </button>
      {useSession().has('sql') && (
        <Link className="button" to={withParams('/sql', { edit: name })}>
          <Pencil />
          Edit
        </Link>
      )}
      <Menu
        label="More actions"
        items={[
          { label: 'Restart', icon: RotateCw, run: control.restart },
          { label: 'Drop the query…', icon: Trash2, run: openDialog('drop') },
        ]}
      />
    </>
  )
}

/** Figures adds up the tasks. Their counts begin when they start, and a task that does not run has none. */
function Figures({ status, activity }: { status: Status; activity?: ConnectorActivity }) {
  const lag = useOffsets(status.name)?.lag
  const reports = status.tasks.flatMap((t) => t.query ?? [])
  const total = (field: Exclude<keyof QueryStatus, 'notes' | 'steps'>) => f.sum(reports, (report) => report[field] ?? 0)
  const losses = (n: number, label: string) => <Figure value={f.count(n)} label={label} tone={n ? 'warn' : ''} />
  const lookups = total('lookups')
  return (
    <>
      <div className="figures of-query">
        <Figure value={f.known(activity?.read, f.rate)} unit="/s" label="records read" />
        <Figure value={f.known(activity?.records, f.rate)} unit="/s" label="results written" />
        <Figure value={lagText(lag)} label="lag, in records" />
        {reports.length > 0 && (
          <>
            <Figure value={f.bytes(total('state_bytes'))} label="state on disk" />
            {losses(total('late'), 'late')}
            {losses(total('skipped'), 'skipped')}
          </>
        )}
        {total('missed') > 0 && losses(total('missed'), 'deleted unread')}
        {total('expired') > 0 && (
          <Figure value={f.count(total('expired'))} label={total('expired') === 1 ? 'expired key' : 'expired keys'} />
        )}
        {lookups > 0 && (
          <Figure value={f.count(total('lookup_misses'))} label={`misses in ${f.plural(lookups, 'lookup')}`} />
        )}
        {total('lookups_waiting') > 0 && <Figure value={f.count(total('lookups_waiting'))} label="waiting for a row" />}
      </div>
      {lag?.error && <p className="muted wrap">The lag is unknown: {lag.error}.</p>}
    </>
  )
}

function Notes({ status }: { status: Status }) {
  const notes = new Set(status.tasks.flatMap((t) => t.query?.notes ?? []))
  return (
    <div className="stack remarks">
      {[...notes].map((text) => (
        <Note key={text} tone="">
          {f.sentence(text)}
        </Note>
      ))}
    </div>
  )
}

function Topics({ topics }: { topics: QueryTopics }) {
  const link = (topic: string, role: string) => (
    <Link key={topic} className="button small" to={path`/topics/${topic}`}>
      {topic}
      <span className="faint">{role}</span>
    </Link>
  )
  return (
    <Section title="Topics">
      <div className="members">
        {topics.inputs.map((topic) => link(topic, 'input'))}
        {link(topics.output, 'output')}
        {topics.dead_letters && link(topics.dead_letters, 'dead letters')}
      </div>
    </Section>
  )
}
