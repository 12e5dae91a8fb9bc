import { Trash2 } from 'lucide-react'
import { useState } from 'react'
import { useLive, useSession } from '../api/client'
import type { GroupDetail, GroupOffset, List, Member, Setting } from '../api/types'
import * as f from '../lib/format'
import { go, Link, path, useParam, withParams } from '../lib/router'
import { Chart, Legend, Range, useSeries } from '../parts/chart'
import { Command } from '../parts/command'
import { ChangeDialog, Opener, openDialog } from '../parts/dialog'
import { MapLink } from '../parts/flow'
import { Menu } from '../parts/menu'
import { Figure, Head, Meter, Section, Tabs } from '../parts/page'
import { Events, Why } from '../parts/problem'
import { Named, useQueryOf } from '../parts/query-name'
import { Await } from '../parts/state'
import { RowButton, Table } from '../parts/table'
import { ApplicationTabs } from './application'
import { MoveOffsets } from './group-offsets'
import { inputsOf } from './groups'
import { Settings } from './topic-config'

export function GroupPage({ name, config }: { name: string; config?: boolean }) {
  return (
    <Await page query={useLive<GroupDetail>(path`/v1/groups/${name}`)}>
      {(group) => <Loaded group={group} config={config} />}
    </Await>
  )
}

function Description({ group: g }: { group: GroupDetail }) {
  const query = useQueryOf()(g.name)
  const inputs = inputsOf(g)
  const topics = inputs.slice(0, 3).map((t, i) => (
    <span key={t}>
      {i > 0 && ', '}
      <Link to={path`/topics/${t}`}>{t}</Link>
    </span>
  ))
  const readers = g.members
    ? `${f.plural(g.members, isQueue(g) ? 'worker' : 'member')} ${g.members === 1 ? 'reads' : 'read'}`
    : 'No members. The group has offsets in'
  return (
    <>
      {isQueue(g) && 'A share group. '}
      {query && (
        <>
          The query <Link to={path`/queries/${query.name}`}>{query.name}</Link> reads as the group {g.name}.{' '}
        </>
      )}
      {readers} {topics.length ? topics : 'no topic'}
      {inputs.length > 3 && ` and ${inputs.length - 3} more`}. Coordinated by node {g.coordinator}
      {g.assignor && `, ${g.assignor}`}.
    </>
  )
}

function Loaded({ group, config }: { group: GroupDetail; config?: boolean }) {
  const session = useSession()
  const dialog = useParam('do')
  const page = path`/consumers/${group.name}`
  const query = useQueryOf()(group.name)
  const movable = session.can('read', group.may) && group.topics.length > 0
  return (
    <>
      <Head title={query?.name ?? group.name} text={<Description group={group} />}>
        <MapLink id={query ? `connector:${query.name}` : `group:${group.name}`} />
        {movable && <Opener dialog="offsets">Reset offsets…</Opener>}
        <Menu
          label="More actions"
          items={[
            session.can('delete', group.may) && { label: 'Delete the group…', icon: Trash2, run: openDialog('delete') },
          ]}
        />
      </Head>
      {group.application && !query && <ApplicationTabs name={group.name} />}
      {hasSettings(group) && (
        <Tabs
          tabs={[
            { to: page, label: 'Progress' },
            { to: `${page}/config`, label: 'Configuration' },
          ]}
        />
      )}
      {config ? <Settings kind="group" name={group.name} may={group.may} /> : <Progress group={group} />}
      {dialog === 'offsets' && movable && <MoveOffsets group={group} />}
      {dialog === 'delete' && (
        <ChangeDialog
          danger
          title={`Delete ${group.name}`}
          label="Delete the group and its offsets"
          method="DELETE"
          path={path`/v1/groups/${group.name}`}
          report={`${group.name} is deleted.`}
          done={() => go('/consumers', true)}
        />
      )}
    </>
  )
}

const isQueue = (g: GroupDetail) => g.type === 'share'
const hasSettings = (g: GroupDetail) => isQueue(g) && g.may.includes('describe_configs')

