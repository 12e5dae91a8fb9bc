// The histogram above the list of messages. It shows how the records of the whole topic are distributed over time. The
// bars are dark for the time range that the search has read, and matches are marked above the bars.

import { type PointerEvent, useState } from 'react'
import { useLive } from '../api/client'
import { timeOf } from '../api/range'
import type { Records } from '../api/records'
import type { Histogram } from '../api/types'
import * as f from '../lib/format'
import { useWidth } from '../lib/hooks'
import { go, here, path, withParams } from '../lib/router'
import { TimeAxis } from '../parts/chart'
import { anew, type Search } from './messages-state'

interface Props {
  topic: string
  search: Search
  order: string
  stream: Records
}

const height = 78
const base = 58

export function Ribbon(p: Props) {
  const [ref, width] = useWidth()
  const to = withParams(path`/v1/topics/${p.topic}/histogram`, { buckets: 240, partition: p.search.partition })
  const { data } = useLive<Histogram>(to, { every: 30_000, keep: true })
  return (
    <div className="plot" ref={ref} style={{ height, flex: 'none' }}>
      {data?.from && data.to && width > 0 && (
        <Bars {...p} counts={data.counts} from={f.millis(data.from)} to={f.millis(data.to)} width={width} />
      )}
    </div>
  )
}

/** bounds returns the start and end of the time range that the user has asked for. */
function bounds(search: Search): [number, number] {
  return [timeOf(search.from) ?? 0, timeOf(search.until) ?? Number.POSITIVE_INFINITY]
}

/** covered returns the start and end of the time range in which the stream has read every record. */
function covered({ search, order, stream }: Props): [number, number] {
  const [from, until] = bounds(search)
  const times = [stream.records[0]?.time, stream.progress?.reached ?? stream.records.at(-1)?.time].map((t) =>
    t ? f.millis(t) : undefined,
  )
  if (stream.done === 'end' && !/^-?\d/.test(search.from) && !/^-?\d/.test(search.until)) return [from, until]
  if (times[1] === undefined) return [0, -1]
  const start = stream.filter === 'none' ? times[0] : undefined
  return order === 'oldest' ? [start ?? from, times[1]] : [times[1], start ?? until]
}

type BarsProps = Props & { counts: number[]; from: number; to: number; width: number }

function Bars({ counts, from, to, width, ...p }: BarsProps) {
  const [pointer, setPointer] = useState<{ at: number; start?: number }>()
  const [step, span] = [width / counts.length, Math.max(1, to - from) / counts.length]
  const clamp = (i: number) => Math.max(0, Math.min(counts.length - 1, Math.floor(i)))
  const bucket = (time: number) => clamp((time - from) / span)

  const [left, right] = bounds(p.search).map(bucket)

  const under = (e: PointerEvent) => clamp((e.clientX - e.currentTarget.getBoundingClientRect().left) / step)
  const [low, high] = pointer ? [pointer.at, pointer.start ?? pointer.at].sort((a, b) => a - b) : []
  const release = () => {
    if (pointer?.start === undefined) return
    const range = {
      from: `@${new Date(from + low * span).toJSON()}`,
      until: `@${new Date(Math.ceil(from + (high + 1) * span) + 1).toJSON()}`,
    }
    const click = p.order === 'oldest' ? { until: '' } : { from: '' }
    void go(here({ ...range, ...(low === high ? click : {}), ...anew }))
    setPointer({ at: pointer.at })
  }
  const press = (e: PointerEvent) => {
    e.currentTarget.setPointerCapture(e.pointerId)
    setPointer({ at: under(e), start: under(e) })
  }
  const shade = (a: number, b: number, colour: string) => (
    <rect x={a * step - 0.5} y={8} width={Math.max(0, b - a + 1) * step} height={base - 8} fill={`var(--${colour})`} />
  )
  const beside = low * step > width / 2 ? { left: low * step - 8, translate: '-100%' } : { left: (high + 1) * step + 8 }
  const recent = Math.abs(Date.now() - to) < (to - from) / 20
  return (
    <>
      <svg
        className="chart ribbon"
        height={height}
        role="img"
        aria-label="Records by time, the part that was read, and matches"
        onPointerMove={(e) => setPointer({ ...pointer, at: under(e) })}
        onPointerDown={press}
        onPointerUp={release}
        onPointerLeave={() => setPointer(undefined)}
      >
        {right - left < counts.length - 1 && shade(left, right, 'accent-soft')}
        {pointer && shade(low, high, 'line')}
        <Columns counts={counts} step={step} bucket={bucket} {...p} />
        <line className="axis" x2={width} y1={base} y2={base} />
        <TimeAxis from={from} to={to} width={width} y={73} end={recent ? 'now' : undefined} />
      </svg>
      {pointer && (
        <div className="reading" style={beside}>
          <b>{f.plural(f.sum(counts.slice(low, high + 1), Number), 'record')}</b> from{' '}
          {f.when(from + low * span, f.clockSeconds)}
        </div>
      )}
    </>
  )
}

function Columns({
  counts,
  step,
  bucket,
  ...p
}: Props & { counts: number[]; step: number; bucket: (time: number) => number }) {
  const [first, last] = covered(p)
  // One burst must not flatten all other columns, so the scale ends at twice the 95th percentile.
  const sorted = counts.filter(Boolean).sort((a, b) => a - b)
  const most = Math.min(f.largest(counts), 2 * (sorted[Math.floor(sorted.length * 0.95)] ?? 0))
  const hits = counts.map(() => 0)
  if (p.stream.filter !== 'none') for (const m of p.stream.records) hits[bucket(f.millis(m.time))]++
  const mostHits = Math.max(4, f.largest(hits))
  const paths = { read: '', unread: '', hits: '' }
  for (const [i, n] of counts.entries()) {
    const bar = (bottom: number, size: number) => `M${i * step},${bottom}v${-size}h${Math.max(1, step - 1)}v${size}z`
    const size = n && Math.max(1.5, Math.min(1, n / most) * 36)
    if (n) paths[first <= last && i >= bucket(first) && i <= bucket(last) ? 'read' : 'unread'] += bar(base, size)
    if (hits[i]) paths.hits += bar(base - size - 2.5, 3 + (hits[i] / mostHits) * 12)
  }
  return (
    <>
      <path d={paths.unread} fill="var(--ink-faint)" opacity={0.38} />
      <path d={paths.read} fill="var(--accent)" opacity={0.55} />
      <path d={paths.hits} fill="var(--warn-mark)" />
    </>
  )
}
