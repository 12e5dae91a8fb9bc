import { Copy, History, Layers2, Plus, Scissors, Send, SquareTerminal, Trash2 } from 'lucide-react'
import { useState } from 'react'
import { useList, useLive, useSession } from '../api/client'
import { timeOf, useTime } from '../api/range'
import { forgetTopic } from '../api/topics'
import type { Delayed, List, Partition, Rule, Setting, TopicDetail } from '../api/types'
import * as f from '../lib/format'
import { useKeys } from '../lib/keys'
import { go, Link, path, setParams, useParam, withParams } from '../lib/router'
import { tieredSentence } from '../parts/bucket'
import { ChangeDialog, Opener, openDialog } from '../parts/dialog'
import { MapLink } from '../parts/flow'
import { Input, Labelled } from '../parts/form'
import { Menu } from '../parts/menu'
import { Head, Meter, Section, Tabs } from '../parts/page'
import { FoldedProblem } from '../parts/problem'
import { useQueryOf } from '../parts/query-name'
import { Await, Empty } from '../parts/state'
import { type Column, RowButton, Table } from '../parts/table'
import { Rules } from './access-rules'
import { Messages } from './messages'
import { anew } from './messages-state'
import { Produce } from './produce'
import { Configuration } from './topic-config'
import { WritersAndReaders } from './topic-flow'
import { ChangeReplicas, MovePartition, Moves } from './topic-replicas'

function describe(t: TopicDetail) {
  const retention =
    t.retention_ms === null ? '' : t.retention_ms < 0 ? ', kept for ever' : `, kept for ${f.kept(t.retention_ms)}`
  const records = f.capital(f.recordsPhrase(t))
  const size = `${f.bytes(t.size)} on ${f.plural(t.nodes, 'node')}${t.compacted ? ', compacted' : retention}`
  const tiered = t.tiered ? ` ${tieredSentence(t.tiered)}` : ''
  const arriving = t.records_in ? ` ${f.rate(t.records_in)} arrive each second.` : ''
  return `${records} in ${f.plural(t.partitions, 'partition')}, ${size}.${tiered}${arriving}`
}

export function TopicPage({ name, tab }: { name: string; tab: string }) {
  return (
    <Await page query={useLive<TopicDetail>(path`/v1/topics/${name}`)}>
      {(topic) => <Loaded topic={topic} tab={tab} />}
    </Await>
  )
}

const panels: Record<string, typeof Partitions> = {
  '': Messages,
  partitions: Partitions,
  consumers: WritersAndReaders,
  delayed: DelayedRecords,
  config: Configuration,
  access: TopicAccess,
}

function Loaded({ topic, tab }: { topic: TopicDetail; tab: string }) {
  const session = useSession()
  const page = path`/topics/${topic.name}`
  const can = (operation: string) => session.can(operation, topic.may)
  const produce = can('write') && session.has('messages') && !topic.internal
  const configurable = topic.may.includes('describe_configs')
  const settings = useLive<List<Setting>>(configurable && `/v1${page}/config`, { every: false }).data?.items
  const set = settings?.filter((s) => s.set).length
  const timed = !!settings?.some((s) => s.key === 'timed.delivery.enable' && s.value?.toLowerCase() === 'true')
  useKeys({ e: produce && openDialog('produce') })
  const tabs = [
    { to: page, label: 'Messages' },
    { to: `${page}/partitions`, label: 'Partitions', count: f.exact(topic.partitions) },
    { to: `${page}/consumers`, label: 'Producers and consumers' },
    timed && { to: `${page}/delayed`, label: 'Delayed' },
    configurable && { to: `${page}/config`, label: 'Configuration', count: set && `${set} set` },
    session.has('acls') && { to: `${page}/access`, label: 'Access' },
  ]

  const [trims, setTrims] = useState(0) // after each, the tab reads its records again
  const query = useQueryOf()(topic.name)
  const Panel = Object.hasOwn(panels, tab) ? panels[tab] : () => <Empty title="There is no such tab" />
  const text = (
    <>
      {describe(topic)}{' '}
      {query && (
        <>
          It is internal to the query <Link to={path`/queries/${query.name}`}>{f.visible(query.name)}</Link>.{' '}
        </>
      )}
      {topic.application && !query && (
        <>
          It is internal to the application{' '}
          <Link to={path`/applications/${topic.application}`}>{f.visible(topic.application)}</Link>.{' '}
        </>
      )}
      {topic.schema && (
        <>
          Schema: <Link to={path`/schemas/${topic.schema}`}>{topic.schema}</Link>.
        </>
      )}
    </>
  )
  return (
    <>
      <Head title={topic.name} text={text}>
        {session.has('sql') && topic.may.includes('read') && (
          <Link className="button" to={withParams('/sql', { topic: topic.name })}>
            <SquareTerminal />
            Query with SQL
          </Link>
        )}
        <MapLink id={`topic:${topic.name}`} internal={topic.internal} />
        {produce && (
          <Opener dialog="produce" className="primary">
            <Send />
            Produce
          </Opener>
        )}
        <Menu
          label="More actions"
          items={[
            can('alter') && { label: 'Add partitions…', icon: Plus, run: openDialog('partitions') },
            session.can('alter') && {
              label: 'Change the replication factor…',
              icon: Layers2,
              run: openDialog('replicas'),
            },
            !session.read_only && {
              label: 'New topic like this one…',
              icon: Copy,
              run: () => go(withParams('/create/topic', { like: topic.name })),
            },
            session.has('audit') && {
              label: 'History of changes',
              icon: History,
              run: () => go(withParams('/audit', { on: topic.name })),
            },
            can('delete') && { label: 'Delete old records…', icon: Scissors, run: openDialog('trim') },
            can('delete') && { label: 'Delete the topic…', icon: Trash2, run: openDialog('delete') },
          ]}
        />
      </Head>
      {topic.problems?.map((p) => (
        <FoldedProblem key={p.id} problem={p} here={page} />
      ))}
      <Tabs tabs={tabs.filter((t) => t !== false)} />
      <Panel key={trims} topic={topic} />
      <Dialogs topic={topic} tab={tab} trimmed={() => setTrims(trims + 1)} />
    </>
  )
}

