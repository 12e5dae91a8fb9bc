// Finds the chart of a query's result. Only positions are computed from floats: what is shown stays the text.

import type { Row } from '../api/sql'
import type { QueryColumn } from '../api/types'

export interface Point {
  time: number
  value: number
  timeText: string
  text: string
}

export interface Curve {
  label: string
  /** In the order of time. */
  points: Point[]
  /** Whether each point has a group of its own, so that no line may join them. */
  isScattered?: boolean
}

export interface Bar {
  label: string
  value: number
  text: string
}

/** A Chart has its curves with the largest first, or its bars in the order of the result, or else the reason why it has neither. */
export type Chart = { curves: Curve[] } | { bars: Bar[]; by: string } | { reason: string }

export const maxCurves = 5

export const isNumber = (c: QueryColumn) => /^(BIGINT|DECIMAL|DOUBLE)/.test(c.type)
const isTime = (c: QueryColumn) => /^(TIMESTAMP|DATE)/.test(c.type)

/** These numbers name something, as id, order_id, orderId and _offset do, so their course says nothing. */
const isIdentifier = (c: QueryColumn) =>
  /(^|[_ ])(id|key|offset|partition)$/i.test(c.name) || /[a-z]I[dD]$/.test(c.name)

const indexes = (columns: QueryColumn[], test: (c: QueryColumn, i: number) => boolean) =>
  columns.flatMap((c, i) => (test(c, i) ? [i] : []))

/** measuresOf returns the columns that a chart can show. */
export const measuresOf = (columns: QueryColumn[]) =>
  indexes(columns, (c) => isNumber(c) && !c.group && !isIdentifier(c))

/** timeOf reads a time without a zone as UTC. Date.parse would use the browser's zone. */
const timeOf = (text: string) => Date.parse(/T[\d:.]+$/.test(text) ? `${text}Z` : text)

const keyOf = (row: Row, columns: number[]) => JSON.stringify(columns.map((i) => row[i]))
const distinct = (rows: Row[], columns: number[]) => new Set(rows.map((row) => keyOf(row, columns))).size

/**
 * groupsOf returns the columns that tell the rows of one time apart. Without GROUP BY, as for the output of a query, those are the
 * texts and the ids. If they are not enough, the numbers before the measure may be groups too.
 */
function groupsOf(columns: QueryColumn[], rows: Row[], measure: number, time: number[]) {
  const isGrouped = columns.some((c) => c.group)
  const isName = (c: QueryColumn) => c.type === 'STRING' || c.type === 'BOOLEAN' || (isNumber(c) && isIdentifier(c))
  const sure = indexes(columns, (c) => (isGrouped ? !!c.group && !isTime(c) : isName(c)))
  const further = indexes(columns, (c, i) => (isGrouped ? !!c.group : isNumber(c) && i < measure))
  const groups = [...sure]
  const areApart = () => distinct(rows, [...time, ...groups]) === rows.length
  for (const i of further) {
    const tellsApart = () => distinct(rows, [...time, ...groups, i]) > distinct(rows, [...time, ...groups])
    if (!areApart() && tellsApart()) groups.push(i)
  }
  const recur = groups.length === sure.length || distinct(rows, groups) <= rows.length / 2
  if (areApart() && recur) return groups
  // A few messages can have the same time by chance.
  const isSeries = !isGrouped && time.length > 0 && distinct(rows, [...time, ...sure]) >= 0.9 * rows.length
  if (isSeries) return sure
  return areApart() ? groups : undefined
}

export function chartOf(columns: QueryColumn[], all: Row[], measure?: number): Chart {
  if (measure === undefined) return { reason: 'A chart needs a number that is no id and no group, such as COUNT(*).' }
  const rows = all.filter((row) => row[measure] !== null && Number.isFinite(Number(row[measure])))
  if (rows.length === 0) return { reason: `No row has a number in ${columns[measure].name}.` }
  const isGrouped = columns.some((c) => c.group)
  const times = indexes(columns, (c, i) => isTime(c) && (!isGrouped || !!c.group) && distinct(rows, [i]) > 1)
  const groups = groupsOf(columns, rows, measure, times.slice(0, 1))
  if (!groups) {
    const remedy = isGrouped ? 'Select each column of GROUP BY.' : 'Add them up with GROUP BY.'
    return { reason: `Several rows have the same ${times.length > 0 ? 'time and group' : 'group'}. ${remedy}` }
  }
  const nameIn = (row: Row, i: number) => `${isNumber(columns[i]) ? `${columns[i].name} ` : ''}${row[i] ?? 'NULL'}`
  const labelOf = (row: Row) => (groups.length ? groups.map((i) => nameIn(row, i)).join(', ') : columns[measure].name)
  if (times.length > 0) {
    const curves = [...Map.groupBy(rows, (row) => keyOf(row, groups)).values()].map((own) => ({
      label: labelOf(own[0]),
      points: pointsOf(own, times[0], measure),
    }))
    const isScattered = curves.length > maxCurves && curves.length === rows.length
    if (!isScattered) return { curves: largestFirst(curves) }
    return { curves: [{ label: columns[measure].name, points: pointsOf(rows, times[0], measure), isScattered }] }
  }
  if (groups.length === 0) return { reason: 'A chart needs several times, or a column that names groups.' }
  const bars = rows.map((row) => ({ label: labelOf(row), value: Number(row[measure]), text: row[measure]! }))
  return { bars, by: groups.map((i) => columns[i].name).join(', ') }
}

function pointsOf(rows: Row[], when: number, measure: number): Point[] {
  const points = rows.map((row) => {
    const [timeText, text] = [row[when] ?? '', row[measure]!]
    return { time: timeOf(timeText), value: Number(text), timeText, text }
  })
  return points.filter((p) => Number.isFinite(p.time)).sort((a, b) => a.time - b.time)
}

function largestFirst(curves: Curve[]) {
  const size = new Map(curves.map((c) => [c, c.points.reduce((sum, p) => sum + Math.abs(p.value), 0)]))
  return curves.sort((a, b) => size.get(b)! - size.get(a)!)
}
