// This file lists all pages, and the data to fetch before each page is shown. The server keeps its own list of the
// first segment of each page's path (pageRoots), which must match these routes.

import type { ReactNode } from 'react'
import { list, queries, resource, sessionPath } from './api/client'
import { subjectsPath } from './api/registry'
import type { Session, TopicDetail } from './api/types'
import { type Address, match, onPreload, path } from './lib/router'
import { ConnectorPage } from './pages/connector'
import { NewConnector } from './pages/connector-form'
import { activityPath, Connectors, connectorsPath } from './pages/connectors'
import { FlowPage, flowPath } from './pages/flow'
import { GroupPage } from './pages/group'
import { Groups, groupsQuery } from './pages/groups'
import { MessagePage } from './pages/message'
import { readNewest } from './pages/messages'
import { NodePage, NodesPage } from './pages/nodes'
import { Overview, overviewPaths } from './pages/overview'
import { SchemaPage, versionsPath } from './pages/schema'
import { Schemas } from './pages/schemas'
import { SqlLoader, sqlCode } from './pages/sql-loader'
import { TopicPage } from './pages/topic'
import { neighboursPath } from './pages/topic-flow'
import { Topics, topicsQuery } from './pages/topics'
import { codeOf, Later } from './parts/later'

interface Route {
  path: string
  page: (...values: string[]) => ReactNode
  /** The breadcrumbs after the section's name. The default is the value of the path's first :parameter. */
  crumbs?: (...values: string[]) => string[]
  load?: (search: URLSearchParams, ...values: string[]) => Promise<unknown>
  /** Fetches data only when the user opens the page, because it is too expensive to prefetch on hover. */
  open?: (...values: string[]) => Promise<unknown>
}

const fetched = (...paths: string[]) => Promise.all(paths.map((p) => queries.prefetchQuery(resource(p))))
const listed = (...args: Parameters<typeof list>) => queries.prefetchInfiniteQuery(list(...args))
const loadTopic = (_: unknown, t: string) => fetched(path`/v1/topics/${t}`)

function loadTab(search: URLSearchParams, t: string, tab: string) {
  const to = path`/v1/topics/${t}/${tab}`
  return Promise.all([
    loadTopic(search, t),
    tab === 'partitions' && listed(to, { sort: search.get('sort') ?? 'partition' }),
    tab === 'consumers' && listed(to),
    tab === 'consumers' && fetched(neighboursPath(t)),
  ])
}

async function openTopic(t: string) {
  const may = queries.getQueryData<TopicDetail>([path`/v1/topics/${t}`])?.may ?? []
  const shown = queries.getQueryData<Session>([sessionPath])?.features.includes('messages')
  await Promise.all([
    shown && may.includes('read') && readNewest(t),
    may.includes('describe_configs') && fetched(path`/v1/topics/${t}/config`),
  ])
}

async function loadConnectors() {
  const may = queries.getQueryData<Session>([sessionPath])?.may ?? []
  if (may.includes('describe')) await fetched(connectorsPath(may), activityPath)
}

const loadConnector = (_: unknown, c: string) => fetched(path`/connect/connectors/${c}/status?expand=check`)

const loadSchema = (_: unknown, s: string) => fetched(versionsPath(s))

const adminCode = codeOf('admin', () => import('./pages/admin'))
const admin = (page: (m: typeof import('./pages/admin')) => ReactNode) => <Later code={adminCode}>{page}</Later>

