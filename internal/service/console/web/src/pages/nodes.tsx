import { MoveRight, Plus, Scale, Trash2, Undo2, Unplug, Wrench } from 'lucide-react'
import { Fragment, useState } from 'react'
import { useLive, useSession } from '../api/client'
import type { Clients, Node, NodeLimit, Nodes, Quorum } from '../api/types'
import * as f from '../lib/format'
import { Link, path, useParam } from '../lib/router'
import { Chart, Spark, useSeries } from '../parts/chart'
import { Command } from '../parts/command'
import { ChangeDialog, Dialog, Opener, openDialog } from '../parts/dialog'
import { Menu } from '../parts/menu'
import { Figure, Head, Meter, Section, Tabs } from '../parts/page'
import { Await, Note } from '../parts/state'
import { More, Table } from '../parts/table'
import { NodeDialog, WhatIf } from './node-actions'
import { ClusterMoves } from './node-moves'
import { Traffic } from './overview'
import { Settings } from './topic-config'

const toneOf = (n: Node) => (n.state !== 'serving' ? 'bad' : n.out_of_sync ? 'warn' : '')

const describe = (n: Node) =>
  [
    n.address,
    n.rack && `rack ${n.rack}`,
    n.version && `version ${n.version}`,
    n.state !== 'serving' ? n.state : n.started && `up ${f.roughly(Date.now() - f.millis(n.started))}`,
  ]
    .filter(Boolean)
    .join(', ')

function partOf(used: number | null, total: number | null) {
  if (used === null || !total) return f.known(used, f.bytes)
  const [size, unit] = f.byteUnit(total)
  return used / size < 0.1
    ? `${f.bytes(used)} of ${f.bytes(total)}`
    : `${f.round(used / size)} of ${f.round(total / size)} ${unit}`
}

const diskOf = (n: Node) =>
  n.state === 'serving' && n.disk_used !== null ? partOf(n.disk_used, n.disk_total) : 'unknown'

const cpuOf = (n: Node) => f.known(n.cpu, (cpu) => `${f.percent(cpu)} of ${f.plural(n.cores ?? 1, 'core')}`)

/** trafficOf adds up what clients write to some nodes and read from them. It is empty if no node reports that. */
function trafficOf(nodes: Node[]) {
  if (nodes.every((n) => n.bytes_in === null)) return ''
  const written = f.sum(nodes, (n) => n.bytes_in ?? 0)
  const read = f.sum(nodes, (n) => n.bytes_out ?? 0)
  return `${f.byteRate(written)} in, ${f.byteRate(read)} out`
}

function crossingOf(nodes: Node[]) {
  if (nodes.some((n) => n.consumers_across_racks === null)) return ''
  const total = (of: (n: Node) => number | null) => f.bytes(f.sum(nodes, (n) => of(n) ?? 0))
  const consumers = total((n) => n.consumers_across_racks)
  const followers = total((n) => n.followers_across_racks)
  const unknown = total((n) => n.consumers_without_rack)
  return `Since the nodes started: ${consumers} to consumers and ${followers} to followers in other racks, ${unknown} to consumers without a rack`
}

export function NodesPage() {
  const session = useSession()
  const dialog = useParam('do')
  return (
    <Await page query={useLive<Nodes>('/v1/nodes')}>
      {(nodes) => (
        <>
          <Head title={nodes.headline} text={nodes.summary}>
            {nodes.join_command && session.may.includes('alter') && (
              <Opener dialog="add">
                <Plus />
                Add a node
              </Opener>
            )}
            <Menu
              label="More actions"
              items={[
                session.can('alter') &&
                  nodes.items.length > 1 && {
                    label: 'Restore the preferred leaders…',
                    icon: Scale,
                    run: openDialog('elect'),
                  },
              ]}
            />
          </Head>
          <OneReplica topics={nodes.one_replica} />
          {nodes.moves && <ClusterMoves moves={nodes.moves} />}
          <Racks nodes={nodes.items} />
          <div className="wide">
            <Leaders nodes={nodes} />
            <div className="stack">
              {session.has('stats') && <Disk nodes={nodes.items} />}
              {nodes.quorum && <Metadata quorum={nodes.quorum} nodes={nodes.items} />}
            </div>
          </div>
          {session.has('stats') && <ClientList />}
          {dialog === 'add' && (
            <Dialog title="Add a node">
              <p>
                Run this command. The new node joins the cluster, which then moves a fair share of the replicas and
                leaders to it.
              </p>
              <Command text={nodes.join_command} />
              <p>If you have turned automatic rebalancing off, start the moves yourself:</p>
              <Command text="gregor cluster spread" />
            </Dialog>
          )}
          {dialog === 'elect' && (
            <ChangeDialog
              title="Restore the preferred leaders"
              label="Elect leaders"
              method="POST"
              path="/v1/leaders/elect"
            />
          )}
        </>
      )}
    </Await>
  )
}

