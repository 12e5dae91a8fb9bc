// Time series charts, drawn as SVG. The y-axis is on the right, next to the newest value.

import { ChevronDown } from 'lucide-react'
import { type PointerEvent, useId } from 'react'
import { useLive } from '../api/client'
import type { Series } from '../api/types'
import * as f from '../lib/format'
import { useWidth } from '../lib/hooks'
import { type Params, setParams, useParam, withParams } from '../lib/router'
import { store, useStore } from '../lib/store'
import { Menu } from './menu'

type Values = (number | null)[]
type Unit = 'bytes' | 'seconds' | 'records' | 'share'

export interface Line {
  /** The name of the series in the API. */
  name: string
  label: string
  /** A colour token, such as "accent". */
  colour: string
  opacity?: number
  fill?: boolean
  /** Whether the line is mirrored, so that it is drawn below the x-axis. */
  mirror?: boolean
  /** Whether a dot marks the newest value. */
  dot?: boolean
}

interface Props {
  label: string
  series?: Series
  lines: Line[]
  unit: Unit
  height?: number
  /** Shades the area between two series, wherever the series "above" is higher than the series "below". */
  band?: { above: string; below: string; colour: string; opacity: number }
  events?: { time: string; text: string }[]
  /** The series whose highest value gets a label, if it stands out. */
  peak?: string
  /**
   * The time at which a percentage is forecast to reach 100%, in milliseconds since 1970. The forecast is drawn to the
   * right of the samples, on a different time scale.
   */
  full?: number
}

const formats: Record<Unit, (value: number) => string> = {
  bytes: f.byteRate,
  seconds: f.seconds,
  records: (n) => `${f.rate(n)}/s`,
  share: f.percent,
}

/** pointed is the time under the pointer, in seconds. All charts on the page show a cursor at that time. */
const pointed = store<number | undefined>(undefined)

export const seriesPath = (names: string, params: Params, range?: string | null) =>
  withParams('/v1/series', { name: names, ...params, for: range || '1h' })

export function useSeries(names: string, params: Params = {}, enabled = true) {
  const path = seriesPath(names, params, useParam('for'))
  return useLive<Series>(enabled && path, { keep: true }).data
}

/** Range shows the time range that the page's charts cover, and lets the user choose a different one. */
export function Range({ series }: { series?: Series }) {
  const chosen = useParam('for')
  const span = ((series?.times.at(-1) ?? 0) - (series?.times[0] ?? 0)) * f.second
  const [whole, name] = chosen ? [f.day, 'day'] : [f.hour, 'hour']
  const items = [
    { label: 'Last hour', checked: !chosen, run: () => setParams({ for: '' }) },
    { label: 'Last day', checked: !!chosen, run: () => setParams({ for: '24h' }) },
  ]
  return (
    <Menu label="Time range" className="range" items={items}>
      last {span > 0 && span < 0.95 * whole ? f.roughly(span) : name}
      <ChevronDown />
    </Menu>
  )
}

export function Legend({ items }: { items: { label: string; colour?: string; value?: string; opacity?: number }[] }) {
  return (
    <div className="legend">
      {items.map(({ label, colour, value, opacity }) => (
        <span key={label}>
          {colour && <i style={{ background: `var(--${colour})`, opacity }} />}
          {label} {value && <b>{value}</b>}
        </span>
      ))}
    </div>
  )
}

/** scaleUnit returns the unit for the labels of a y-axis whose highest value is top. */
function scaleUnit(unit: Unit, top: number): [size: number, name: string] {
  if (unit === 'share') return [0.01, '%']
  if (unit === 'bytes') return [f.byteUnit(top)[0], ` ${f.byteUnit(top)[1]}/s`]
  if (unit === 'records') return top >= 1e6 ? [1e6, ' M'] : top >= 1e4 ? [1e3, ' k'] : [1, '']
  return top < 1 ? [0.001, ' ms'] : top < 120 ? [1, ' s'] : top < 7200 ? [60, ' min'] : [3600, ' h']
}