const routes: Route[] = [
  { path: '/', page: () => <Overview />, load: () => fetched('/v1/cluster', ...Object.values(overviewPaths)) },
  { path: '/flow', page: () => <FlowPage />, load: (search) => fetched(flowPath(search.get('internal'))) },
  { path: '/topics', page: () => <Topics />, load: (search) => listed('/v1/topics', topicsQuery(search)) },
  { path: '/create/topic', page: () => <Topics creating />, crumbs: () => [] },
  { path: '/topics/:topic', page: (t) => <TopicPage name={t} tab="" />, load: loadTopic, open: openTopic },
  { path: '/topics/:topic/:tab', page: (t, tab) => <TopicPage name={t} tab={tab} />, load: loadTab },
  {
    path: '/topics/:topic/:partition/:offset',
    page: (t, p, o) => <MessagePage topic={t} partition={p} offset={o} />,
    crumbs: (t, p, o) => [t, `${p}/${o}`],
    load: (_, t, p, o) => fetched(path`/v1/topics/${t}/records/${p}/${o}`),
  },
  { path: '/sql', page: () => <SqlLoader />, load: () => queries.prefetchQuery(sqlCode) },
  {
    path: '/queries',
    page: () => <SqlLoader list />,
    load: () => Promise.all([queries.prefetchQuery(sqlCode), loadConnectors()]),
  },
  {
    path: '/queries/:name',
    page: (q) => <ConnectorPage name={q} />,
    load: (search, q) => Promise.all([queries.prefetchQuery(sqlCode), loadConnector(search, q)]),
  },
  { path: '/consumers', page: () => <Groups />, load: (search) => listed('/v1/groups', groupsQuery(search)) },
  { path: '/consumers/:group', page: (g) => <GroupPage name={g} />, load: (_, g) => fetched(path`/v1/groups/${g}`) },
  { path: '/consumers/:group/config', page: (g) => <GroupPage name={g} config /> },
  {
    path: '/applications/:app',
    page: (a) => admin((m) => <m.ApplicationPage name={a} />),
    load: (_, a) => fetched(path`/v1/applications/${a}`),
  },
  { path: '/schemas', page: () => <Schemas />, load: () => fetched(subjectsPath) },
  { path: '/schemas/:subject', page: (s) => <SchemaPage subject={s} />, load: loadSchema },
  { path: '/schemas/:subject/changes', page: (s) => <SchemaPage subject={s} changes />, load: loadSchema },
  { path: '/connectors', page: () => <Connectors />, load: loadConnectors },
  { path: '/connectors/:name', page: (c) => <ConnectorPage name={c} />, load: loadConnector },
  {
    path: '/create/connector',
    page: () => <NewConnector />,
    crumbs: () => ['New connector'],
    load: () => fetched('/connect/connector-plugins'),
  },
  { path: '/links', page: () => admin((m) => <m.Links />), load: () => fetched('/v1/links') },
  {
    path: '/links/:link',
    page: (l) => admin((m) => <m.LinkPage name={l} />),
    load: (_, l) => fetched(path`/v1/links/${l}`),
  },
  { path: '/nodes', page: () => <NodesPage />, load: () => fetched('/v1/nodes') },
  {
    path: '/nodes/:id',
    page: (n) => <NodePage id={n} />,
    crumbs: (n) => [`node ${n}`],
    load: (_, n) => fetched(path`/v1/nodes/${n}`),
  },
  { path: '/nodes/:id/config', page: (n) => <NodePage id={n} config />, crumbs: (n) => [`node ${n}`] },
  { path: '/top', page: () => admin((m) => <m.TopPage />) },
  { path: '/transactions', page: () => admin((m) => <m.Transactions />), load: () => listed('/v1/transactions') },
  { path: '/trash', page: () => admin((m) => <m.TrashPage />), load: () => fetched('/v1/trash') },
  { path: '/access', page: () => admin((m) => <m.Access />) },
  {
    path: '/access/:user',
    page: (u) => admin((m) => <m.UserPage name={u} />),
    load: (_, u) => fetched(path`/v1/users/${u}`),
  },
  {
    path: '/quotas',
    page: () => admin((m) => <m.QuotasPage />),
    crumbs: () => ['Quotas'],
    load: () => listed('/v1/quotas'),
  },
  { path: '/audit', page: () => admin((m) => <m.Audit />), crumbs: () => ['Audit log'] },
]

export function findRoute(to: string) {
  for (const route of routes) {
    const values = match(route.path, to)
    if (values) return { route, values }
  }
}

export async function preload(to: Address, opening = false) {
  const found = findRoute(to.path)
  await found?.route.load?.(to.search, ...found.values)
  if (opening && to.search.size === 0) await found?.route.open?.(...found.values)
}
onPreload(preload)