function OneReplica({ topics }: { topics: string[] }) {
  const admin = useSession().can('alter')
  if (topics.length === 0) return null
  const to = (topic: string) => path`/topics/${topic}/partitions` + (admin ? '?do=replicas' : '')
  const action = admin && (
    <Link className="button small" to={to(topics[0])}>
      Add replicas…
    </Link>
  )
  return (
    <Note action={action}>
      <b>One replica only:</b>{' '}
      {topics.map((topic, i) => (
        <Fragment key={topic}>
          {i > 0 && ', '}
          <Link className="strong accent" to={to(topic)}>
            {topic}
          </Link>
        </Fragment>
      ))}
      . A partition with one replica is offline while its node is down.
    </Note>
  )
}

const mostCards = 12

function Racks({ nodes }: { nodes: Node[] }) {
  const racks = [...new Set(nodes.map((n) => n.rack))].sort()
  if (!racks.some(Boolean)) return <NodeList nodes={nodes} all={nodes} />
  return (
    <div className={nodes.length > mostCards ? 'stack' : 'racks'}>
      {racks.map((rack) => (
        <Rack key={rack} name={rack} all={nodes} />
      ))}
    </div>
  )
}

function Rack({ name, all }: { name: string; all: Node[] }) {
  const mayAsk = useSession().may.includes('describe') && name !== ''
  const dialog = `what-if:${name}`
  const asking = useParam('do') === dialog
  const nodes = all.filter((n) => n.rack === name)
  const totals = [f.plural(nodes.length, 'node'), f.bytes(f.sum(nodes, (n) => n.size)), trafficOf(nodes)]
  const crossing = crossingOf(nodes)
  const ask = mayAsk && (
    <Opener dialog={dialog} className="small">
      What if it fails?
    </Opener>
  )
  return (
    <Section title={name ? `Rack ${name}` : 'No rack'} more={ask}>
      <p className="muted rack-totals">{totals.filter(Boolean).join(', ')}</p>
      {crossing && <p className="muted rack-totals">{crossing}</p>}
      <NodeList nodes={nodes} all={all} />
      {asking && <WhatIf kind="rack" name={name} />}
    </Section>
  )
}

function NodeList({ nodes, all }: { nodes: Node[]; all: Node[] }) {
  if (all.length > mostCards) return <NodeRows nodes={nodes} />
  return (
    <div className="nodes">
      {nodes.map((n) => (
        <Card key={n.id} node={n} all={all} />
      ))}
    </div>
  )
}

/** Marks shows what an operator intends for a node. */
function Marks({ node: n }: { node: Node }) {
  return (
    <>
      {n.removed && <span className="tag">removed</span>}
      {n.drained && <span className="tag">{n.replicas > 0 ? 'draining' : 'drained'}</span>}
      {n.maintenance_until && (
        <span className="tag" title={`until ${f.when(n.maintenance_until)}`}>
          maintenance
        </span>
      )}
    </>
  )
}

