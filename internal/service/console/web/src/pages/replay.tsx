import { useEffect, useRef, useState } from 'react'
import { request } from '../api/client'
import { readLines } from '../api/records'
import type { ReplayLine, Replay as ReplayRequest } from '../api/types'
import * as f from '../lib/format'
import { useSettled } from '../lib/hooks'
import { path } from '../lib/router'
import { Dialog } from '../parts/dialog'
import { Input, Labelled } from '../parts/form'
import { Meter } from '../parts/page'
import { Note } from '../parts/state'
import type { Search } from './messages-state'

/** useReplay runs a replay or its dry run, until it is done or the dialog is closed. */
function useReplay() {
  const [state, setState] = useState<{ line?: ReplayLine; error?: Error; started?: boolean }>({})
  const running = useRef<AbortController>(null)
  useEffect(() => () => running.current?.abort(), [])
  const start = async (to: string, body: ReplayRequest) => {
    running.current?.abort()
    running.current = new AbortController()
    const { signal } = running.current
    setState({ started: true })
    try {
      await readLines<ReplayLine>(await request('POST', to, body, signal), (line) => setState({ line, started: true }))
    } catch (error) {
      if (!signal.aborted) setState((s) => ({ ...s, error: error as Error }))
    }
  }
  return { ...state, start }
}

/** Replay produces all matches of a search again. It counts them first. */
export function Replay({ topic, search }: { topic: string; search: Search }) {
  const [target, setTarget] = useState('')
  const [rate, setRate] = useState('1000')
  const [count, sending] = [useReplay(), useReplay()]
  const to = path`/v1/topics/${topic}/replay`
  const settled = useSettled(target.trim(), 400)
  const body = {
    q: search.q || undefined,
    key: search.key || undefined,
    key_of: search.key_of || undefined,
    from: search.from || undefined,
    until: search.until || undefined,
    partitions: search.partition ? search.partition.split(',').map(Number) : undefined,
    topic: settled || undefined,
  }
  useEffect(() => void count.start(`${to}?dry_run=true`, body), [settled])
  const counted = count.line?.done && settled === target.trim() ? count.line : undefined
  const run = () => void sending.start(to, { ...body, rate: Number(rate) || undefined })
  const label = counted ? `Produce ${f.plural(counted.matches, 'message')}` : 'Counting…'
  const sent = sending.line?.sent ?? 0
  const over = sending.line?.done || sending.error
  return (
    <Dialog
      title="Produce these messages again"
      error={sending.error ?? count.error}
      summary={
        sending.started &&
        (over
          ? `${f.plural(sent, 'message was', 'messages were')} produced.`
          : `${f.count(sent)} sent. Press Cancel to stop.`)
      }
      action={over ? undefined : { label, run, disabled: !counted?.matches || sending.started }}
    >
      <p className="wrap">
        {counted ? <b className="strong">{f.plural(counted.matches, 'message')}</b> : 'The messages'} of {topic}
        {search.q && (
          <>
            {' '}
            that {counted?.matches === 1 ? 'matches' : 'match'} <code>{search.q}</code>
          </>
        )}
        {!!counted?.topics.length && (
          <>
            {' '}
            {counted.matches === 1 ? 'goes' : 'go'} to <b className="strong">{f.some(counted.topics)}</b>
          </>
        )}
        . Each copy gets the header <code>gregor.replayed-from</code>.
      </p>
      <fieldset className="pair" disabled={sending.started}>
        <Labelled label="Destination topic">
          <Input first value={target} set={setTarget} placeholder={f.some(count.line?.topics ?? [])} />
        </Labelled>
        <Labelled label="Maximum messages per second">
          <Input type="number" min={1} value={rate} set={setRate} placeholder="No limit" />
        </Labelled>
      </fieldset>
      {(sending.line ?? counted)?.warnings?.map((warning) => (
        <Note key={warning}>Check the search: {warning}</Note>
      ))}
      {counted?.topics.includes(topic) && (
        <Note>The copies go to the same topic, so its consumers get these messages a second time.</Note>
      )}
      {!!counted?.dead_letters && (
        <Note tone="">
          {f.plural(counted.dead_letters, 'of them is a dead letter', 'of them are dead letters')}. The copies lose the
          headers about errors and retries, so they start at the first attempt. Every group that reads the destination
          gets them.
        </Note>
      )}
      {!!counted?.replayed && (
        <Note>{f.plural(counted.replayed, 'of them is a copy', 'of them are copies')} from an earlier replay.</Note>
      )}
      {sending.started ? (
        <Meter share={sent / (counted?.matches ?? 1)} />
      ) : (
        !counted && !count.error && <Meter share={(count.line?.read ?? 0) / (count.line?.of || 1)} tone="quiet" />
      )}
    </Dialog>
  )
}
