// The parts that all pages share: the side bar, the top bar, the keyboard shortcuts and the login.

import { ChevronRight, ChevronsUpDown, Keyboard, LogOut, Search, UserRound } from 'lucide-react'
import { Component, Fragment, type ReactNode, useEffect, useRef, useState } from 'react'
import { queries, SessionContext, send, sessionPath, statusOf, useLive, useSession } from './api/client'
import type { Cluster, Session } from './api/types'
import { clockSeconds, sentence, zone } from './lib/format'
import { eraseHistory, eraseHistoryOfOthers } from './lib/history'
import { modifier, useKeys } from './lib/keys'
import { address, go, Link } from './lib/router'
import { localTime, recent, theme, useStore } from './lib/store'
import { Login } from './pages/login'
import { Beetle, favicon } from './parts/beetle'
import { Finder } from './parts/finder'
import { Menu } from './parts/menu'
import { Shortcuts } from './parts/shortcuts'
import { Empty, Failure } from './parts/state'
import { Toasts, toast, toastError } from './parts/toast'
import { WhoAmI } from './parts/whoami'
import { findRoute } from './routes'
import { sectionOf, sections } from './sections'

export function App() {
  const session = useLive<Session>(sessionPath, { every: 30_000 })
  const user = session.data?.user
  useEffect(() => {
    if (user !== undefined) eraseHistoryOfOthers(user)
  }, [user])
  if (statusOf(session.error) === 401) return <Login />
  if (!session.data) return session.error && <Failure page error={session.error} retry={session.refetch} />
  return (
    <SessionContext value={session.data}>
      <Shell />
    </SessionContext>
  )
}

function Shell() {
  const { path } = useStore(address)
  useStore(localTime) // this setting affects every timestamp on the page
  const [open, setOpen] = useState<'finder' | 'shortcuts'>()
  const cluster = useLive<Cluster>('/v1/cluster')
  const found = findRoute(path)
  const crumbs = [
    sectionOf(path)?.label ?? 'Not found',
    ...(found?.route.crumbs?.(...found.values) ?? found?.values.slice(0, 1) ?? []),
  ].map((crumb) => cluster.data?.queries.find((q) => [q.group, ...(q.others ?? [])].includes(crumb))?.name ?? crumb)
  const main = useRef<HTMLElement>(null)
  useTitle(crumbs.at(-1)!, cluster.data)
  useShellKeys(crumbs.length > 1 && parent(path, crumbs.length - 2), setOpen)
  useEffect(() => {
    const page = path.split('/').slice(0, 3)
    if (page.length === 3 && page[1] !== 'create' && findRoute(path))
      recent.set([...new Set([page.join('/'), ...recent.get()])].slice(0, 8))
  }, [path])
  return (
    <div className="shell">
      <button type="button" className="button skip" onClick={() => main.current?.focus()}>
        Skip to the page
      </button>
      <Side cluster={cluster.data} showShortcuts={() => setOpen('shortcuts')} />
      <div className="main">
        {statusOf(cluster.error) === 0 && <Offline since={cluster.dataUpdatedAt} />}
        <header className="top">
          <Crumbs path={path} crumbs={crumbs} />
          <button type="button" className="find" onClick={() => setOpen('finder')}>
            <Search className="s" />
            Go to or do<kbd>{modifier}K</kbd>
          </button>
        </header>
        <main className="page" ref={main} tabIndex={-1}>
          <Boundary key={path.split('/', 3).join('/')}>
            {found ? found.route.page(...found.values) : <NoPage />}
          </Boundary>
        </main>
      </div>
      {open === 'finder' && <Finder close={() => setOpen(undefined)} />}
      {open === 'shortcuts' && <Shortcuts close={() => setOpen(undefined)} />}
      <Toasts />
    </div>
  )
}

/** parent returns the path that the breadcrumb at the given level links to. */
const parent = (path: string, level: number) => (level ? path.split('/', 3).join('/') : sectionOf(path)!.to)

function Crumbs({ path, crumbs }: { path: string; crumbs: string[] }) {
  return (
    <nav className="crumbs" aria-label="Breadcrumbs">
      {crumbs.slice(0, -1).map((crumb, i) => (
        <Fragment key={i}>
          <Link className="cut" to={parent(path, i)}>
            {crumb}
          </Link>
          <ChevronRight className="s" />
        </Fragment>
      ))}
      <b className="cut">{crumbs.at(-1)}</b>
    </nav>
  )
}

function Offline({ since }: { since: number }) {
  return (
    <div className="offline" role="alert">
      <span className="state warn strong">No answer from {location.host}.</span>{' '}
      <span className="muted">
        {since > 0 && `This page is as of ${clockSeconds(since)} ${zone()}. `}The console keeps trying.
      </span>
    </div>
  )
}

function NoPage() {
  return (
    <Empty page title="There is no such page">
      <Link className="button" to="/">
        Go to the overview
      </Link>
    </Empty>
  )
}