function Dialogs({ topic, tab, trimmed }: { topic: TopicDetail; tab: string; trimmed: () => void }) {
  const dialog = useParam('do')
  return (
    <>
      {dialog === 'produce' && tab !== '' && <Produce topic={topic} />}
      {dialog === 'partitions' && <AddPartitions topic={topic} />}
      {dialog === 'replicas' && <ChangeReplicas topic={topic} />}
      {dialog === 'trim' && <Trim topic={topic} done={trimmed} />}
      {dialog === 'elect' && (
        <ChangeDialog
          title="Restore the preferred leaders"
          label="Elect leaders"
          method="POST"
          path={withParams('/v1/leaders/elect', { topic: topic.name })}
        />
      )}
      {dialog === 'delete' && (
        <ChangeDialog
          danger
          title={`Delete ${topic.name}`}
          label={topic.records ? 'Delete the topic and its records' : 'Delete the topic'}
          method="DELETE"
          path={path`/v1/topics/${topic.name}`}
          name={topic.records && topic.groups ? topic.name : undefined}
          report={`${topic.name} is deleted.`}
          done={() => {
            forgetTopic(topic.name)
            void go('/topics', true)
          }}
        />
      )}
    </>
  )
}

function AddPartitions({ topic }: { topic: TopicDetail }) {
  const [total, setTotal] = useState(String(topic.partitions + 1))
  return (
    <ChangeDialog
      title={`Add partitions to ${topic.name}`}
      label="Add partitions"
      method="PATCH"
      path={path`/v1/topics/${topic.name}`}
      body={{ partitions: Number(total) }}
      ready={/^\d+$/.test(total)}
      report={`${topic.name} has ${total} partitions.`}
    >
      <Labelled label="Partitions in total">
        <Input first type="number" min={topic.partitions + 1} value={total} set={setTotal} />
      </Labelled>
    </ChangeDialog>
  )
}

function Trim({ topic, done }: { topic: TopicDetail; done: () => void }) {
  const [before, setBefore] = useState('-7d')
  const { position, error } = useTime(before)
  const to = withParams(path`/v1/topics/${topic.name}/records`, { before: position })
  return (
    <ChangeDialog
      danger
      title={`Delete old records of ${topic.name}`}
      label="Delete the records"
      method="DELETE"
      path={to}
      ready={position !== undefined}
      report="The records are deleted."
      done={() => {
        setParams({ ...anew, do: '' })
        done()
      }}
    >
      <Labelled
        label={`Delete records older than (${f.zone()})`}
        help={f.known(timeOf(position), f.fullTime)}
        error={!!error && f.sentence(error.message)}
      >
        <Input first value={before} set={setBefore} />
      </Labelled>
    </ChangeDialog>
  )
}

function Replicas({ partition: p }: { partition: Partition }) {
  const late = p.replicas.filter((r) => !p.in_sync.includes(r))
  return (
    <>
      {p.replicas.join(', ')} {late.length > 0 && <span className="tag warn">{late.join(', ')} out of sync</span>}
    </>
  )
}

