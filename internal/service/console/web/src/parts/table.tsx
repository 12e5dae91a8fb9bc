import { ArrowDown, ArrowUp } from 'lucide-react'
import { type MouseEvent, type ReactNode, useDeferredValue, useEffect, useRef, useState } from 'react'
import { exact } from '../lib/format'
import { setParams } from '../lib/router'

export interface Column<T> {
  title: string
  cell: (row: T) => ReactNode
  /**
   * The classes of the cells. With "num" or "after", the heading is aligned in the same way. With "roomy", the column is
   * left out at the width of a phone.
   */
  className?: string
  width?: number | string
  /** The value that the first click on the heading gives the URL parameter "sort", such as -size. */
  sort?: string
  /** Whether the title is hidden from everyone except screen readers. */
  untitled?: boolean
}

interface Props<T> {
  label: string
  rows: T[]
  /** A column that is false is left out. */
  columns: (Column<T> | false)[]
  id: (row: T) => string | number
  className?: string
  rowClass?: (row: T) => string | undefined
  sort?: string
  /** For a list that the server sends in parts: the total number of rows, and the function that loads more. */
  total?: number
  more?: () => void
  /** For a table with other sections below it: how many rows to show at first. The user has to click to see more. */
  first?: number
}

const pageSize = 100
const rowHeight = 32

/**
 * Table shows 100 rows at first, and more as the user scrolls. If the table has the class "rows", a click opens the
 * row's link.
 */
export function Table<T>(p: Props<T>) {
  const [limit, setLimit] = useState(p.first ?? pageSize)
  const [rows, hold] = useSteadyOrder(p.rows, p.id)
  const columns = p.columns.filter((c) => c !== false)
  // Remove duplicates: if a row changes position between two requests, the server can return it in both.
  const shown = [...new Map(rows.slice(0, limit).map((row) => [p.id(row), row])).values()]
  // The first frame renders only the rows that fit in the window. The rest are rendered afterwards.
  const complete = useDeferredValue(true, false)
  const drawn = complete ? shown : shown.slice(0, Math.ceil(innerHeight / rowHeight))
  const total = p.total ?? rows.length
  const more = () => {
    if (limit >= rows.length) p.more?.()
    setLimit(shown.length + pageSize)
  }
  return (
    <Scroll>
      <table className={`table ${p.className ?? ''}`} aria-label={p.label} aria-rowcount={total + 1}>
        <thead>
          <tr>
            {columns.map((column) => (
              <Heading key={column.title} column={column} sort={p.sort} />
            ))}
          </tr>
        </thead>
        <tbody onPointerEnter={() => hold(true)} onPointerLeave={() => hold(false)}>
          {drawn.map((row) => (
            <tr key={p.id(row)} className={p.rowClass?.(row)} onClick={openRow}>
              {columns.map((column) => (
                <td key={column.title} className={column.className}>
                  {column.cell(row)}
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      {complete && shown.length < total && (
        <More
          key={shown.length}
          label={`${exact(total - shown.length)} more`}
          load={more}
          manual={p.first !== undefined}
        />
      )}
    </Scroll>
  )
}

/** Scroll lets a wide table scroll sideways on a narrow screen. */
export function Scroll({ children }: { children: ReactNode }) {
  const ref = useRef<HTMLDivElement>(null)
  useEffect(() => {
    const box = ref.current!
    if (box.scrollWidth > box.clientWidth) box.tabIndex = 0 // so that the arrow keys can scroll it
  })
  return (
    <div className="scroll" ref={ref}>
      {children}
    </div>
  )
}

function openRow(e: MouseEvent<HTMLElement>) {
  if ((e.target as Element).closest('a, button, input') || getSelection()?.toString()) return
  e.currentTarget.querySelector<HTMLElement>('.rows [data-row]')?.click()
}

/** useSteadyOrder keeps the rows in their places while the pointer is over them, unless rows are added or removed. */
function useSteadyOrder<T>(rows: T[], id: (row: T) => string | number) {
  const [places, setPlaces] = useState<Map<string | number, number>>()
  const hold = (on: boolean) => setPlaces(on ? new Map(rows.map((row, i) => [id(row), i])) : undefined)
  const same = places?.size === rows.length && rows.every((row) => places.has(id(row)))
  return [same ? rows.toSorted((a, b) => places.get(id(a))! - places.get(id(b))!) : rows, hold] as const
}

function Heading<T>({ column, sort }: { column: Column<T>; sort?: string }) {
  const active = column.sort !== undefined && sort?.replace('-', '') === column.sort.replace('-', '')
  const descending = sort?.startsWith('-')
  const next = active ? (descending ? sort!.slice(1) : `-${sort}`) : column.sort
  return (
    <th
      className={column.className?.match(/\b(num|after|roomy)\b/g)?.join(' ')}
      style={{ width: column.width }}
      aria-sort={active ? (descending ? 'descending' : 'ascending') : undefined}
    >
      {column.sort ? (
        <button type="button" onClick={() => setParams({ sort: next })}>
          {column.title}
          {active && (descending ? <ArrowDown /> : <ArrowUp />)}
        </button>
      ) : (
        <span className={column.untitled ? 'unseen' : undefined}>{column.title}</span>
      )}
    </th>
  )
}

/** More is a button that clicks itself when it scrolls into view, unless it is manual. */
export function More({ label, load, manual }: { label: string; load: () => void; manual?: boolean }) {
  const ref = useRef<HTMLButtonElement>(null)
  useEffect(() => {
    if (manual) return
    const observer = new IntersectionObserver(([entry]) => entry.isIntersecting && ref.current?.click())
    observer.observe(ref.current!)
    return () => observer.disconnect()
  }, [manual])
  return (
    <button ref={ref} type="button" className="button plain small" onClick={load}>
      {label}
    </button>
  )
}

/** RowButton acts on one row. Its label for screen readers includes the row's name. */
export function RowButton({ label, name, run }: { label: string; name: string; run: () => void }) {
  return (
    <button type="button" className="button plain small" aria-label={`${label.replace('…', '')} ${name}`} onClick={run}>
      {label}
    </button>
  )
}
