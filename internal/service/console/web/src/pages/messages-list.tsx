import { useVirtualizer } from '@tanstack/react-virtual'
import { memo, useEffect, useRef } from 'react'
import { idOf, type Records } from '../api/records'
import type { Content, Message } from '../api/types'
import * as f from '../lib/format'
import { unquoted } from '../lib/json'
import { useKeys } from '../lib/keys'
import { setParams, useParam } from '../lib/router'
import { JsonLine, marked } from '../parts/code'
import { More } from '../parts/table'
import { binarySummary, isJson, windowSummary } from './message'

interface Props {
  records: Message[]
  /** The chosen message, as partition/offset. */
  at: string
  stream: Records
  columns: string[]
  word: string
  onScrolled: (scrolled: boolean) => void
}

const rowHeight = 29
const headHeight = 30
const otherColumnsWidth = 520
const detailWidth = 396

const isNumber = (text?: string) => /^-?\d/.test(text ?? '')

/** MessageList renders only the rows that are in view. */
export function MessageList({ records, at, stream, columns, word, onScrolled }: Props) {
  const box = useRef<HTMLDivElement>(null)
  const rows = useVirtualizer({
    count: records.length,
    getScrollElement: () => box.current,
    estimateSize: () => rowHeight,
    overscan: 4,
    initialRect: { width: 0, height: innerHeight - 300 }, // roughly right, so that the first render has its rows
    paddingStart: headHeight,
    scrollPaddingStart: headHeight,
  })
  const move = (by: number) => () => {
    const next = Math.max(0, Math.min(records.length - 1, records.findIndex((m) => idOf(m) === at) + by))
    setParams({ at: idOf(records[next]) })
    rows.scrollToIndex(next)
  }
  useKeys({ j: move(1), k: move(-1), ArrowDown: move(1), ArrowUp: move(-1) })
  useEffect(() => () => onScrolled(false), [onScrolled])
  const near = useParam('near')
  const place = records.findIndex((m) => idOf(m) === near)
  useEffect(() => {
    if (place >= 0) rows.scrollToIndex(place, { align: 'center' })
  }, [place])
  const items = rows.getVirtualItems()
  const dated = !f.isToday(records[0].time) || !f.isToday(records.at(-1)!.time)
  const sample = records.slice(0, 100)
  const numeric = columns.filter((c) => sample.some((m) => isNumber(cellOf(m, c)))).join()
  // Each JSON token becomes a DOM element, so render only about as much text as fits into the value column.
  const length = Math.max(70, Math.floor((innerWidth - otherColumnsWidth - (at ? detailWidth : 0)) / 7))

  return (
    // biome-ignore lint/a11y/noNoninteractiveTabindex: keyboard users must be able to scroll the list
    <div className="list" ref={box} tabIndex={0} onScroll={(e) => onScrolled(e.currentTarget.scrollTop > 0)}>
      <table
        className={`records ${columns.length ? '' : 'fits'}`}
        aria-label="Messages"
        aria-rowcount={stream.next ? -1 : records.length + 1}
      >
        <Headings sample={sample} columns={columns} numeric={numeric} dated={dated} />
        <tbody>
          <Gap height={(items[0]?.start ?? headHeight) - headHeight} />
          {items.map(({ index }) => (
            <Row
              key={idOf(records[index])}
              message={records[index]}
              index={index}
              chosen={idOf(records[index]) === at}
              dated={dated}
              zone={f.zone()}
              columns={columns.join()}
              numeric={numeric}
              word={word}
              length={length}
            />
          ))}
          <Gap height={rows.getTotalSize() - (items.at(-1)?.end ?? headHeight)} />
        </tbody>
      </table>
      {stream.next && !stream.running && stream.filter === 'none' && (
        <div className="after">
          <More key={records.length} label="More messages" load={stream.more} />
        </div>
      )}
    </div>
  )
}

