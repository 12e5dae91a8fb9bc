import { useState } from 'react'
import { useSession } from '../api/client'
import { type Begun, useCount, useSending } from '../api/replay'
import type { LeftOut, ReplayLine, Replay as ReplayRequest } from '../api/types'
import * as f from '../lib/format'
import { useSettled } from '../lib/hooks'
import { Link, path } from '../lib/router'
import { Dialog } from '../parts/dialog'
import { Checkbox, Input, Labelled } from '../parts/form'
import { Meter } from '../parts/page'
import { Note } from '../parts/state'
import type { Search } from './messages-state'

/** risks names the messages that are sent only on request. */
const risks: Record<string, string> = {
  'no-headers': 'whose headers are lost',
  compacted: 'that may replace a newer value of their key',
  uncommitted: 'whose transaction may not have committed',
  erased: 'whose key may have been erased',
  repeat: 'that may have been returned already',
}

/** Replay produces all matches of a search again. It counts them first, and sends only what it has counted. */
export function Replay({ topic, search }: { topic: string; search: Search }) {
  const [target, setTarget] = useState('')
  const [accept, setAccept] = useState<string[]>([])
  const to = path`/v1/topics/${topic}/replay`
  const sending = useSending(to, useSession().user ?? '')
  const { begun } = sending
  const [rate, setRate] = useState(begun ? String(begun.rate ?? '') : '1000')
  const settled = useSettled(target.trim(), 400)
  const request: ReplayRequest = begun?.request ?? {
    q: search.q || undefined,
    key: search.key || undefined,
    key_of: search.key_of || undefined,
    from: search.from || undefined,
    until: search.until || undefined,
    partitions: search.partition ? search.partition.split(',').map(Number) : undefined,
    topic: settled || undefined,
    accept,
  }
  const count = useCount(to, begun ? undefined : request)
  const counted = begun?.counted ?? (count?.line?.done && settled === target.trim() ? count.line : undefined)
  const run = () => {
    const first = {
      request,
      counted: { ...counted!, cursor: undefined },
      cursor: counted!.cursor,
      sent: 0,
      leftOut: [],
    }
    void sending.run({ ...(begun ?? first), rate: Number(rate) || undefined })
  }
  const label = counted ? `Produce ${f.plural(counted.planned, 'message')}` : count?.error ? 'Produce' : 'Counting…'
  const action = !begun
    ? { label, run, disabled: !counted?.planned }
    : sending.running
      ? { label: 'Producing…', run, disabled: true }
      : { label: 'Continue', run }
  const offered = new Set([...(request.accept ?? []), ...(counted?.left_out ?? []).flatMap((one) => one.accept ?? [])])
  return (
    <Dialog
      title="Produce these messages again"
      error={sending.error ?? count?.error}
      summary={begun && progressOf(begun, sending.running)}
      action={begun && !begun.cursor ? undefined : action}
      other={
        begun?.cursor && (
          <button
            type="button"
            className="button"
            disabled={sending.stopping}
            onClick={sending.running ? sending.stop : sending.forget}
          >
            {sending.running ? 'Stop' : 'Give up the rest'}
          </button>
        )
      }
    >
      <Plan topic={topic} q={request.q} counted={counted} />
      <div className="pair">
        <Labelled label="Destination topic">
          <Input
            first={!begun}
            disabled={!!begun}
            value={begun ? (request.topic ?? '') : target}
            set={setTarget}
            placeholder={f.some(counted?.topics ?? [])}
          />
        </Labelled>
        <Labelled label="Maximum messages per second">
          <Input type="number" min={1} disabled={sending.running} value={rate} set={setRate} placeholder="No limit" />
        </Labelled>
      </div>
      {counted && <Notes topic={topic} counted={counted} />}
      {[...(counted?.left_out ?? []), ...(begun?.leftOut ?? [])].map((one, i) => (
        <LeftOutNote key={i} topic={topic} {...one} />
      ))}
      {offered.size > 0 && (
        <fieldset disabled={!!begun}>
          {[...offered].map((risk) => (
            <Checkbox
              key={risk}
              checked={!!request.accept?.includes(risk)}
              set={(on) => setAccept(on ? [...accept, risk] : accept.filter((other) => other !== risk))}
            >
              Also send those {risks[risk]}
            </Checkbox>
          ))}
        </fieldset>
      )}
      {begun ? (
        <Meter share={begun.sent / begun.counted.planned} />
      ) : (
        !counted && !count?.error && <Meter share={(count?.line?.read ?? 0) / (count?.line?.of || 1)} tone="quiet" />
      )}
    </Dialog>
  )
}

function progressOf({ sent, counted, cursor, tried }: Begun, running?: boolean) {
  const share = `${f.exact(sent)} of ${f.plural(counted.planned, 'message')}`
  if (running) return `${share} produced.`
  if (cursor) return tried ? `At least ${share} were produced. Continue sends none twice.` : `Stopped after ${share}.`
  if (sent === counted.planned) return `${f.plural(sent, 'message was', 'messages were')} produced.`
  return `${share} were produced.`
}

function Plan({ topic, q, counted }: { topic: string; q?: string; counted?: ReplayLine }) {
  const one = counted?.planned === 1
  return (
    <p className="wrap">
      {counted ? <b className="strong">{f.plural(counted.planned, 'message')}</b> : 'The messages'} of {topic}
      {q && (
        <>
          {' '}
          that {one ? 'matches' : 'match'} <code>{q}</code>
        </>
      )}
      {!!counted?.topics.length && (
        <>
          {' '}
          {one ? 'goes' : 'go'} to <b className="strong">{f.some(counted.topics)}</b>
        </>
      )}
      .
      {!!counted && counted.planned > (counted.dead_letters ?? 0) && (
        <>
          {' '}
          Each copy gets the header <code>gregor.replayed-from</code>.
        </>
      )}
    </p>
  )
}

function Notes({ topic, counted }: { topic: string; counted: ReplayLine }) {
  return (
    <>
      {counted.warnings?.map((warning) => (
        <Note key={warning}>Check this first: {warning}</Note>
      ))}
      {counted.planned > 0 && counted.topics.includes(topic) && (
        <Note>The copies go to the same topic, so its consumers get these messages a second time.</Note>
      )}
      {!!counted.dead_letters && (
        <Note tone="">
          {f.plural(counted.dead_letters, 'of them is a dead letter', 'of them are dead letters')}. These are sent as
          they were before they failed, without the headers about errors and retries. Every group that reads the
          destination gets them. Except for a share group's, a later replay would send them again.
        </Note>
      )}
      {!!counted.replayed && (
        <Note>{f.plural(counted.replayed, 'of them is a copy', 'of them are copies')} from an earlier replay.</Note>
      )}
    </>
  )
}

function LeftOutNote({ topic, reason, records, first }: LeftOut & { topic: string }) {
  return (
    <Note>
      <b>{f.plural(records, 'message is', 'messages are')} left out:</b> {reason}.{' '}
      {first && (
        <Link className="strong" to={`${path`/topics/${topic}`}/${first}`}>
          {records > 1 ? 'See the first' : 'See it'}
        </Link>
      )}
    </Note>
  )
}
