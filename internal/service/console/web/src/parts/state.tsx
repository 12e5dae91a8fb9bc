// What a page shows when it has no data: loading, empty, failed, not allowed and gone.

import type { UseQueryResult } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import { detailsOf, statusOf, useSession } from '../api/client'
import type { Change } from '../api/types'
import { shownErrors, uncheckedIn, useUnchecked } from '../api/unchecked'
import { capital, clockSeconds, sentence } from '../lib/format'
import { address, here, Link, setParams } from '../lib/router'
import { Command } from './command'

export type Tone = '' | 'off' | 'warn' | 'bad'

export function Skeleton({ rows = 8 }: { rows?: number }) {
  return (
    <div className="skeleton" role="status" aria-label="Loading">
      {Array.from({ length: rows }, (_, i) => (
        <i key={i} />
      ))}
    </div>
  )
}

interface EmptyProps {
  title: string
  text?: ReactNode
  command?: string
  /** Whether this is all that the page shows. */
  page?: boolean
  children?: ReactNode
}

export function Empty(p: EmptyProps) {
  return (
    <div className="empty">
      {p.page ? <h1>{p.title}</h1> : <h2>{p.title}</h2>}
      {p.text && <p>{p.text}</p>}
      {p.children}
      {p.command && <Command text={p.command} />}
    </div>
  )
}

/** NoneVisible is like Empty, for a list that leaves out what the user may not see. */
export function NoneVisible({ what, ...empty }: EmptyProps & { what: string }) {
  if (!useSession().restricted) return <Empty {...empty} />
  return <Empty title={`No ${what} are visible to you`} text="There may be some that you are not allowed to see." />
}

export function NothingFound({ what, filter, nearest }: { what: string; filter: string; nearest?: string }) {
  return (
    <Empty title={filter ? `No ${what} matches “${filter}”` : `No ${what} matches the filter`}>
      {nearest && (
        <p>
          Did you mean <Link to={here({ q: nearest })}>{nearest}</Link>?
        </p>
      )}
      <button type="button" className="button" onClick={() => setParams({ q: '', state: '' })}>
        Clear the filter
      </button>
    </Empty>
  )
}

export function Note(p: { tone?: '' | 'warn' | 'bad'; action?: ReactNode; children: ReactNode }) {
  const { tone = 'warn' } = p
  return (
    <div
      className={`note single ${tone === 'bad' ? 'failed' : tone ? '' : 'calm'}`}
      role={tone === 'bad' ? 'alert' : undefined}
    >
      <span className={`state ${tone}`} />
      <div>{p.children}</div>
      {p.action}
    </div>
  )
}

/** NotChecked says what the page leaves out, and why. */
export function NotChecked() {
  const lines = useUnchecked(address.get().path === '/')
  if (lines.length === 0) return null
  return (
    <Note>
      <b>Not checked</b>
      {lines.map((line) => (
        <div key={line} className="wrap">
          {capital(sentence(line))}
        </div>
      ))}
    </Note>
  )
}

const hintOf = (error: Error) => sentence(detailsOf(error).hint ?? '')

export function ErrorNote({ error }: { error?: Error | null }) {
  if (!error) return null
  shownErrors.add(error)
  return (
    <Note tone="bad">
      <b>{sentence(error.message)}</b> {hintOf(error)} <code>{detailsOf(error).command}</code>
    </Note>
  )
}

export function Failure({ error, retry, page }: { error: Error; retry: () => void; page?: boolean }) {
  const titles: Record<number, string> = { 403: 'You are not allowed to see this', 404: 'Not found' }
  const { command, nearest } = detailsOf(error)
  const similar = nearest && `/${address.get().path.split('/')[1]}/${encodeURIComponent(nearest)}`
  return (
    <Empty
      title={titles[statusOf(error) ?? 0] ?? 'This did not load'}
      text={`${sentence(error.message)} ${hintOf(error)}`}
      command={command}
      page={page}
    >
      {similar ? (
        <Link className="button" to={similar}>
          Open {nearest}
        </Link>
      ) : (
        <button type="button" className="button" onClick={retry}>
          Try again
        </button>
      )}
    </Empty>
  )
}

type Loading<T> = Pick<UseQueryResult<T>, 'data' | 'error' | 'dataUpdatedAt'> & { refetch(): unknown }

/** Await shows a query's data. If a refresh fails, it keeps showing the old data and says when it was fetched. */
export function Await<T>({
  query,
  page,
  children,
}: {
  query: Loading<T>
  page?: boolean
  children: (data: T) => ReactNode
}) {
  const { data, error } = query
  const status = statusOf(error)
  if (error) shownErrors.add(error)
  if (error && (data === undefined || status === 403 || status === 404)) {
    return <Failure page={page} error={error} retry={() => query.refetch()} />
  }
  if (data === undefined) return <Skeleton />
  if (uncheckedIn(data).length > 0 && (data as { total?: number }).total === 0) {
    return <p className="faint">Nothing was found, but the answer is incomplete.</p>
  }
  return (
    <>
      {error && status !== 0 && (
        <Note>
          <b>As of {clockSeconds(query.dataUpdatedAt)}.</b> {sentence(error.message)} {hintOf(error)}
        </Note>
      )}
      {children(data)}
    </>
  )
}

/** Effect shows what the dry run of a change has found. */
export function Effect({ change }: { change?: Change }) {
  if (!change) return null
  return (
    <>
      {change.effect && <p className="wrap">{change.effect}</p>}
      {change.warnings.map((warning) => (
        <Note key={warning}>{warning}</Note>
      ))}
    </>
  )
}
