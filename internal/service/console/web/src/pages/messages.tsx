// The message browser: the range and search controls, the search progress, the message list and the selected message.

import { ArrowLeft, ArrowUp, Columns3, Download, Radio, Repeat2, RotateCw, Square } from 'lucide-react'
import { useEffect, useMemo, useState } from 'react'
import { useSession } from '../api/client'
import { idOf, type Records, readAhead, useRecords } from '../api/records'
import type { Message, TopicDetail } from '../api/types'
import * as f from '../lib/format'
import { fields } from '../lib/json'
import { useKeys } from '../lib/keys'
import { address, href, path, setParams, useParam, withParams } from '../lib/router'
import { useStore } from '../lib/store'
import { Opener } from '../parts/dialog'
import { Select } from '../parts/form'
import { Menu } from '../parts/menu'
import { Meter } from '../parts/page'
import { Empty, ErrorNote, Failure, Note, Skeleton } from '../parts/state'
import { Detail, isColumn, isJson, useWhole } from './message'
import { MessageList } from './messages-list'
import { KeyField, Query, RangeDialog, RangeField } from './messages-query'
import { Ribbon } from './messages-ribbon'
import { anew, type Columns, columnsOf, type Search, useColumns } from './messages-state'
import { Produce } from './produce'
import { Replay } from './replay'

export function Messages({ topic }: { topic: TopicDetail }) {
  if (useSession().has('messages')) return <Browser topic={topic} />
  return <Empty title="Messages are hidden" text="The console of this cluster is set up not to show them." />
}

const recordsPath = (
  topic: string,
  search: Partial<Search & { near: string }>,
  order: string,
  columns: string,
  onGap = '',
) =>
  withParams(path`/v1/topics/${topic}/records`, {
    ...search,
    order,
    columns,
    on_gap: onGap,
    limit: order === 'live' ? '' : search.q ? 500 : 100,
  })

/** readNewest prefetches the newest records, which the page shows when its URL has no parameters. */
export const readNewest = (topic: string) => readAhead(recordsPath(topic, {}, 'newest', columnsOf(topic)))

/** usePause freezes a live list while the user reads it. */
function usePause(stream: Records, paused: boolean) {
  const [held, setHeld] = useState<Records>()
  if (paused !== (held !== undefined) || (held && stream.received < held.received)) setHeld(paused ? stream : undefined)
  return { records: (held ?? stream).records, waiting: held ? stream.received - held.received : 0 }
}

function Browser({ topic }: { topic: TopicDetail }) {
  const params = useStore(address).search
  const get = (name: string) => params.get(name) ?? ''
  const order = get('order') || 'newest'
  const live = order === 'live'
  const search = {
    q: get('q'),
    key: get('key'),
    key_of: get('key_of'),
    partition: get('partition'),
    from: live ? '' : get('from'),
    until: live ? '' : get('until'),
  }
  const columns = useColumns(topic.name)
  const near = order === 'newest' ? get('near') : ''
  const stream = useRecords(
    recordsPath(topic.name, { ...search, near }, order, columns.columns.join(), get('on_gap')),
    live,
  )
  const [scrolled, setScrolled] = useState(false)
  const paused = live && (scrolled || get('at') !== '')
  const { records, waiting } = usePause(stream, paused)

  const resume = () => {
    setParams({ at: '' })
    document.querySelector('.list')?.scrollTo(0, 0)
  }
  const toggleLive = () => setParams({ order: live ? '' : 'live', ...anew })
  useKeys({ l: paused ? resume : toggleLive, Escape: paused && resume })
  useFirstRecords(topic, stream)
  return (
    <>
      <Controls topic={topic} order={order} search={search} stream={stream} toggleLive={toggleLive} />
      {!live && topic.records > 0 && <Ribbon topic={topic.name} search={search} order={order} stream={stream} />}
      <div className="scan">
        {live ? <LiveStatus stream={stream} /> : <Status stream={stream} order={order} search={search} near={near} />}
        {near && (
          <button type="button" className="button small" onClick={() => setParams(anew)}>
            <ArrowUp />
            Start at the newest
          </button>
        )}
        {paused && (
          <button type="button" className="button small" onClick={resume}>
            <ArrowUp />
            Paused: {f.count(waiting)} new
          </button>
        )}
        <Tools topic={topic} search={search} records={records} columns={columns} live={live} />
      </div>
      {records.length > 0 && <ErrorNote error={stream.error} />}
      <Notices stream={stream} />
      {(live || !stream.running) && <Hints stream={stream} />}
      <Panes
        topic={topic}
        search={search}
        stream={stream}
        records={records}
        columns={columns}
        live={live}
        onScrolled={setScrolled}
      />
      {get('do') === 'replay' && <Replay topic={topic.name} search={search} />}
      {get('do') === 'range' && <RangeDialog search={search} />}
    </>
  )
}

