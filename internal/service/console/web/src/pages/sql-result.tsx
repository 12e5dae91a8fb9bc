import { ChartLine, Download } from 'lucide-react'
import { type ReactNode, useState } from 'react'
import { detailsOf } from '../api/client'
import type { Row, Run, useRun } from '../api/sql'
import type { QueryColumn, Span } from '../api/types'
import * as f from '../lib/format'
import { isNumber } from '../lib/plot'
import { showsChart, useStore } from '../lib/store'
import { Menu } from '../parts/menu'
import { Meter, Section } from '../parts/page'
import { ErrorNote, Note } from '../parts/state'
import { More, Scroll } from '../parts/table'
import { ResultChart } from './sql-chart'

const pageSize = 100
/** A longer value is shortened until the user asks for it. */
const cellLength = 120

const rowsOf = (run: Run) => {
  const n = run.progress?.rows ?? 0
  return `${f.exact(n)} ${n === 1 ? 'row' : 'rows'}`
}

function describe(run: Run) {
  const { read = 0, of = 0 } = run.progress ?? {}
  const took = f.duration(run.took)
  if (run.running) {
    const limit = run.limits ? ` of at most ${f.seconds(run.limits.seconds)}` : ''
    const doing = run.query.format ? 'Downloading' : 'Running'
    return `${doing} for ${took}${limit}${of ? `; read ${f.count(read)} of ${f.plural(of, 'message')}` : ''}`
  }
  if (run.cancelled) return `Cancelled after ${took}`
  if (run.error) return 'Failed'
  if (run.proposals.length > 0 && !run.columns) return 'Nothing has changed yet.'
  return run.columns
    ? `${rowsOf(run)} in ${took}`
    : 'The statements are valid. They apply to a query that follows them.'
}

export function Status({ run }: { run?: Run }) {
  const { read = 0, of = 0 } = run?.progress ?? {}
  return (
    <>
      {run?.running && <Meter share={of ? read / of : 0} />}
      <span className="muted" role="status" aria-busy={run?.running}>
        {run && describe(run)}
      </span>
    </>
  )
}

/** position names the place of a mistake, for those who cannot see its mark. */
function position(sql: string, span: Span) {
  const lines = sql.slice(0, span.start).split('\n')
  return `Line ${lines.length}, column ${[...lines.at(-1)!].length + 1}: `
}

export function ScriptError({ error, sql, lead }: { error: Error; sql: string; lead?: string }) {
  const { span, hint } = detailsOf(error)
  if (!span && !lead) return <ErrorNote error={error} />
  return (
    <Note tone="bad">
      <b>
        {lead}
        {span ? position(sql, span) + error.message : f.sentence(error.message)}
      </b>
      {hint && <div>{f.capital(hint)}</div>}
    </Note>
  )
}

/** Notes says everything that keeps a result or a file from being the plain answer. */
function Notes({ run, known = [] }: { run: Run; known?: string[] }) {
  const isFile = !!run.query.format
  const isCut = run.limits && run.done && run.done !== 'end'
  return (
    <>
      {run.error && <ScriptError error={run.error} sql={run.query.sql} lead={isFile ? 'Nothing was saved. ' : ''} />}
      {isCut && (
        <Note>
          <b>
            The {isFile ? 'file' : 'result'} is cut after {rowsOf(run)}.
          </b>{' '}
          The limit is {f.exact(run.limits!.rows)} rows or {run.limits!.bytes >> 20} MiB.{' '}
          {!isFile && 'A download holds more. '}
          The command <code>gregor sql</code> has no limit.
        </Note>
      )}
      {run.warnings
        .filter((text) => !known.includes(text))
        .map((text) => (
          <Note key={text}>{f.capital(text)}</Note>
        ))}
    </>
  )
}

