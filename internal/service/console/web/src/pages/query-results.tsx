// The latest records of a query's output. They come from the same search as a topic's messages, with its permissions and masks.

import { useQuery } from '@tanstack/react-query'
import { request, useLive } from '../api/client'
import { idOf, readLines } from '../api/records'
import type { Message, RecordsLine, TopicDetail } from '../api/types'
import * as f from '../lib/format'
import { Link, path } from '../lib/router'
import { JsonLine } from '../parts/code'
import { Section } from '../parts/page'
import { ErrorNote } from '../parts/state'
import { Table } from '../parts/table'

const shown = 10
/** The newest records are often in an open transaction, so the page asks for more than it shows. */
const asked = 200

async function readNewest(topic: string, signal: AbortSignal) {
  const records: Message[] = []
  const response = await request('GET', `${path`/v1/topics/${topic}/records`}?limit=${asked}`, undefined, signal)
  await readLines<RecordsLine>(response, (line) => records.push(...(line.records ?? [])))
  return records
}

export function LatestResults({ topic }: { topic: string }) {
  const detail = useLive<TopicDetail>(path`/v1/topics/${topic}`, { every: 10_000 })
  const mayRead = !!detail.data?.may.includes('read')
  const { data, error } = useQuery({
    queryKey: ['results', topic],
    queryFn: ({ signal }) => readNewest(topic, signal),
    enabled: mayRead,
    refetchInterval: 3000,
  })
  const committed = (mayRead && data?.filter((m) => !m.transaction).slice(0, shown)) || []
  const all = mayRead && <Link to={path`/topics/${topic}`}>All messages of {topic}</Link>
  return (
    <Section title="Latest results" more={all}>
      <ErrorNote error={detail.error ?? error} />
      {detail.data && !mayRead && <p className="faint">You need the Read permission on {topic}.</p>}
      {mayRead && data && committed.length === 0 && (
        <p className="faint">{data.length ? 'The newest results are not committed.' : 'There is no result yet.'}</p>
      )}
      {committed.length > 0 && (
        <Table
          label="Latest results"
          className="results"
          rows={committed}
          id={idOf}
          columns={[
            {
              title: `Time (${f.zone()})`,
              cell: (m) => (
                <Link to={path`/topics/${topic}/${m.partition}/${m.offset}`}>{f.when(m.time, f.clockSeconds)}</Link>
              ),
            },
            { title: 'Key', className: 'json', cell: (m) => f.visible(m.key?.text ?? '') },
            {
              title: 'Value',
              className: 'json',
              cell: (m) => (m.value ? <JsonLine text={m.value.text} /> : <span className="tag">deleted</span>),
            },
          ]}
        />
      )}
    </Section>
  )
}