/** Notices shows what has happened to the topic while it was read. */
function Notices({ stream }: { stream: Records }) {
  const distinct = new Map(stream.notices.map((n) => [n.message, n]))
  return [...distinct.values()].map((n) => (
    <Note key={n.message} tone={n.event === 'partitions_added' ? '' : 'warn'}>
      <span role="status">While you were reading: {n.message}.</span>
    </Note>
  ))
}

/** Hints shows why the filter may not mean what the user intends. */
function Hints({ stream }: { stream: Records }) {
  return stream.progress?.hints?.map((hint) => (
    <Note key={hint} tone="warn">
      <span role="status">Check the search: {hint}</span>
    </Note>
  ))
}

interface PanesProps {
  topic: TopicDetail
  search: Search
  stream: Records
  /** The records to show: the stream's current records, or the frozen ones if the live view is paused. */
  records: Message[]
  columns: Columns
  live: boolean
  onScrolled: (scrolled: boolean) => void
}

/** Panes shows the list, and the chosen message beside it. In a narrow window, the message covers the list. */
function Panes({ topic, search, stream, records, columns, live, onScrolled }: PanesProps) {
  const wanted = useParam('at')
  const producing = useParam('do') === 'produce'
  const at = wanted || (records.length > 0 && !live ? idOf(records[0]) : '')
  const chosen = useWhole(
    topic.name,
    at,
    records.find((m) => idOf(m) === at),
  )
  const ready = !chosen.loading && (records.length > 0 || live || !stream.running || search.q !== '')
  return (
    <>
      <div className="browse">
        {records.length > 0 ? (
          <MessageList
            records={records}
            at={at}
            stream={stream}
            columns={columns.columns}
            word={wordOf(stream, search)}
            onScrolled={onScrolled}
          />
        ) : (
          <div className="list">
            <NoRecords topic={topic} search={search} stream={stream} live={live} />
          </div>
        )}
        {at && (
          <aside className={`detail ${wanted ? 'chosen' : ''}`} aria-label="Message">
            <button type="button" className="button back" onClick={() => setParams({ at: '' })}>
              <ArrowLeft />
              Back to the list
            </button>
            <ErrorNote error={chosen.error} />
            {chosen.message && (
              <Detail
                key={at}
                topic={topic}
                message={chosen.message}
                columns={columns}
                word={wordOf(stream, search)}
                expression={stream.filter === 'expression' ? search.q : ''}
              />
            )}
          </aside>
        )}
      </div>
      {producing && (
        <Produce
          topic={topic}
          ready={ready}
          like={chosen.message}
          replace={!wanted}
          done={() => live || stream.restart()}
        />
      )}
    </>
  )
}

const wordOf = (stream: Records, search: Search) => (stream.filter === 'text' ? search.q : '')

/** useFirstRecords restarts the stream when a topic that was empty gets its first records. */
function useFirstRecords(topic: TopicDetail, stream: Records) {
  const wasEmpty = stream.done === 'end' && stream.received === 0 && !stream.progress?.read
  useEffect(() => {
    if (wasEmpty && topic.records > 0) stream.restart()
  }, [topic.records > 0])
}