/** Headings sets the width of each column from a sample of the records. */
function Headings({
  sample,
  columns,
  numeric,
  dated,
}: {
  sample: Message[]
  columns: string[]
  numeric: string
  dated: boolean
}) {
  const widthOf = (least: number, text: (m: Message) => string | undefined) =>
    Math.min(220, 16 + 7.1 * Math.max(least, ...sample.map((m) => text(m)?.length ?? 0)))
  const windowWidth = 7.1 * Math.max(0, ...sample.map((m) => (m.window ? windowSummary(m.window).length : 0)))
  const title = (column: string) => column.replace(/^value\./, '')
  return (
    <thead>
      <tr>
        <th style={{ width: dated ? 168 : 122 }}>Time, {f.zone()}</th>
        <th className="num place" style={{ width: 66 }}>
          Partition
        </th>
        <th className="num place" style={{ width: widthOf(6, (m) => f.exact(m.offset)) }}>
          Offset
        </th>
        <th
          className="key-name"
          style={{ width: widthOf(5, (m) => (m.window?.key ?? m.key)?.text) + 10 + windowWidth }}
        >
          Key
        </th>
        {columns.map((c) => (
          <th
            key={c}
            className={numeric.split(',').includes(c) ? 'num' : ''}
            style={{ width: widthOf(title(c).length, (m) => cellOf(m, c)) }}
          >
            {title(c)}
          </th>
        ))}
        <th>Value</th>
      </tr>
    </thead>
  )
}

const cellOf = (m: Message, column: string) => m.readable_columns?.[column] ?? m.columns?.[column]

const Gap = ({ height }: { height: number }) => height > 0 && <tr style={{ height }} />

function Brief({ content, word, length }: { content: Content; word: string; length: number }) {
  if (content.format === 'base64') return <span className="faint">{binarySummary(content)}</span>
  const text = (content.readable ?? content.text).slice(0, length)
  return isJson(content) ? <JsonLine text={text} word={word} /> : marked(text, word)
}

interface RowProps {
  message: Message
  index: number
  chosen: boolean
  dated: boolean
  /** The time zone. Row does not read this prop; it only forces a re-render when the zone changes. */
  zone: string
  columns: string
  numeric: string
  word: string
  /** The number of characters to show of the key and the value. */
  length: number
}

const Row = memo(function Row({ message: m, word, ...p }: RowProps) {
  return (
    <tr aria-rowindex={p.index + 2} aria-selected={p.chosen} onClick={() => setParams({ at: idOf(m) })}>
      <td className="muted">
        {p.dated && `${f.date(m.time)} `}
        {f.clockMillis(m.time)}
      </td>
      <td className="num place muted">{m.partition}</td>
      <td className="num place">{f.exact(m.offset)}</td>
      <td className="key">
        {m.key && <Brief content={m.window?.key ?? m.key} word={word} length={p.length} />}
        {m.window && <span className="faint"> {windowSummary(m.window)}</span>}
      </td>
      {p.columns
        .split(',')
        .filter(Boolean)
        .map((c) => {
          const text = cellOf(m, c) ?? ''
          return (
            <td key={c} className={p.numeric.split(',').includes(c) ? 'num' : ''}>
              {unquoted({ kind: text[0] === '"' ? 's' : '', text })}
            </td>
          )
        })}
      <td className="json">
        {m.transaction && (
          <>
            <span className="tag">{m.transaction === 'open' ? 'not committed' : m.transaction}</span>{' '}
          </>
        )}
        {m.value ? (
          <Brief content={m.reading?.content ?? m.value} word={word} length={p.length} />
        ) : (
          <span className="faint">
            {m.window
              ? 'deletes the window'
              : m.key
                ? `deletes ${m.key.format === 'base64' ? binarySummary(m.key) : m.key.text.slice(0, 100)}`
                : 'no value'}
          </span>
        )}
      </td>
    </tr>
  )
})
