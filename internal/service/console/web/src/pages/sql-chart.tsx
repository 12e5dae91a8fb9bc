import { type PointerEvent, useMemo, useState } from 'react'
import type { Row } from '../api/sql'
import type { QueryColumn } from '../api/types'
import * as f from '../lib/format'
import { useWidth } from '../lib/hooks'
import { type Bar, type Curve, chartOf, maxCurves, measuresOf, type Point } from '../lib/plot'
import { Legend, roundUp, trace } from '../parts/chart'
import { Select } from '../parts/form'
import { Section } from '../parts/page'

const colours = ['accent', 'warn-mark', 'series-3', 'series-4', 'ink-3']
const height = 190
const bottom = height - 22
/** A curve with at most this many points gets a dot for each. */
const maxDots = 60
const maxBars = 12

const shorten = (label: string) => f.visible(label.length > 40 ? `${label.slice(0, 39)}…` : label)

/** ResultChart shows one of the measures over time or by group, or says why it cannot. */
export function ResultChart({ columns, rows }: { columns: QueryColumn[]; rows: Row[] }) {
  const [chosen, setMeasure] = useState(-1)
  const measures = measuresOf(columns)
  const measure = measures.includes(chosen) ? chosen : measures.at(-1)
  const chart = useMemo(() => chartOf(columns, rows, measure), [columns, rows, measure])
  const options = measures.map((i) => [String(i), shorten(columns[i].name)] as const)
  const choice = measures.length > 1 && (
    <Select label="Column in the chart" value={String(measure)} options={options} set={(i) => setMeasure(Number(i))} />
  )
  if ('reason' in chart) {
    return (
      <Section title="No chart" more={choice}>
        <p className="muted wrap">{f.visible(chart.reason)}</p>
      </Section>
    )
  }
  const name = shorten(columns[measure!].name)
  const part = (all: unknown[], most: number) =>
    all.length > most ? `the largest ${most} of ${f.exact(all.length)} groups` : undefined
  if ('bars' in chart) {
    const title = `${name} by ${shorten(chart.by)}`
    return (
      <Section title={title} beside={part(chart.bars, maxBars)} more={choice}>
        <Bars label={title} all={chart.bars} />
      </Section>
    )
  }
  const title = `${name} over time`
  const curves = chart.curves.slice(0, maxCurves)
  return (
    <Section title={title} beside={part(chart.curves, maxCurves)} more={choice}>
      <Plot label={title} curves={curves} />
      {curves.length > 1 && <Legend items={curves.map((c, i) => ({ label: shorten(c.label), colour: colours[i] }))} />}
    </Section>
  )
}

/** Bars keeps the order of the result. Negative values extend to the left. */
function Bars({ label, all }: { label: string; all: Bar[] }) {
  const largest = new Set([...all].sort((a, b) => Math.abs(b.value) - Math.abs(a.value)).slice(0, maxBars))
  const bars = all.filter((bar) => largest.has(bar))
  const values = bars.map((bar) => bar.value)
  const low = Math.min(0, ...values)
  const span = Math.max(0, ...values) - low || 1
  const percent = (length: number) => `${(length / span) * 100}%`
  return (
    <ul className="bars" aria-label={label}>
      {bars.map((bar, i) => (
        <li key={i}>
          <span className="cut" title={bar.label}>
            {shorten(bar.label)}
          </span>
          <span>
            <i style={{ marginLeft: percent(Math.min(bar.value, 0) - low), width: percent(Math.abs(bar.value)) }} />
          </span>
          <b className="cut" title={bar.text}>
            {bar.text}
          </b>
        </li>
      ))}
    </ul>
  )
}

/** ticksOf returns round values that span the points and zero. */
function ticksOf(points: Point[]) {
  const low = points.reduce((least, p) => Math.min(least, p.value), 0)
  const high = f.largest(points.map((p) => p.value))
  const step = high === low ? 1 : roundUp(Math.max(high / 4 - low / 4, 1e-300))
  const first = Math.floor(low / step)
  return Array.from({ length: Math.max(Math.ceil(high / step) - first, 1) + 1 }, (_, i) => (first + i) * step)
}