function Card({ node: n, all }: { node: Node; all: Node[] }) {
  const leaders = f.sum(all, (other) => other.leaders)
  const size = f.sum(all, (other) => other.size)
  const cpu = useSeries('cpu', { node: n.id }, n.cpu !== null)
  const disk = (n.disk_used ?? 0) / (n.disk_total ?? 1)
  return (
    <article className="node">
      <header>
        <span className={`state ${toneOf(n)}`} />
        <h2>
          <Link data-row to={`/nodes/${n.id}`}>
            {n.name}
          </Link>
        </h2>
        <span className="push" />
        {n.state !== 'serving' ? (
          <span className="tag bad">down</span>
        ) : (
          n.out_of_sync > 0 && <span className="tag warn">{f.exact(n.out_of_sync)} out of sync</span>
        )}
        <Marks node={n} />
        {n.controller && <span className="tag accent">active controller</span>}
      </header>
      <p className="cut" title={describe(n)}>
        {describe(n)}
      </p>
      <dl>
        <dt>Disk</dt>
        <dd>
          <Meter share={disk} tone={disk > 0.95 ? 'bad' : disk > 0.85 ? 'warn' : ''} />
        </dd>
        <dd>{diskOf(n)}</dd>
        {n.cpu !== null && (
          <>
            <dt>CPU</dt>
            <dd>
              <Spark values={cpu?.values.cpu?.slice(-60) ?? []} width="100%" />
            </dd>
            <dd>{cpuOf(n)}</dd>
          </>
        )}
        {n.memory_used !== null && (
          <>
            <dt>Memory</dt>
            <dd>
              <Meter share={n.memory_total ? n.memory_used / n.memory_total : 0} />
            </dd>
            <dd>{partOf(n.memory_used, n.memory_total)}</dd>
          </>
        )}
        <dt>Leaders</dt>
        <dd>
          <Meter share={n.leaders / leaders} tone="quiet" />
        </dd>
        <dd>{f.plural(n.leaders, 'partition')}</dd>
        <dt>Logs</dt>
        <dd>
          <Meter share={size ? n.size / size : 0} tone="quiet" />
        </dd>
        <dd>{f.bytes(n.size)}</dd>
        {n.bytes_in !== null && (
          <>
            <dt>Traffic</dt>
            <dd className="across">{trafficOf([n])}</dd>
          </>
        )}
      </dl>
    </article>
  )
}

function NodeRows({ nodes }: { nodes: Node[] }) {
  return (
    <Table
      label={nodes[0].rack ? `Nodes in rack ${nodes[0].rack}` : 'Nodes'}
      className="rows"
      rows={nodes}
      id={(n) => n.id}
      columns={[
        {
          title: 'Node',
          className: 'name',
          cell: (n) => (
            <Link data-row to={`/nodes/${n.id}`}>
              {n.name}
            </Link>
          ),
        },
        {
          title: 'State',
          cell: (n) => (
            <span className={`state ${toneOf(n)}`}>
              {toneOf(n) === 'warn' ? `${n.out_of_sync} out of sync` : n.state}
              {n.controller && ', active controller'}
              <Marks node={n} />
            </span>
          ),
        },
        { title: 'Address', className: 'muted', cell: describe },
        { title: 'Disk', className: 'num', cell: (n) => diskOf(n) },
        { title: 'CPU', className: 'num', cell: cpuOf },
        { title: 'Memory', className: 'num', cell: (n) => partOf(n.memory_used, n.memory_total) },
        { title: 'Logs', className: 'num', cell: (n) => f.bytes(n.size) },
        { title: 'Traffic', className: 'num', cell: (n) => trafficOf([n]) || '–' },
        { title: 'Leaders', className: 'num', cell: (n) => f.exact(n.leaders) },
      ]}
    />
  )
}

const squares = 29
const colours = 6
const firstTopics = 10

function Leaders({ nodes }: { nodes: Nodes }) {
  const [all, setAll] = useState(false)
  // By convention, the names of the cluster's own topics start with an underscore.
  const topics = nodes.leaders.toSorted((a, b) => Number(a.topic[0] === '_') - Number(b.topic[0] === '_'))
  const colour = (id: number) =>
    id < 0
      ? 'leaderless'
      : `n${
          Math.max(
            0,
            nodes.items.findIndex((n) => n.id === id),
          ) % colours
        }`
  const legend = nodes.items.length <= colours && (
    <div className="legend">
      {nodes.items.map((n) => (
        <span key={n.id}>
          <i className={colour(n.id)} />
          {n.name}
        </span>
      ))}
    </div>
  )
  return (
    <Section title="Partition leaders" beside={legend} more="each square is a partition">
      {nodes.leaders.length === 0 && <p className="faint">No topics are visible to you.</p>}
      <div className="map">
        {topics.slice(0, all ? undefined : firstTopics).map((t) => (
          <Fragment key={t.topic}>
            <Link className="cut strong" to={path`/topics/${t.topic}/partitions`}>
              {t.topic}
            </Link>
            <div className="cells">
              {t.leaders.slice(0, squares).map((id, p) => (
                <i key={p} className={colour(id)} title={`Partition ${p}: ${id < 0 ? 'no leader' : `node ${id}`}`} />
              ))}
              {t.partitions > squares && <span className="faint">+{f.exact(t.partitions - squares)}</span>}
            </div>
            <span className="muted num">{f.bytes(t.size)}</span>
          </Fragment>
        ))}
      </div>
      {!all && topics.length > firstTopics && (
        <More manual label={`${topics.length - firstTopics} more`} load={() => setAll(true)} />
      )}
    </Section>
  )
}

