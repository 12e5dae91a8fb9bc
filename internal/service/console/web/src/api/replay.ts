// A replay is counted first, and then sent in steps. Each step's cursor is stored before it is used, and a repeated step sends
// no record twice. So a replay continues after a stop, a cut connection or a reload.

import { useEffect, useRef, useState } from 'react'
import { detailsOf, queries, request } from './client'
import { readLines } from './records'
import type { LeftOut, Replay, ReplayLine } from './types'

async function post(to: string, body: Replay, signal?: AbortSignal, each?: (line: ReplayLine) => void) {
  let last!: ReplayLine
  await readLines<ReplayLine>(await request('POST', to, body, signal), (line) => {
    last = line
    each?.(line)
  })
  return last
}

/** useCount runs the dry run of a replay whenever its request changes. It does nothing without one. */
export function useCount(to: string, body?: Replay) {
  const asked = JSON.stringify(body)
  const [state, setState] = useState<{ asked: string; line?: ReplayLine; error?: Error }>()
  useEffect(() => {
    if (!body) return
    const reading = new AbortController()
    post(`${to}?dry_run=true`, body, reading.signal, (line) => setState({ asked, line })).catch((error) => {
      if (!reading.signal.aborted) setState({ asked, error })
    })
    return () => reading.abort()
  }, [to, asked])
  return state?.asked === asked ? state : undefined
}

/** Begun is a replay that the user has confirmed. */
export interface Begun {
  request: Replay
  counted: ReplayLine
  /** The cursor of the next step. It is absent at the end. */
  cursor?: string
  rate?: number
  /** Whether a step has met deleted records, so that the user has seen that before continuing. */
  passesGaps?: boolean
  sent: number
  leftOut: LeftOut[]
  /** Whether the next step has been tried, so that more records may have been sent. */
  tried?: boolean
}

function added(before: LeftOut[], more: LeftOut[] = []) {
  const all = new Map(before.map((one) => [one.reason, one]))
  for (const one of more) {
    const known = all.get(one.reason)
    all.set(one.reason, known ? { ...known, records: known.records + one.records } : one)
  }
  return [...all.values()]
}

// The tab keeps an unfinished replay. If its storage is blocked or full, the replay lasts as long as its dialog. An older
// cursor must not stay behind, because its steps would be sent again.
function keep(name: string, begun?: Begun) {
  try {
    sessionStorage.removeItem(name)
    if (begun?.cursor) sessionStorage.setItem(name, JSON.stringify(begun))
  } catch {}
}

function kept(name: string): Begun | undefined {
  try {
    return JSON.parse(sessionStorage.getItem(name) ?? '')
  } catch {}
}

/** useSending sends the steps of a replay, until it has ended or failed, is stopped, or its dialog is closed. */
export function useSending(to: string, user: string) {
  const name = `gregor.replay ${user} ${to}`
  const [state, setState] = useState<{ begun?: Begun; running?: boolean; stopping?: boolean; error?: Error }>(() => ({
    begun: kept(name),
  }))
  const loop = useRef({ running: false, stops: false })
  const closing = useRef<AbortController>(null)
  useEffect(() => {
    closing.current = new AbortController()
    return () => closing.current?.abort()
  }, [])

  async function run(begun: Begun) {
    if (loop.current.running) return
    loop.current = { running: true, stops: false }
    let error: Error | undefined
    try {
      while (begun.cursor && !loop.current.stops) {
        begun = { ...begun, tried: true }
        keep(name, begun)
        setState({ begun, running: true })
        const step = { ...begun.request, rate: begun.rate, cursor: begun.cursor }
        const line = await post(begun.passesGaps ? `${to}?on_gap=continue` : to, step, closing.current?.signal)
        const leftOut = added(begun.leftOut, line.left_out)
        begun = { ...begun, cursor: line.cursor, sent: line.sent, leftOut, tried: false }
        keep(name, begun)
      }
    } catch (caught) {
      error = caught as Error
      if (detailsOf(error).code === 'gap') begun = { ...begun, passesGaps: true }
    }
    loop.current.running = false
    setState({ begun, error })
    void queries.invalidateQueries({ queryKey: ['list'] })
  }
  const stop = () => {
    loop.current.stops = true
    setState((s) => ({ ...s, stopping: true }))
  }
  const forget = () => {
    keep(name)
    setState({})
  }
  return { ...state, run, stop, forget }
}