function save({ file, done, query }: Run) {
  const isCsv = query.format === 'csv'
  const link = document.createElement('a')
  // Without the byte order mark, Excel does not read the file as UTF-8.
  link.href = URL.createObjectURL(new Blob(isCsv ? ['\ufeff', ...file] : file, { type: 'application/octet-stream' }))
  link.download = `result${done === 'end' ? '' : '-incomplete'}.${isCsv ? 'csv' : 'ndjson'}`
  link.click()
  setTimeout(() => URL.revokeObjectURL(link.href), f.minute)
}

interface ResultProps {
  run: Run
  download: ReturnType<typeof useRun>
  /** What comes between the notes and the rows. */
  children: ReactNode
}

export function Result({ run, download, children }: ResultProps) {
  const fetchAs = (format: string) => async () => {
    const ended = await download.start({ ...run.query, format })
    if (ended.done) save(ended)
  }
  const menu = run.done && (
    <Menu
      label="Run the query again, and download its result"
      className="button small"
      items={[
        { label: 'CSV', run: fetchAs('csv') },
        { label: 'JSON, one row on each line', run: fetchAs('json') },
      ]}
    >
      <Download />
      Download
    </Menu>
  )
  const hasStopped = run.cancelled || run.error
  const columns = hasStopped && run.rows.length === 0 ? undefined : run.columns
  const previewed = run.proposals.find((p) => p.previewed)
  const of = run.proposals.length > 1 && previewed ? ` of ${f.visible(previewed.name)}` : ''
  const wantsChart = useStore(showsChart)
  const actions = (
    <span className="bar">
      <button
        type="button"
        className="button small"
        aria-pressed={wantsChart}
        onClick={() => showsChart.set(!wantsChart)}
      >
        <ChartLine />
        Chart
      </button>
      {menu}
    </span>
  )
  return (
    <>
      <div className="stack remarks">
        <Notes run={run} />
        {download.run && <Notes run={download.run} known={run.warnings} />}
      </div>
      {children}
      {columns && (
        <Section
          title={previewed ? `Preview${of} on the existing messages` : 'Result'}
          beside={`${rowsOf(run)}${run.done === 'end' ? '' : ', incomplete'}`}
          more={actions}
        >
          {wantsChart && <ResultChart columns={columns} rows={run.rows} />}
          <Rows columns={columns} rows={run.rows} />
        </Section>
      )}
    </>
  )
}

function Rows({ columns, rows }: { columns: QueryColumn[]; rows: Row[] }) {
  const [limit, setLimit] = useState(pageSize)
  const aligned = columns.map((c) => (isNumber(c) ? 'num' : undefined))
  return (
    <Scroll>
      <table className="table answer" aria-label="Result" aria-rowcount={rows.length + 1}>
        <thead>
          <tr>
            {columns.map((c, i) => (
              <th key={i} className={aligned[i]} title={c.type}>
                {f.visible(c.name)}
              </th>
            ))}
          </tr>
        </thead>
        <tbody>
          {rows.slice(0, limit).map((row, n) => (
            <tr key={n}>
              {row.map((text, i) => (
                <td key={i} className={aligned[i]}>
                  <Cell text={text} />
                </td>
              ))}
            </tr>
          ))}
        </tbody>
      </table>
      {limit < rows.length && (
        <More key={limit} label={`${f.exact(rows.length - limit)} more`} load={() => setLimit(limit + pageSize)} />
      )}
    </Scroll>
  )
}

function Cell({ text }: { text: string | null }) {
  const [whole, setWhole] = useState(false)
  if (text === null) return <span className="tag">NULL</span>
  if (text.length <= cellLength) return f.visible(text)
  if (whole) return <div className="whole">{f.visible(text)}</div>
  return (
    <>
      {f.visible(text.slice(0, cellLength).replace(/[\ud800-\udbff]$/, ''))}{' '}
      <button type="button" className="tag" aria-label="Show the whole value" onClick={() => setWhole(true)}>
        …
      </button>
    </>
  )
}
