import type { UseQueryResult } from '@tanstack/react-query'
import { useId, useState } from 'react'
import { useLive } from '../api/client'
import type { List, QueryColumn, QueryTable, Topic } from '../api/types'
import * as f from '../lib/format'
import { setParams, withParams } from '../lib/router'
import { ErrorNote, Skeleton } from '../parts/state'

interface Props {
  topic: string
  table: UseQueryResult<QueryTable>
  insert: (name: string) => void
}

/** Columns lists a topic's columns. A click puts one into the query. */
export function Columns({ topic, table, insert }: Props) {
  const { data } = table
  return (
    <aside className="columns" aria-label="Columns">
      <TopicField key={topic} topic={topic} />
      <div>
        {!topic && <p>Choose a topic to see its columns.</p>}
        <ErrorNote error={table.error} />
        {table.isLoading && <Skeleton rows={4} />}
        {data && (
          <>
            <p>{data.reading === 'table' ? 'A table: the current row of each key.' : 'A row for each message.'}</p>
            {data.warnings.map((text) => (
              <p key={text} className="warn">
                {f.sentence(text)}
              </p>
            ))}
            {data.columns.map((column) => (
              <Entry key={column.name} column={column} insert={insert} />
            ))}
          </>
        )}
      </div>
    </aside>
  )
}

function Entry({ column: { name, type, note }, insert }: { column: QueryColumn; insert: Props['insert'] }) {
  const masked = note === 'masked'
  const remark = masked ? 'masked, or has masked fields' : note
  return (
    <button type="button" title={remark ? `${type}: ${remark}` : type} onClick={() => insert(name)}>
      <code className={`cut ${masked || note === 'not in *' ? 'faint' : ''}`}>{f.visible(name)}</code>
      {masked ? <span className="tag">masked</span> : <small className="cut">{f.visible(type)}</small>}
    </button>
  )
}

/** TopicField suggests names from the server, because a cluster can have too many topics for one list. */
function TopicField({ topic }: { topic: string }) {
  const [text, setText] = useState(topic)
  const suggestions = useId()
  const found = useLive<List<Topic>>(withParams('/v1/topics', { q: text === topic ? '' : text, sort: 'name' }), {
    every: false,
    keep: true,
  })
  const names = found.data?.items.map((t) => t.name) ?? []
  const choose = (name: string) => setParams({ topic: name.trim() })
  return (
    <label className="field">
      <span className="faint">Topic</span>
      <input
        list={suggestions}
        spellCheck={false}
        value={text}
        onChange={(e) => {
          setText(e.target.value)
          const isPicked =
            ((e.nativeEvent as InputEvent).inputType ?? 'insertReplacementText') === 'insertReplacementText'
          if (isPicked) choose(e.target.value)
        }}
        onKeyDown={(e) => e.key === 'Enter' && choose(text)}
        onBlur={() => names.includes(text) && choose(text)}
      />
      <datalist id={suggestions}>
        {names.map((name) => (
          <option key={name} value={name} />
        ))}
      </datalist>
    </label>
  )
}