const partitionColumns = (topic: TopicDetail, most: number, movable: boolean): (Column<Partition> | false)[] => [
  {
    title: 'Partition',
    className: 'num strong',
    width: 80,
    sort: 'partition',
    cell: (p) => (
      <Link
        data-row
        aria-label={`Messages of partition ${p.partition}`}
        to={path`/topics/${topic.name}?partition=${p.partition}`}
      >
        {p.partition}
      </Link>
    ),
  },
  {
    title: 'Leader',
    className: 'after',
    cell: (p) =>
      p.leader < 0 ? <span className="state bad">none</span> : <Link to={`/nodes/${p.leader}`}>node {p.leader}</Link>,
  },
  { title: 'Replicas', className: 'muted', cell: (p) => <Replicas partition={p} /> },
  { title: 'First offset', className: 'num muted roomy', cell: (p) => f.known(p.start, f.exact) },
  { title: 'Next offset', className: 'num muted roomy', cell: (p) => f.known(p.end, f.exact) },
  { title: 'Records', className: 'num', sort: '-records', cell: (p) => f.records(p, f.exact) },
  { title: 'Records/s', className: 'num roomy', sort: '-records_in', cell: (p) => f.known(p.records_in, f.rate) },
  { title: 'Size', className: 'num roomy', sort: '-size', cell: (p) => f.bytes(p.size) },
  {
    title: 'Share of the largest',
    untitled: true,
    className: 'roomy',
    width: 220,
    cell: (p) => <Meter share={p.size / most} tone="quiet" />,
  },
  movable && {
    title: 'Actions',
    untitled: true,
    className: 'num',
    cell: (p) => (
      <RowButton
        label="Reassign…"
        name={`partition ${p.partition}`}
        run={() => setParams({ move: String(p.partition) })}
      />
    ),
  },
]

function Partitions({ topic }: { topic: TopicDetail }) {
  const sort = useParam('sort') || 'partition'
  const [partitions, more] = useList<Partition>(path`/v1/topics/${topic.name}/partitions`, { sort })
  const admin = useSession().can('alter')
  const items = partitions.data?.items ?? []
  const move = useParam('move')
  const chosen = items.find((p) => String(p.partition) === move)
  const most = f.largest(items.map((p) => p.size))
  const displaced = items.filter((p) => p.leader !== p.replicas[0] && p.in_sync.includes(p.replicas[0])).length
  return (
    <Await query={partitions}>
      {({ total }) => (
        <>
          <Moves topic={topic} />
          {displaced > 0 && (
            <div className="bar muted">
              The preferred replica does not lead {f.plural(displaced, 'partition')}.
              {admin && (
                <Opener dialog="elect" className="small">
                  Restore the preferred leaders…
                </Opener>
              )}
            </div>
          )}
          <Table
            label="Partitions"
            className="rows fits"
            rows={items}
            id={(p) => p.partition}
            sort={sort}
            total={total}
            more={more}
            columns={partitionColumns(topic, most, admin)}
          />
          {chosen && (
            <MovePartition key={move} topic={topic} partition={chosen} close={() => setParams({ move: '' })} />
          )}
        </>
      )}
    </Await>
  )
}

function DelayedRecords({ topic }: { topic: TopicDetail }) {
  const dueIn = (time: string) =>
    `in ${f.duration(Math.max(0, Math.round((f.millis(time) - Date.now()) / 1000) * 1000))}`
  return (
    <Await query={useLive<List<Delayed>>(path`/v1/topics/${topic.name}/delayed`)}>
      {({ items }) =>
        items.length === 0 ? (
          <Empty
            title="No delayed messages are pending"
            text="Consumers get a delayed message only when it is due. This command produces one:"
            command={f.shell('gregor', 'produce', topic.name, 'hello', '--delay', '10m')}
          />
        ) : (
          <Section
            title={`${f.plural(
              f.sum(items, (d) => d.pending ?? 0),
              'message is',
              'messages are',
            )} waiting`}
            beside="Consumers get a delayed message only when it is due"
          >
            <Table
              label="Delayed messages"
              rows={items}
              id={(d) => d.partition}
              columns={[
                { title: 'Partition', className: 'num strong', width: 80, cell: (d) => d.partition },
                { title: 'Waiting', className: 'num', width: 120, cell: (d) => f.known(d.pending, f.exact) },
                {
                  title: `Next one due, ${f.zone()}`,
                  className: 'after',
                  width: 240,
                  cell: (d) => f.known(d.next_due, f.fullTime),
                },
                {
                  title: 'Time left',
                  untitled: true,
                  className: 'muted roomy',
                  cell: (d) => d.next_due && dueIn(d.next_due),
                },
              ]}
            />
          </Section>
        )
      }
    </Await>
  )
}

function TopicAccess({ topic }: { topic: TopicDetail }) {
  const [rules] = useList<Rule>('/v1/acls', { topic: topic.name, limit: 1000 })
  return (
    <Await query={rules}>
      {({ items }) =>
        items.length > 0 ? (
          <Rules rules={items} principals />
        ) : (
          <Empty
            title="No ACL names this topic"
            text="Only super users and members of the built-in roles may use it."
            command={f.shell('gregor', 'user', 'allow', 'ann', '--consume', topic.name)}
          />
        )
      }
    </Await>
  )
}
