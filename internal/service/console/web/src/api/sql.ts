// Runs a query, and collects the lines of its answer.

import { useEffect, useRef, useState } from 'react'
import { request } from './client'
import { readLines } from './records'
import type { Query, QueryColumn, QueryLimits, QueryLine, QueryProgress, QueryProposal } from './types'

/** A Row has each value as the server's text, so that no number is rounded. */
export type Row = (string | null)[]

export interface Run {
  query: Query
  running: boolean
  started: number
  /** How long the query has run so far, in milliseconds. */
  took: number
  limits?: QueryLimits
  /** What the script would do to continuous queries. Any rows are then a preview. */
  proposals: QueryProposal[]
  columns?: QueryColumn[]
  rows: Row[]
  /** The parts of the file, if the query has a format. */
  file: string[]
  warnings: string[]
  progress?: QueryProgress
  /** "end", or the limit that has cut the result. */
  done?: string
  cancelled?: boolean
  error?: Error
}

const merge = (run: Run, line: QueryLine): Run => ({
  ...run,
  took: performance.now() - run.started,
  limits: line.limits ?? run.limits,
  proposals: line.proposal ? [...run.proposals, line.proposal] : run.proposals,
  columns: line.columns ?? run.columns,
  rows: line.rows ? run.rows.concat(line.rows) : run.rows,
  file: line.text ? [...run.file, line.text] : run.file,
  warnings: [...new Set([...run.warnings, ...(line.warnings ?? [])])],
  progress: line.progress ?? run.progress,
  done: line.done,
})

/** useRun runs one query at a time. Cancelling it, or leaving the page, closes the connection, which ends it. */
export function useRun() {
  const [run, setRun] = useState<Run>()
  const connection = useRef<AbortController>(null)
  const cancel = () => connection.current?.abort()
  useEffect(() => cancel, [])

  async function start(query: Query) {
    cancel()
    const mine = new AbortController()
    connection.current = mine
    const nothing = { proposals: [], rows: [], file: [], warnings: [] }
    let latest: Run = { query, running: true, started: performance.now(), took: 0, ...nothing }
    const show = (next: Run) => {
      latest = next
      if (connection.current === mine) setRun(next)
    }
    show(latest)
    try {
      const response = await request('POST', '/v1/sql', query, mine.signal)
      await readLines<QueryLine>(response, (line) => show(merge(latest, line)))
      show({ ...latest, running: false })
    } catch (error) {
      const cancelled = mine.signal.aborted
      show({ ...latest, running: false, cancelled, error: cancelled ? undefined : (error as Error) })
    }
    return latest
  }

  const clear = () => {
    cancel()
    connection.current = null
    setRun(undefined)
  }
  return { run, start, cancel, clear }
}