/** useTitle puts the cluster's state into the browser tab. */
function useTitle(page: string, cluster?: Cluster) {
  const { cluster: name } = useSession()
  const problems = cluster ? cluster.critical + cluster.warnings : undefined
  const mark = cluster?.not_checked ? '?' : '✓'
  const state = problems === undefined ? name : problems ? `${problems} ▲ ${name}` : `${mark} ${name}`
  const tone = cluster?.critical ? 'bad' : cluster?.warnings ? 'warn' : ''
  useEffect(() => {
    document.title = `${page === 'Overview' ? '' : `${page} · `}${state} · Gregor`
  }, [page, state])
  useEffect(() => {
    document.querySelector<HTMLLinkElement>('link[rel=icon]')!.href = favicon(tone)
  }, [tone])
}

function focusRow(by: number) {
  const rows = [...document.querySelectorAll<HTMLElement>('[data-row]')]
  rows[Math.max(0, rows.indexOf(document.activeElement as HTMLElement) + by)]?.focus()
}

function useShellKeys(up: string | false, open: (what: 'finder' | 'shortcuts') => void) {
  useKeys(
    {
      ...Object.fromEntries(sections.map((s) => [`g ${s.key}`, () => go(s.to)])),
      '?': () => open('shortcuts'),
      j: () => focusRow(1),
      k: () => focusRow(-1),
      u: () => {
        localTime.set(!localTime.get())
        toast(`Times are ${localTime.get() ? 'local' : 'in UTC'}.`)
      },
      Escape: up !== false && (() => go(up)),
    },
    true,
  )
  useEffect(() => {
    const onKey = (e: KeyboardEvent) => {
      const onRow = e.target instanceof Element && e.target.matches('[data-row]')
      if (e.key === 'k' && (e.metaKey || e.ctrlKey)) open('finder')
      else if (onRow && (e.key === 'ArrowDown' || e.key === 'ArrowUp')) focusRow(e.key === 'ArrowUp' ? -1 : 1)
      else return
      e.preventDefault()
    }
    addEventListener('keydown', onKey)
    return () => removeEventListener('keydown', onKey)
  }, [open])
}

function Side({ cluster, showShortcuts }: { cluster?: Cluster; showShortcuts: () => void }) {
  const session = useSession()
  const current = sectionOf(useStore(address).path)
  const [whoami, setWhoami] = useState(false)
  const anonymous = session.local ? 'open, on this machine only' : 'open, without authentication'
  return (
    <nav className="side" aria-label="Main">
      <div className="brand">
        <Beetle />
        <span className="word">Gregor</span>
      </div>
      <Preferences showShortcuts={showShortcuts} showWhoami={() => setWhoami(true)} />
      {whoami && <WhoAmI close={() => setWhoami(false)} />}
      {sections
        .filter((s) => !s.feature || session.has(s.feature))
        .map((s) => {
          const [count, tone] = (cluster && s.count?.(cluster)) ?? []
          return (
            <Fragment key={s.to}>
              {s.startsGroup && <div className="gap" />}
              <Link to={s.to} title={s.label} aria-current={s === current ? 'page' : undefined}>
                <s.icon />
                <span className="word">{s.label}</span>
                <span className={`count ${tone ?? ''}`}>{count}</span>
              </Link>
            </Fragment>
          )
        })}
      <div className="foot">
        <UserRound className="s" />
        <span className="word cut">
          {[session.user || (!session.read_only && anonymous), ...session.roles, session.read_only && 'read-only']
            .filter(Boolean)
            .join(' · ')}
        </span>
      </div>
    </nav>
  )
}

function Preferences({ showShortcuts, showWhoami }: { showShortcuts: () => void; showWhoami: () => void }) {
  const session = useSession()
  const chosen = useStore(theme)
  const themes = [
    ['system', 'Same theme as the system'],
    ['light', 'Light'],
    ['dark', 'Dark'],
  ] as const
  function logOut() {
    eraseHistory()
    if (address.get().path === '/sql') void go('/sql', true) // the address has the last statement
    send('DELETE', sessionPath).then(() => queries.resetQueries(), toastError)
  }
  return (
    <Menu
      label="Preferences"
      className="cluster"
      items={[
        ...themes.map(([name, label]) => ({ label, checked: chosen === name, run: () => theme.set(name) })),
        '-',
        { label: 'Local time instead of UTC', checked: localTime.get(), run: () => localTime.set(!localTime.get()) },
        '-',
        { label: 'Keyboard shortcuts', icon: Keyboard, run: showShortcuts },
        !!session.user && { label: 'Who am I?', icon: UserRound, run: showWhoami },
        session.can_log_out && { label: 'Log out', icon: LogOut, run: logOut },
      ]}
    >
      <span className="word strong cut">{session.cluster}</span>
      <ChevronsUpDown className="s" />
    </Menu>
  )
}

/** Boundary keeps the navigation working if a page fails to render. */
class Boundary extends Component<{ children: ReactNode }, { error?: Error }> {
  state: { error?: Error } = {}
  static getDerivedStateFromError = (error: Error) => ({ error })
  render() {
    if (!this.state.error) return this.props.children
    return (
      <Empty page title="This page has a bug" text={sentence(this.state.error.message)}>
        <button type="button" className="button" onClick={() => location.reload()}>
          Reload
        </button>
      </Empty>
    )
  }
}