function Disk({ nodes, node }: { nodes: Node[]; node?: number }) {
  const series = useSeries('disk_used', { node })
  const full = Math.min(...nodes.map((n) => (n.disk_full_at ? f.millis(n.disk_full_at) : Number.POSITIVE_INFINITY)))
  return (
    <Section title="Disk" more={Number.isFinite(full) && `full in about ${f.roughly(full - Date.now())}`}>
      <Chart
        label="Share of the disk that is used"
        height={132}
        series={series}
        unit="share"
        full={Number.isFinite(full) ? full : undefined}
        lines={[{ name: 'disk_used', label: 'used', colour: 'accent', fill: true, dot: true }]}
      />
    </Section>
  )
}

function Metadata({ quorum, nodes }: { quorum: Quorum; nodes: Node[] }) {
  // A removed node has no id while it is still a voter.
  const down = (id: number) => id < 0 || nodes.some((n) => n.id === id && n.state !== 'serving')
  const voters = quorum.members.filter((m) => m.role !== 'observer')
  return (
    <Section title="Metadata" more={`${voters.filter((m) => !down(m.node)).length} of ${voters.length} vote`}>
      <Table
        label="Metadata quorum"
        rows={quorum.members}
        id={(m) => m.node}
        columns={[
          {
            title: 'Node',
            className: 'name',
            cell: (m) => (
              <>
                {m.node < 0 ? 'a removed node' : `node ${m.node}`}{' '}
                {down(m.node) && <span className="tag bad">down</span>}
              </>
            ),
          },
          {
            title: 'Role',
            className: 'muted',
            cell: (m) => (m.role === 'leader' ? `leader, epoch ${quorum.epoch}` : m.role),
          },
          { title: 'Offset', className: 'num', cell: (m) => (m.behind < 0 ? '–' : f.exact(m.offset)) },
          { title: 'Lag', className: 'num', cell: (m) => (m.behind < 0 ? '–' : f.exact(m.behind)) },
        ]}
      />
    </Section>
  )
}

function ClientList() {
  const { data } = useLive<Clients>('/v1/clients', { every: 5000 })
  if (!data?.items.length) return null
  return (
    <Section
      title="Clients"
      beside={`${f.plural(data.connections, 'connection')} from ${f.plural(data.hosts, 'host')}`}
    >
      <Table
        label="Clients"
        rows={data.items}
        id={(c) => c.software}
        columns={[
          { title: 'Client', className: 'name', cell: (c) => c.software },
          { title: 'Version', className: 'muted short', cell: (c) => f.some(c.versions) },
          { title: 'Programs', className: 'muted prose', cell: (c) => f.some(c.programs, 4) },
          { title: 'Connections', className: 'num', cell: (c) => f.exact(c.connections) },
        ]}
      />
    </Section>
  )
}

function describeFully(n: Node) {
  const certificate = n.certificate_expires ? ` Its certificate expires ${f.ago(n.certificate_expires)}.` : ''
  const left = n.replicas > 0 && ` It is being drained, and still has ${f.plural(n.replicas, 'replica')}.`
  const drained = n.drained ? left || ' It is drained, and gets no replicas.' : ''
  const maintenance = n.maintenance_until ? ` It is in maintenance until ${f.when(n.maintenance_until)}.` : ''
  return `${describe(n)}.${n.controller ? ' It is the active controller.' : ''}${drained}${maintenance}${certificate}`
}