function Controls(p: { topic: TopicDetail; order: string; search: Search; stream: Records; toggleLive: () => void }) {
  const { topic, search, stream } = p
  const live = p.order === 'live'
  const numbers = Array.from({ length: topic.partitions }, (_, n) => String(n))
  if (search.partition && !numbers.includes(search.partition)) numbers.unshift(search.partition)
  const known = useMemo(() => fieldsOf(stream.records), [stream.records])
  return (
    <div className="bar" style={{ flexWrap: 'wrap' }}>
      <Select
        label="Order"
        value={p.order === 'oldest' ? 'oldest' : ''}
        set={(order) => setParams({ order, ...anew })}
        options={[
          ['', 'Newest first'],
          ['oldest', 'Oldest first'],
        ]}
      />
      {topic.partitions > 1 && (
        <Select
          label="Partition"
          value={search.partition}
          set={(partition) => setParams({ partition, ...anew })}
          options={[['', 'All partitions'], ...numbers.map((n) => [n, `Partition ${n}`] as const)]}
        />
      )}
      {!live && <RangeField search={search} />}
      {(topic.key_index || search.key || search.key_of) && <KeyField search={search} />}
      <Query value={search.q} fields={known} again={stream.restart} />
      {stream.running ? (
        !live &&
        isScan(search) && (
          <button type="button" className="button" onClick={stream.stop}>
            <Square />
            Stop
          </button>
        )
      ) : (
        <button type="button" className="button" aria-label="Read again" title="Read again" onClick={stream.restart}>
          <RotateCw />
        </button>
      )}
      <button type="button" className="button" aria-pressed={live} onClick={p.toggleLive}>
        <Radio />
        Live
      </button>
    </div>
  )
}

/** fieldsOf returns the paths of the fields in the first few records. */
function fieldsOf(records: Message[]) {
  const paths = records.slice(0, 10).flatMap((m) => (isJson(m.value) ? [...fields(m.value!.text).keys()] : []))
  return [...new Set(paths)].filter(isColumn).slice(0, 100)
}

/** isScan reports whether a search may have to read far more records than it finds. */
const isScan = (search: Search) => search.q !== '' || search.until.startsWith('@')

function Status({ stream, order, search, near }: { stream: Records; order: string; search: Search; near: string }) {
  const { progress: p, records, running } = stream
  if (p?.waiting) return <span role="status">Waiting for other searches to finish.</span>
  if (!stream.filter) return null
  const whole = stream.done === 'end' || stream.done === 'limit'
  if (stream.filter === 'none' && (whole || !isScan(search))) {
    const n = f.plural(records.length, 'message')
    const text = near ? `${n} near ${near}` : stream.done === 'end' ? n : `The ${order} ${n}`
    return records.length > 0 && <span role="status">{text}</span>
  }
  const all = stream.done === 'end'
  const reached = !all && p?.reached && `, ${order === 'oldest' ? 'up' : 'back'} to ${f.when(p.reached)}`
  const [failure, failed] = Object.entries(p?.failures ?? {})[0] ?? []
  const explained = !running && p?.hints?.some((hint) => failure && hint.includes(failure))
  const limited = stream.done === 'limit'
  const matches = f.plural(records.length, 'match', 'matches')
  const [field, lacking] = Object.entries(p?.missing ?? {}).find(([, n]) => n > 0) ?? []
  return (
    <>
      <Meter share={all ? 1 : p?.of ? p.read / p.of : 0} />
      <span role="status" aria-busy={running}>
        <b className="strong ink">{limited ? `The first ${matches}` : matches}</b>
        {limited && p && ` in ${f.plural(p.of, 'record')}`}
        {p &&
          !limited &&
          (all
            ? ` in ${p.read > 1 ? 'all ' : ''}${f.plural(p.read, 'record')}`
            : ` in ${f.count(p.read)} of ${f.plural(p.of, 'record')}`)}
        {reached}
        {limited && '; there may be more'}
      </span>
      {running && p && p.rate > 0 && (
        <span className="faint nowrap">
          {f.count(p.rate)}/s, {f.roughly(((p.of - p.read) / p.rate + 1) * f.second)} left
        </span>
      )}
      {!running && stream.next && (
        <button type="button" className="button small" onClick={stream.more}>
          Continue the search
        </button>
      )}
      {failure && !explained && (
        <span className={`cut ${records.length ? 'faint' : 'warn'}`} title={failure}>
          {failure}, in {f.plural(failed!, 'record')}
        </span>
      )}
      {field && (
        <span className={`cut ${records.length ? 'faint' : 'warn'}`}>
          no <code>{field}</code> in {f.plural(lacking!, 'record')}
        </span>
      )}
    </>
  )
}

