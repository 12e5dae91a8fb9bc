// The building blocks of a page.

import type { ReactNode } from 'react'
import { useKeys } from '../lib/keys'
import { address, go, Link } from '../lib/router'
import { useStore } from '../lib/store'
import { NotChecked } from './state'

/** Head shows the page's title, one sentence below it, the page's actions, and what the page leaves out. */
export function Head({ title, text, children }: { title: string; text?: ReactNode; children?: ReactNode }) {
  return (
    <>
      <div className="head">
        <div>
          <h1>{title}</h1>
          {text && <p>{text}</p>}
        </div>
        <div className="actions">{children}</div>
      </div>
      <NotChecked />
    </>
  )
}

export function Section(p: { title: string; beside?: ReactNode; more?: ReactNode; children: ReactNode }) {
  return (
    <section>
      <div className="section">
        <h2>{p.title}</h2>
        {typeof p.beside === 'string' ? <p>{p.beside}</p> : p.beside}
        {p.more && <span className="more nowrap">{p.more}</span>}
      </div>
      {p.children}
    </section>
  )
}

export interface Tab {
  to: string
  label: string
  count?: string | number
}

export function Tabs({ tabs }: { tabs: Tab[] }) {
  const { path } = useStore(address)
  const current = tabs.findIndex((tab) => tab.to.split('?')[0] === path)
  const move = (by: number) => () => go(tabs[(current + by + tabs.length) % tabs.length].to)
  useKeys({ '[': move(-1), ']': move(1) })
  return (
    <nav className="tabs" aria-label="Tabs">
      {tabs.map((tab, i) => (
        <Link key={tab.label} to={tab.to} aria-current={i === current ? 'page' : undefined}>
          {tab.label}
          {tab.count ? <span>{tab.count}</span> : null}
        </Link>
      ))}
    </nav>
  )
}

export function Figure(p: { value: string; unit?: string; label: string; tone?: string }) {
  return (
    <div className="figure">
      <b className={p.tone}>
        {p.value}
        {p.unit && <small>{p.unit}</small>}
      </b>
      <span>{p.label}</span>
    </div>
  )
}

export function Meter({ share, tone }: { share: number; tone?: string }) {
  return (
    <div className="meter">
      {share > 0 && <i className={tone} style={{ width: `${Math.max(1.5, Math.min(100, share * 100))}%` }} />}
    </div>
  )
}
