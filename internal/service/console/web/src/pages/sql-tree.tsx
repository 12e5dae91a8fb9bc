// The topics and their columns. A click puts a name into the statement.

import { useQuery } from '@tanstack/react-query'
import { ChevronDown, ChevronRight, Search } from 'lucide-react'
import { type ReactNode, useState } from 'react'
import { useList } from '../api/client'
import { columnsOf } from '../api/sql-names'
import type { QueryColumn, TableName } from '../api/types'
import { fieldsOf, shortType } from '../lib/completion'
import * as f from '../lib/format'
import { useSettled } from '../lib/hooks'
import { ErrorNote, Skeleton } from '../parts/state'
import { More } from '../parts/table'

type Insert = (name: string, isTopic?: boolean) => void

/** Tree shows the topics of the statement first, and open. The server filters and pages the others, which can be thousands. */
export function Tree({ used, insert }: { used: TableName[]; insert: Insert }) {
  const [filter, setFilter] = useState('')
  const q = useSettled(filter.trim())
  const [list, more] = useList<TableName>('/v1/sql/tables', { q }, 10_000)
  const { items = [], total = 0 } = list.data ?? {}
  const first = q ? [] : used
  const others = items.filter((t) => !first.some(({ name }) => name === t.name))
  const heading = q ? 'Matches' : first.length > 0 ? 'Other topics' : 'All topics'
  return (
    <aside className="beside" aria-label="Topics">
      <span className="field">
        <Search />
        <input
          aria-label="Filter the topics"
          placeholder="Filter the topics"
          spellCheck={false}
          value={filter}
          onChange={(e) => setFilter(e.target.value)}
        />
      </span>
      <div className="names">
        <Topics label="In use" topics={first} isOpen insert={insert} />
        <Topics label={heading} topics={others} insert={insert} />
        <ErrorNote error={list.error} />
        {list.isLoading && <Skeleton rows={4} />}
        {list.data && total === 0 && <p>{q ? 'No topic matches.' : 'No topics are visible to you.'}</p>}
        {items.length < total && (
          <More key={items.length} label={`${f.exact(total - items.length)} more`} load={more} />
        )}
      </div>
    </aside>
  )
}

function Topics(p: { label: string; topics: TableName[]; isOpen?: boolean; insert: Insert }) {
  if (p.topics.length === 0) return null
  return (
    <>
      <h2>{p.label}</h2>
      <ul aria-label={p.label}>
        {p.topics.map((t) => (
          <Branch key={t.name} name={t.name} what="Columns" isOpen={p.isOpen} insert={() => p.insert(t.quoted, true)}>
            {t.readable ? <Columns topic={t.name} insert={p.insert} /> : <p>You need the Read permission.</p>}
          </Branch>
        ))}
      </ul>
    </>
  )
}

interface BranchProps {
  name: string
  /** What the children are. */
  what: string
  detail?: ReactNode
  title?: string
  isFaint?: boolean
  isOpen?: boolean
  insert: () => void
  /** They are rendered, and so fetched, only while the branch is open. */
  children?: ReactNode
}

function Branch(p: BranchProps) {
  const [open, setOpen] = useState(!!p.isOpen)
  return (
    <li>
      <div>
        {p.children && (
          <button
            type="button"
            className="opens"
            aria-label={`${p.what} of ${p.name}`}
            aria-expanded={open}
            onClick={() => setOpen(!open)}
          >
            {open ? <ChevronDown className="s" /> : <ChevronRight className="s" />}
          </button>
        )}
        <button type="button" className="inserts" title={p.title ?? p.name} onClick={p.insert}>
          <code className={p.isFaint ? 'cut faint' : 'cut'}>{f.visible(p.name)}</code> {p.detail}
        </button>
      </div>
      {open && p.children}
    </li>
  )
}

function Columns({ topic, insert }: { topic: string; insert: Insert }) {
  const { data, error, isLoading } = useQuery(columnsOf(topic))
  return (
    <>
      {error && <p className="bad">{f.sentence(error.message)}</p>}
      {isLoading && <Skeleton rows={2} />}
      {data?.reading === 'table' && <p>A table: the current row of each key.</p>}
      {data?.warnings.map((text) => (
        <p key={text} className="warn">
          {f.sentence(text)}
        </p>
      ))}
      {data && <Fields fields={data.columns} parent="" insert={insert} />}
    </>
  )
}

function Fields({ fields, parent, insert }: { fields: QueryColumn[]; parent: string; insert: Insert }) {
  return (
    <ul>
      {fields.map((field) => {
        const { name, type, note } = field
        const isMasked = note === 'masked'
        const remark = isMasked ? 'masked, or has masked fields' : note
        const below = fieldsOf(field)
        return (
          <Branch
            key={name}
            name={name}
            what="Fields"
            title={remark ? `${type}: ${remark}` : type}
            detail={isMasked ? <span className="tag">masked</span> : <small className="cut">{shortType(field)}</small>}
            isFaint={isMasked || note === 'not in *'}
            insert={() => insert(parent + name)}
          >
            {below.length > 0 && <Fields fields={below} parent={`${parent}${name}.`} insert={insert} />}
          </Branch>
        )
      })}
    </ul>
  )
}