/** roundUp returns the smallest of 1, 2, 5, 10, 20 and so on that is at least n. */
export function roundUp(n: number) {
  const power = 10 ** Math.floor(Math.log10(n))
  return power * ([1, 2, 5].find((k) => k * power >= n) ?? 10)
}

function scale(unit: Unit, up: number, down: number | undefined) {
  const most = Math.max(up, down ?? 0) || (unit === 'bytes' ? 1000 : 1)
  const [size, name] = scaleUnit(unit, most)
  const step = unit === 'share' ? 0.5 : roundUp((Math.max(most, up + (down ?? 0)) / size) * 0.34) * size
  const rounded = unit === 'share' ? 1 : Math.ceil(most / step) * step
  // A mirrored chart has little height for each half, so its y-axis ends near the data, not at a grid line.
  const [low, high] = down === undefined ? [0, rounded] : [-Math.max(down * 1.05, step / 2), Math.max(up * 1.05, step)]
  const [bottom, top] = [Math.ceil(low / step), Math.floor(high / step + 1e-9)]
  const ticks = Array.from({ length: top - bottom + 1 }, (_, i) => {
    const n = bottom + i
    const named = unit === 'share' || n === (down === undefined ? top : 0)
    return {
      value: n * step,
      text: Number(Math.abs((n * step) / size).toPrecision(3)).toLocaleString('en') + (named ? name : ''),
    }
  })
  return { low, high, ticks }
}

/** runs splits the values at each null, and returns the points of each resulting segment of the line. */
function runs(values: Values, point: (value: number, i: number) => [number, number]) {
  const all: [number, number][][] = [[]]
  for (const [i, value] of values.entries()) {
    if (value === null) all.push([])
    else all.at(-1)!.push(point(value, i))
  }
  return all.filter((run) => run.length > 0)
}

export const trace = (points: number[][]) => `M${points.map(([x, y]) => `${x.toFixed(1)},${y.toFixed(1)}`).join('L')}`
const area = (points: number[][], base: number) => `${trace(points)}V${base}H${points[0][0].toFixed(1)}Z`

export function TimeAxis({
  from,
  to,
  width,
  y,
  end,
}: {
  from: number
  to: number
  width: number
  y: number
  end?: string
}) {
  const parts = width > 900 ? 5 : width > 480 ? 4 : 2
  const step = (to - from) / parts
  const dated = step > f.day ? f.date : (t: number) => f.when(t)
  const format = step < f.second ? f.clockMillis : step < f.minute ? f.clockSeconds : dated
  return Array.from({ length: parts + 1 }, (_, i) => (
    <text key={i} x={(i * width) / parts} y={y} textAnchor={i === 0 ? 'start' : i === parts ? 'end' : 'middle'}>
      {(i === parts && end) || format(from + i * step)}
    </text>
  ))
}

/** pastWidth returns the width that the samples get. A forecast takes the rest. */
const pastWidth = (width: number, full?: number) => (full ? 0.37 * width : width)

export function Chart({ height = 172, ...p }: Props) {
  const [ref, width] = useWidth()
  const times = p.series?.times ?? []
  const enough = p.lines.some((line) => (p.series?.values[line.name]?.filter((v) => v !== null).length ?? 0) > 1)
  const plot = Math.max(1, width - 52)
  const point = (e: PointerEvent) => {
    const share = (e.clientX - ref.current!.getBoundingClientRect().left) / pastWidth(plot, p.full)
    pointed.set(enough && share <= 1 ? times[0] + share * (times.at(-1)! - times[0]) : undefined)
  }
  return (
    <div
      className="plot"
      ref={ref}
      style={{ height }}
      onPointerMove={point}
      onPointerLeave={() => pointed.set(undefined)}
    >
      {width > 0 && <Plot {...p} series={enough ? p.series : undefined} width={plot} height={height} />}
      {!enough && (
        <p>
          <span>{p.series ? 'No samples yet' : ''}</span>
        </p>
      )}
    </div>
  )
}