function Progress({ group }: { group: GroupDetail }) {
  return (
    <>
      <Figures group={group} />
      {group.diagnosis && <Why problem={group.diagnosis} here={path`/consumers/${group.name}`} />}
      <Charts group={group} />
      {group.offsets.length > 0 && <Offsets group={group} />}
      {hasSettings(group) && <DeadLetters group={group} />}
      {group.member_list.length > 0 && <Members group={group} />}
      {group.events.length > 0 && (
        <Section title="What changed">
          <Events label="Changes to the group" events={group.events.slice(0, 10)} />
        </Section>
      )}
    </>
  )
}

function DeadLetters({ group }: { group: GroupDetail }) {
  const settings = useLive<List<Setting>>(path`/v1/groups/${group.name}/config`, { every: false }).data?.items
  const setting = (key: string) => settings?.find((s) => s.key === key)
  const topic = setting('errors.deadletterqueue.topic.name')
  const failed = `A record that is rejected, or that fails ${setting('share.delivery.count.limit')?.value} times,`
  const q = `headers["__dlq.errors.group"] == ${JSON.stringify(group.name)}`
  if (!settings) return null
  return (
    <Section title="Dead letters">
      <div className="narrow">
        <p className="muted" style={{ marginBottom: 8 }}>
          {failed}{' '}
          {topic?.value ? (
            <>
              goes to <Link to={withParams(path`/topics/${topic.value}`, { q })}>{topic.value}</Link>.
            </>
          ) : topic?.source === 'group' ? (
            'is skipped, because the name of the dead letter topic is set to none.'
          ) : (
            'becomes a dead letter.'
          )}{' '}
          <strong>{waitingLetters(group)}</strong> This command returns dead letters to their topic:
        </p>
        <Command text={f.shell('gregor', 'group', 'redrive', group.name)} />
      </div>
    </Section>
  )
}

function waitingLetters({ dead_letters: n, dead_letters_up_to: upTo }: GroupDetail) {
  if (n === null) return 'Their number is unknown.'
  if (n === 0) return 'None is waiting.'
  return `${upTo ? 'Up to ' : ''}${f.count(n)} ${n === 1 ? 'is' : 'are'} waiting.`
}

function Figures({ group: g }: { group: GroupDetail }) {
  const gap = (g.written ?? 0) - (g.read ?? 0)
  return (
    <div className="figures">
      <Figure
        value={f.known(g.lag_seconds, f.seconds)}
        label="behind the newest record"
        tone={g.behind ? 'warn' : ''}
      />
      <Figure value={f.lag(g)} label={g.lag === 1 ? 'record to read' : 'records to read'} />
      <Figure value={f.known(g.written, f.rate)} unit="/s" label="written" />
      <Figure value={f.known(g.read, f.rate)} unit="/s" label="read" />
      {g.diagnosis && g.caught_up_seconds !== null && (
        <Figure value={f.roughly(g.caught_up_seconds * f.second)} label="until it has caught up" />
      )}
      {g.diagnosis && g.caught_up_seconds === null && gap >= 0.05 && (
        <Figure value={`+${f.rate(gap)}`} unit="/s" label="falling behind by" />
      )}
    </div>
  )
}

function Charts({ group }: { group: GroupDetail }) {
  const series = useSeries('written,read,lag_seconds', { group: group.name })
  const rates = [
    { name: 'written', label: 'written', colour: 'ink' },
    { name: 'read', label: 'read', colour: 'accent' },
  ]
  const legend = <Legend items={[...rates, { label: 'falling behind', colour: 'warn-mark', opacity: 0.45 }]} />
  const behind = [
    { name: 'lag_seconds', label: 'behind', colour: group.behind ? 'warn-mark' : 'accent', fill: true, dot: true },
  ]
  return (
    <div className="wide">
      <Section title="Written and read" beside={legend} more="records/s">
        <Chart
          label="Records written and read each second"
          height={178}
          series={series}
          lines={rates}
          unit="records"
          events={group.events}
          band={{ above: 'written', below: 'read', colour: 'warn-mark', opacity: 0.28 }}
        />
      </Section>
      <Section title="Time lag" more={<Range series={series} />}>
        <Chart label="Time lag" height={178} series={series} lines={behind} unit="seconds" />
      </Section>
    </div>
  )
}