export function NodePage({ id, config }: { id: string; config?: boolean }) {
  const session = useSession()
  const admin = session.can('alter')
  return (
    <Await page query={useLive<Node>(path`/v1/nodes/${id}`)}>
      {(n) => (
        <>
          <Head title={`${f.capital(n.name)} is ${n.state}`} text={describeFully(n)}>
            <Menu
              label="More actions"
              items={[
                session.may.includes('describe') &&
                  !n.removed && { label: 'What if it fails?', icon: Unplug, run: openDialog('what-if') },
                admin &&
                  !n.removed && {
                    label: n.maintenance_until ? 'Extend maintenance…' : 'Begin maintenance…',
                    icon: Wrench,
                    run: openDialog('maintenance'),
                  },
                admin &&
                  n.maintenance_until !== null && {
                    label: 'End maintenance…',
                    icon: Undo2,
                    run: openDialog('end-maintenance'),
                  },
                admin && !n.drained && { label: 'Drain the node…', icon: MoveRight, run: openDialog('drain') },
                admin && n.drained && { label: 'Undo the drain…', icon: Undo2, run: openDialog('undrain') },
                admin && !n.removed && { label: 'Remove the node…', icon: Trash2, run: openDialog('remove') },
              ]}
            />
          </Head>
          {session.may.includes('describe_configs') && (
            <Tabs
              tabs={[
                { to: `/nodes/${n.id}`, label: 'Activity' },
                { to: `/nodes/${n.id}/config`, label: 'Configuration' },
              ]}
            />
          )}
          {config ? <Settings kind="node" name={id} may={session.may} /> : <Activity node={n} />}
          <NodeDialog node={n} />
        </>
      )}
    </Await>
  )
}

function Activity({ node: n }: { node: Node }) {
  const session = useSession()
  return (
    <>
      <div className="figures">
        <Figure value={f.exact(n.leaders)} label="partitions that it leads" />
        <Figure value={f.exact(n.replicas)} label="replicas" />
        <Figure value={f.exact(n.out_of_sync)} label="out of sync" tone={n.out_of_sync ? 'warn' : ''} />
        <Figure value={f.bytes(n.size)} label="in its logs" />
        {n.memory_used !== null && <Figure value={f.bytes(n.memory_used)} label="of memory" />}
        {n.connections !== null && <Figure value={f.exact(n.connections)} label="connections of clients" />}
      </div>
      <Traffic now={n} node={n.id} />
      {session.has('stats') && (
        <div className="wide">
          <Cpu node={n} />
          <Disk nodes={[n]} node={n.id} />
        </div>
      )}
      {n.limits && <Limits limits={n.limits} />}
    </>
  )
}

function Limits({ limits }: { limits: NodeLimit[] }) {
  const amount = (l: NodeLimit, n: number) => (l.bytes ? f.bytes(n) : f.exact(n))
  const share = (l: NodeLimit) => (l.max > 0 ? l.used / l.max : 0)
  const percent = (l: NodeLimit) => (share(l) > 0 && share(l) < 0.01 ? '<1%' : `${Math.floor(100 * share(l))}%`)
  return (
    <Section title="Limits" beside="the fullest first; connections include Gregor's own">
      <Table
        label="Limits"
        rows={limits}
        first={Math.max(1, limits.filter((l) => l.used > 0).length)}
        id={(l) => l.name}
        columns={[
          { title: 'Limit on', className: 'name', cell: (l) => l.what },
          { title: 'Of', className: 'muted', cell: (l) => (l.cluster ? 'cluster' : 'node') },
          {
            title: 'Use',
            className: 'gauge roomy',
            cell: (l) => <Meter share={share(l)} tone={l.near ? 'warn' : ''} />,
          },
          { title: 'Full', className: 'num', cell: percent },
          { title: 'Used', className: 'num', cell: (l) => amount(l, l.used) },
          { title: 'Limit', className: 'num', cell: (l) => amount(l, l.max) },
          { title: 'If it runs out', className: 'muted prose', cell: (l) => l.remedy },
        ]}
      />
    </Section>
  )
}

function Cpu({ node }: { node: Node }) {
  const series = useSeries('cpu', { node: node.id })
  return (
    <Section title="CPU" beside={cpuOf(node)}>
      <Chart
        label="Share of the CPU that is used"
        height={132}
        series={series}
        unit="share"
        lines={[{ name: 'cpu', label: 'used', colour: 'accent', fill: true }]}
      />
    </Section>
  )
}