function Plot({ series, lines, width, height, ...p }: Props & { width: number; height: number }) {
  const times = series?.times ?? []
  const [from, to] = [times[0], times.at(-1)!]
  const values = (name: string) => series?.values[name] ?? []
  const most = (mirror: boolean) => f.largest(lines.filter((l) => !!l.mirror === mirror).flatMap((l) => values(l.name)))
  const { low, high, ticks } = scale(
    p.unit,
    most(false),
    series && lines.some((l) => l.mirror) ? most(true) : undefined,
  )
  const bottom = height - 22
  const past = pastWidth(width, p.full)
  const x = (time: number) => ((time - from) / (to - from)) * past
  const y = (value: number) => bottom - ((value - low) / (high - low)) * (bottom - 10)
  const points = (name: string, mirror?: boolean) => runs(values(name), (v, i) => [x(times[i]), y(mirror ? -v : v)])
  const areas = (name: string, base: number, mirror?: boolean) =>
    points(name, mirror)
      .map((r) => area(r, base))
      .join('')

  const newest = (name: string) => points(name).at(-1)?.at(-1)
  const clip = useId()
  return (
    <>
      <svg className="chart" height={height} role="img" aria-label={p.label}>
        {ticks.map(({ value, text }) => (
          <g key={value}>
            <line className={value ? 'grid' : 'axis'} x2={width} y1={y(value)} y2={y(value)} />
            {series && (
              <text x={width + 8} y={y(value) + 4}>
                {text}
              </text>
            )}
          </g>
        ))}
        {p.band && (
          <>
            <clipPath id={clip}>
              <path d={areas(p.band.below, 0)} />
            </clipPath>
            <path
              d={areas(p.band.above, bottom)}
              clipPath={`url(#${clip})`}
              fill={`var(--${p.band.colour})`}
              opacity={p.band.opacity}
            />
          </>
        )}
        {lines.toReversed().map(({ name, colour, fill, mirror, opacity }) => (
          <g key={name}>
            {fill && (
              <path
                d={areas(name, y(0), mirror)}
                fill={`var(--${colour})`}
                opacity={colour === 'accent' ? 0.16 : 0.22}
              />
            )}
            <path
              className="line"
              d={points(name, mirror)
                .map((run) => `${trace(run)}h0`)
                .join('')}
              stroke={`var(--${colour})`}
              opacity={opacity}
            />
          </g>
        ))}
        {lines.map(({ name, colour, dot }) => (
          <End key={name} at={dot ? newest(name) : undefined} colour={colour} to={p.full ? [width, y(1)] : undefined} />
        ))}
        <Marks events={p.events} x={x} width={width} bottom={bottom} />
        {p.peak && <Peak times={times} values={values(p.peak)} unit={p.unit} x={x} y={y} width={width} />}
        {series && p.full ? (
          <ForecastAxis from={from * 1000} now={past} full={p.full} width={width} y={height - 4} />
        ) : (
          series && <TimeAxis from={from * 1000} to={to * 1000} width={width} y={height - 4} end="now" />
        )}
      </svg>
      {series && <Reading series={series} lines={lines} unit={p.unit} width={past} height={bottom} />}
    </>
  )
}

/** End marks the newest value of a line with a dot. If there is a forecast, it extends the line to that point. */
function End({ at, to, colour }: { at?: number[]; to?: number[]; colour: string }) {
  return (
    at && (
      <>
        {to && <path className="line forecast" d={trace([at, to])} />}
        <circle cx={at[0]} cy={at[1]} r={3} fill={`var(--${colour})`} />
      </>
    )
  )
}