function LiveStatus({ stream }: { stream: Records }) {
  const p = stream.progress
  if (!stream.running) return <span className="state off">The live view has stopped.</span>
  if (!stream.filter) return <span className="state off">Connecting…</span>
  const sampled = p && p.matches > stream.received + 50
  return (
    <>
      <span className="state ink">Live</span>
      {p && (
        <span>
          {f.rate(p.rate)} messages/s{sampled && ' (showing a sample)'}
        </span>
      )}
      {p && stream.filter !== 'none' && (
        <span>
          {f.plural(p.matches, 'match', 'matches')} in {f.plural(p.read, 'record')}
        </span>
      )}
    </>
  )
}

function Tools(p: { topic: TopicDetail; search: Search; records: Message[]; columns: Columns; live: boolean }) {
  const { columns, toggle } = p.columns
  const writable = !useSession().read_only && !p.topic.internal
  const known = useMemo(() => fieldsOf(p.records), [p.records])
  const download = (label: string, format: string) => ({
    label,
    run: () => {
      const to = withParams(path`/v1/topics/${p.topic.name}/download`, {
        ...p.search,
        format,
        columns: format === 'csv' ? columns.join() : '',
      })
      Object.assign(document.createElement('a'), { href: href(to), download: '' }).click()
    },
  })
  if (p.records.length === 0) return null
  return (
    <div className="right">
      <Menu
        label="Columns"
        className="button plain small"
        items={[...new Set([...known, ...columns])].map((c) => ({
          label: c,
          checked: columns.includes(c),
          run: () => toggle(c),
        }))}
      >
        <Columns3 />
        Columns
      </Menu>
      {!p.live && (
        <Menu
          label="Download"
          className="button plain small"
          items={[download('All of them, as JSON lines', 'ndjson'), download('All of them, as CSV', 'csv')]}
        >
          <Download />
          Download
        </Menu>
      )}
      {!p.live && writable && (
        <Opener dialog="replay" className="plain small">
          <Repeat2 />
          Produce these again…
        </Opener>
      )}
    </div>
  )
}

function NoRecords({
  topic,
  search,
  stream,
  live,
}: {
  topic: TopicDetail
  search: Search
  stream: Records
  live: boolean
}) {
  const produce = f.shell('gregor', 'produce', topic.name, 'hello')
  if (stream.error) return <Failure error={stream.error} retry={stream.restart} />
  if (live)
    return (
      <Empty
        title="Waiting for messages"
        text="New messages appear here as they arrive."
        command={search.q ? undefined : produce}
      />
    )
  if (stream.running)
    return (
      <div style={{ padding: '0 24px' }}>
        <Skeleton />
      </div>
    )
  if (Object.values(search).some(Boolean)) {
    return (
      <Empty
        title={stream.done === 'end' ? 'No message matches' : 'No message has matched so far'}
        text={search.q && <code>{search.q}</code>}
      >
        <button
          type="button"
          className="button"
          onClick={() => setParams({ q: '', key: '', key_of: '', partition: '', from: '', until: '', ...anew })}
        >
          Clear the search
        </button>
      </Empty>
    )
  }
  const text = topic.deleted
    ? `Retention or a user has deleted ${f.plural(topic.deleted, 'message')}.`
    : 'Produce one here, or from a terminal:'
  return <Empty title="No messages" text={text} command={produce} />
}
