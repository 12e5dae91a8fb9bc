// Streams of records: a search, a page of a topic, or a live view.

import { useEffect, useRef, useState } from 'react'
import { withParams } from '../lib/router'
import { ApiError, lines, request } from './client'
import type { Failed, Message, Progress, RecordsLine, TopicNotice } from './types'

export interface Stream {
  records: Message[]
  /** The number of records that have arrived, including those that a live view has since dropped. */
  received: number
  running: boolean
  /** The latest changes to the topic while it was read. */
  notices: TopicNotice[]
  filter?: string
  progress?: Progress
  done?: string
  next?: string
  error?: Error
}

/** A live view keeps this many records. */
const liveRecords = 5000
/** A stream keeps this many notices. */
const maxNotices = 3
/** A stream ends when its tab has been hidden for this many milliseconds. */
const hiddenFor = 60_000

export const idOf = (m: Message) => `${m.partition}/${m.offset}`

/** readLines calls each() for every line of a response. It throws if the stream ends before a line with "done". */
export async function readLines<T extends { done?: unknown; error?: Failed | null }>(
  response: Response,
  each: (line: T) => void,
) {
  try {
    for await (const line of lines<T>(response)) {
      each(line)
      if (line.error) throw new ApiError(500, line.error.message, line.error)
      if (line.done) return
    }
  } catch (error) {
    if (!(error instanceof TypeError)) throw error // fetch reports a broken connection as a TypeError
  }
  throw new ApiError(0, 'the connection to the node broke')
}

/**
 * merge adds a line to the stream. When a request continues an earlier search, the server reports its progress from
 * zero again, so merge adds the earlier progress, which is passed in "before".
 */
function merge(s: Stream, line: RecordsLine, live: boolean, before?: Progress): Stream {
  const added = line.records ?? []
  const p = line.progress
  const notices = line.notices ?? []
  // After these events, the offsets of the earlier records belong to other records.
  const replaced = live && notices.some((n) => n.event === 'topic_recreated' || n.event === 'log_truncated')
  const kept = replaced ? [] : s.records
  return {
    ...s,
    records: !added.length ? kept : live ? [...added.toReversed(), ...kept].slice(0, liveRecords) : [...kept, ...added],
    notices: [...s.notices, ...notices].slice(-maxNotices),
    received: s.received + added.length,
    filter: line.filter ?? s.filter,
    progress: !p ? s.progress : before ? continued(before, p) : p,
    done: line.done,
    next: line.next,
  }
}

/** continued keeps the earlier hints while the list still has the matches that they are about. */
function continued(before: Progress, p: Progress): Progress {
  const hints = p.hints ?? (before.matches > 0 || p.matches === 0 ? before.hints : undefined)
  return { ...p, read: before.read + p.read, of: before.of, hints }
}

const fresh: Stream = { records: [], received: 0, running: true, notices: [] }

/** ahead holds the records that were read for the page that is about to open. */
let ahead: { path: string; stream: Stream; until: number } | undefined

/**
 * readAhead prefetches a short list of records, so that the page that is about to open can show them in its first
 * frame. It ignores errors, because the page then repeats the request and reports the error itself.
 */
export async function readAhead(path: string) {
  let stream = fresh
  try {
    await readLines<RecordsLine>(await request('GET', path, undefined, AbortSignal.timeout(1000)), (line) => {
      stream = merge(stream, line, false)
    })
    ahead = { path, stream: { ...stream, running: false }, until: Date.now() + 200 }
  } catch {}
}

/** useRecords reads the records at a path, and starts again whenever the path changes. */
export function useRecords(path: string, live: boolean) {
  const [state, setState] = useState<{ path: string; stream: Stream }>(() =>
    ahead?.path === path && Date.now() < ahead.until ? ahead : { path, stream: fresh },
  )
  const reading = useRef<AbortController>(null)
  const stream = state.path === path ? state.stream : fresh

  async function read(from: Stream) {
    reading.current?.abort()
    reading.current = new AbortController()
    const { signal } = reading.current
    let s: Stream = { ...from, running: true, done: undefined, error: undefined }
    const show = (next: Stream) => {
      s = next
      if (reading.current?.signal === signal) setState({ path, stream: s })
    }
    show(s)
    try {
      const to = from.next ? `${path}&${withParams('', { cursor: from.next }).slice(1)}` : path
      await readLines<RecordsLine>(await request('GET', to, undefined, signal), (line) =>
        show(merge(s, line, live, from.progress)),
      )
      show({ ...s, running: false })
    } catch (error) {
      show({ ...s, running: false, next: undefined, error: signal.aborted ? undefined : (error as Error) })
    }
  }

  const stop = () => reading.current?.abort()
  useEffect(() => {
    if (state !== ahead || state.path !== path) void read(fresh)
    ahead = undefined
    let timer: ReturnType<typeof setTimeout>
    const visibility = () => {
      clearTimeout(timer)
      if (document.hidden) timer = setTimeout(stop, hiddenFor)
    }
    document.addEventListener('visibilitychange', visibility)
    return () => {
      stop()
      clearTimeout(timer)
      document.removeEventListener('visibilitychange', visibility)
    }
  }, [path])

  return { ...stream, stop, restart: () => void read(fresh), more: () => void read(stream) }
}

export type Records = ReturnType<typeof useRecords>