function tickText(n: number) {
  const isExtreme = n !== 0 && (Math.abs(n) < 1e-3 || Math.abs(n) >= 1e15)
  return n.toLocaleString('en', { notation: isExtreme ? 'scientific' : 'compact', maximumSignificantDigits: 3 })
}

/** timeLabel shortens a time as the result has it, so that the chart and the table agree on the zone. */
function timeLabel(text: string, span: number) {
  const [date, time = ''] = text.split('T')
  if (!time || span > 30 * f.day) return date
  return span < f.hour ? time.slice(0, 8) : `${date} ${time.slice(0, 5)}`
}

const nearest = (points: Point[], time: number) =>
  points.reduce((best, p) => (Math.abs(p.time - time) < Math.abs(best.time - time) ? p : best))

function Plot({ label, curves }: { label: string; curves: Curve[] }) {
  const [ref, outer] = useWidth()
  const [pointed, setPointed] = useState<Point>()
  const points = useMemo(() => curves.flatMap((c) => c.points).sort((a, b) => a.time - b.time), [curves])
  const width = Math.max(1, outer - 52)
  const from = points[0]?.time ?? 0
  const span = (points.at(-1)?.time ?? 0) - from
  const ticks = ticksOf(points)
  const x = (time: number) => (span ? (time - from) / span : 0.5) * width
  const y = (value: number) => bottom - ((value - ticks[0]) / (ticks.at(-1)! - ticks[0])) * (bottom - 10)
  const at = (share: number) => nearest(points, from + share * span)
  const shares = !points.length ? [] : width > 640 ? [0, 0.25, 0.5, 0.75, 1] : [0, 1]
  const isApart = (p: Point, share: number) => share % 1 === 0 || Math.abs(x(p.time) / width - share) < 0.04
  const labelled = new Set(shares.flatMap((share) => (isApart(at(share), share) ? [at(share)] : [])))
  const point = (e: PointerEvent) =>
    setPointed(points.length ? at((e.clientX - ref.current!.getBoundingClientRect().left) / width) : undefined)
  return (
    <div
      className="plot"
      ref={ref}
      style={{ height }}
      onPointerMove={point}
      onPointerLeave={() => setPointed(undefined)}
    >
      <svg className="chart" height={height} role="img" aria-label={label}>
        {ticks.map((value) => (
          <g key={value}>
            <line className={value ? 'grid' : 'axis'} x2={width} y1={y(value)} y2={y(value)} />
            <text x={width + 8} y={y(value) + 4}>
              {tickText(value)}
            </text>
          </g>
        ))}
        {curves.map((c, i) => (
          <g key={i} fill={`var(--${colours[i]})`}>
            {!c.isScattered && (
              <path
                className="line"
                stroke={`var(--${colours[i]})`}
                d={trace(c.points.map((p) => [x(p.time), y(p.value)]))}
              />
            )}
            {(c.isScattered || c.points.length <= maxDots) &&
              c.points.map((p, n) => <circle key={n} cx={x(p.time)} cy={y(p.value)} r={2} />)}
          </g>
        ))}
        {[...labelled].map((p) => (
          <text
            key={p.time}
            x={x(p.time)}
            y={height - 4}
            textAnchor={x(p.time) === 0 ? 'start' : x(p.time) === width ? 'end' : 'middle'}
          >
            {timeLabel(p.timeText, span)}
          </text>
        ))}
      </svg>
      {pointed && <Reading curves={curves} at={pointed} x={x(pointed.time)} width={width} />}
    </div>
  )
}

function Reading({ curves, at, x, width }: { curves: Curve[]; at: Point; x: number; width: number }) {
  return (
    <>
      <i className="cursor" style={{ left: x, height: bottom }} />
      <div className="reading" style={x > width / 2 ? { left: x - 8, translate: '-100%' } : { left: x + 8 }}>
        <div className="faint">{at.timeText}</div>
        {curves.map((c, i) => (
          <div key={i}>
            {shorten(c.label)} <b>{c.points.find((p) => p.time === at.time)?.text ?? '–'}</b>
          </div>
        ))}
      </div>
    </>
  )
}