function ForecastAxis({ from, now, full, width, y }: Record<'from' | 'now' | 'full' | 'width' | 'y', number>) {
  return (
    <>
      <text y={y}>{f.clock(from)}</text>
      <text x={now} y={y} textAnchor="middle">
        now
      </text>
      <text x={width} y={y} textAnchor="end">
        {full - Date.now() < f.day ? f.when(full) : f.date(full)}
      </text>
    </>
  )
}

/** Peak labels the highest value, if that value is at least twice the median. */
function Peak(
  p: { times: number[]; values: Values; unit: Unit; width: number } & Record<'x' | 'y', (n: number) => number>,
) {
  const sorted = p.values.filter((v) => v !== null).sort((a, b) => a - b)
  const most = sorted.at(-1)
  if (!most || sorted.length < 6 || most < 2 * sorted[sorted.length >> 1]) return null
  const time = p.times[p.values.indexOf(most)]
  return (
    <text className="said" x={Math.max(45, Math.min(p.width - 45, p.x(time)))} y={p.y(most) - 6} textAnchor="middle">
      {formats[p.unit](most)} at {f.clock(time * 1000)}
    </text>
  )
}

/** Marks shows events as vertical lines, and labels the newest event. */
function Marks({
  x,
  width,
  bottom,
  ...p
}: Pick<Props, 'events'> & { x: (time: number) => number; width: number; bottom: number }) {
  const events = (p.events ?? [])
    .map((e) => ({ ...e, x: x(f.millis(e.time) / 1000) }))
    .filter((e) => e.x > 0 && e.x <= width)
  return (
    <>
      {events.slice(0, 8).map((e, i) => (
        <line key={i} className="mark" x1={e.x} x2={e.x} y1={4} y2={bottom} />
      ))}
      {events.slice(0, 1).map((e) => (
        <text
          key={e.time}
          className="said"
          x={e.x + (e.x > width / 2 ? -7 : 7)}
          y={6}
          textAnchor={e.x > width / 2 ? 'end' : 'start'}
        >
          {f.clock(e.time)} {e.text.length > 44 ? `${e.text.slice(0, 43)}…` : e.text}
        </text>
      ))}
    </>
  )
}

function Reading(p: { series: Series; lines: Line[]; unit: Unit; width: number; height: number }) {
  const time = useStore(pointed)
  const { times, values, step } = p.series
  const i = time === undefined ? -1 : times.findIndex((t) => Math.abs(t - time) <= step / 2)
  if (i < 0) return null
  const x = ((times[i] - times[0]) / (times.at(-1)! - times[0])) * p.width
  return (
    <>
      <i className="cursor" style={{ left: x, height: p.height }} />
      <div className="reading" style={x > p.width / 2 ? { left: x - 8, translate: '-100%' } : { left: x + 8 }}>
        <div className="faint">
          {f.when(times[i] * 1000, f.clockSeconds)} {f.zone()}
        </div>
        {p.lines.map((line) => (
          <div key={line.name}>
            {line.label} <b>{f.known(values[line.name]?.[i], formats[p.unit])}</b>
          </div>
        ))}
      </div>
    </>
  )
}

/** Spark is a sparkline: a chart the size of a word. It starts at zero and has no axis. */
export function Spark({
  values,
  colour = 'accent',
  width = 88,
}: {
  values: Values
  colour?: string
  width?: number | string
}) {
  const top = f.largest(values) * 1.08
  const all =
    values.length > 1 ? runs(values, (v, i) => [(i * 100) / (values.length - 1), 19 - (v / (top || 1)) * 17]) : []
  const paint = `var(--${top ? colour : 'ink-faint'})`
  return (
    <svg width={width} height={20} viewBox="0 0 100 20" preserveAspectRatio="none" aria-hidden="true">
      <path d={all.map((run) => area(run, 20)).join('')} fill={paint} opacity={0.12} />
      <path
        d={all.map(trace).join('')}
        fill="none"
        stroke={paint}
        strokeWidth={1.25}
        strokeLinejoin="round"
        vectorEffect="non-scaling-stroke"
      />
    </svg>
  )
}