function Offsets({ group }: { group: GroupDetail }) {
  const most = f.largest(group.offsets.map((o) => o.lag))
  // Only partitions that stand out are marked: if all lag equally, no single partition is the cause.
  const far = group.offsets.filter((o) => (o.lag_seconds ?? 0) > (group.lag_seconds ?? 0) / 4)
  const hot = (o: GroupOffset) => group.behind && far.length <= group.offsets.length / 3 && far.includes(o)
  const next = (o: GroupOffset) => path`/topics/${o.topic}?order=oldest&partition=${o.partition}&from=${o.committed!}`
  const shown =
    group.offsets.length < group.partitions
      ? `the ${f.exact(group.offsets.length)} with the highest lag, of ${f.exact(group.partitions)}`
      : `${f.exact(group.partitions)}, highest lag first`
  return (
    <Section title="Partitions" beside={shown}>
      <Table
        label="Partitions"
        className="inset fits"
        first={24}
        rows={group.offsets}
        id={(o) => `${o.topic}/${o.partition}`}
        rowClass={(o) => (hot(o) ? 'hot' : undefined)}
        columns={[
          group.topics.length > 1 && { title: 'Topic', className: 'name', cell: (o) => <Named name={o.topic} /> },
          { title: 'Partition', className: 'num', width: 62, cell: (o) => o.partition },
          !isQueue(group) && {
            title: 'Member',
            className: 'short roomy',
            cell: (o) => (o.member ? <span className="strong">{o.member}</span> : <span className="faint">none</span>),
          },
          !isQueue(group) && { title: 'Host', className: 'muted roomy', cell: (o) => o.host },
          { title: 'Written/s', className: 'num roomy', cell: (o) => f.known(o.written, f.rate) },
          {
            title: 'Read/s',
            className: 'num roomy',
            cell: (o) => <span className={hot(o) ? 'strong warn' : ''}>{f.known(o.read, f.rate)}</span>,
          },
          {
            title: isQueue(group) ? 'Oldest unfinished' : 'Committed',
            className: `num muted ${group.topics.length > 1 ? 'roomy' : ''}`,
            cell: (o) =>
              o.committed === null ? (
                'no commit yet'
              ) : o.lag > 0 ? (
                <Link to={next(o)} title="Show the unread records">
                  {f.exact(o.committed)}
                </Link>
              ) : (
                f.exact(o.committed)
              ),
          },
          { title: 'End', className: 'num muted roomy', cell: (o) => f.known(o.end, f.exact) },
          {
            title: 'Time lag',
            className: 'num',
            cell: (o) => <span className={hot(o) ? 'strong warn' : ''}>{f.known(o.lag_seconds, f.seconds)}</span>,
          },
          {
            title: 'Share of the largest lag',
            untitled: true,
            className: 'roomy',
            width: 180,
            cell: (o) => <Meter share={o.lag / most} tone={hot(o) ? 'warn' : 'quiet'} />,
          },
          { title: 'Lag', className: 'num', cell: (o) => f.lag(o, f.exact) },
        ]}
      />
    </Section>
  )
}

function Members({ group }: { group: GroupDetail }) {
  const [removing, setRemoving] = useState<Member>()
  const removable = useSession().can('read', group.may) && !isQueue(group)
  return (
    <Section title="Members" beside={f.exact(group.members)}>
      <Table
        label="Members"
        className="inset fits"
        first={24}
        rows={group.member_list}
        id={(m) => m.id}
        columns={[
          { title: 'Member', className: 'name', cell: (m) => m.name },
          { title: 'Host', className: 'muted roomy', cell: (m) => m.host },
          { title: 'Member id', className: 'muted mono name roomy', cell: (m) => m.id },
          { title: 'Partitions', className: 'num', cell: (m) => f.exact(m.partitions) },
          removable && {
            title: 'Actions',
            untitled: true,
            className: 'num',
            cell: (m) => <RowButton label="Remove…" name={m.name} run={() => setRemoving(m)} />,
          },
        ]}
      />
      {removing && (
        <ChangeDialog
          danger
          title={`Remove ${removing.name}`}
          label="Remove the member"
          method="DELETE"
          path={path`/v1/groups/${group.name}/members/${removing.id}`}
          close={() => setRemoving(undefined)}
          report={`${removing.name} is removed.`}
        />
      )}
    </Section>
  )
}
