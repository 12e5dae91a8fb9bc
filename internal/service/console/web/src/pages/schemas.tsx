// The list of subjects. The pages for schemas use the registry's own REST API.

import { Plus } from 'lucide-react'
import { useLive, useSession } from '../api/client'
import { formatOf, levelName, levels, subjectsPath, topicOf, useLevel, type Version } from '../api/registry'
import type { List, Topic } from '../api/types'
import * as f from '../lib/format'
import { Link, path, useParam } from '../lib/router'
import { Opener } from '../parts/dialog'
import { Filter, matches } from '../parts/form'
import { Head } from '../parts/page'
import { Await, NoneVisible, NothingFound } from '../parts/state'
import { type Column, Table } from '../parts/table'
import { NewVersion } from './schema-new'

const columns: Column<{ subject: string; v?: Version; topic?: Topic }>[] = [
  {
    title: 'Subject',
    className: 'name',
    cell: ({ subject }) => (
      <Link data-row to={path`/schemas/${subject}`}>
        {subject}
      </Link>
    ),
  },
  { title: 'Format', className: 'muted', cell: ({ v }) => v && formatOf(v) },
  {
    title: 'Topic',
    className: 'muted short roomy',
    cell: ({ topic }) => topic && <Link to={path`/topics/${topic.name}`}>{topic.name}</Link>,
  },
  { title: 'Latest version', className: 'num', cell: ({ v }) => v && `v${v.version}` },
  { title: 'Id', className: 'num muted roomy', cell: ({ v }) => v?.id },
  { title: 'Registered', className: 'num muted roomy', cell: ({ v }) => v && f.known(v.ts, f.ago) },
]

export function Schemas() {
  const subjects = useLive<string[]>(subjectsPath, { every: 5000 })
  // The registry sends the details of at most 1,000 subjects. The others are listed by name.
  const latest = new Map(
    useLive<Version[]>('/registry/schemas?latestOnly=true', { every: 30_000 }).data?.map((v) => [v.subject, v]),
  )
  const topics = new Map(
    useLive<List<Topic>>('/v1/topics?limit=1000', { every: 30_000 }).data?.items.map((t) => [t.name, t]),
  )
  const [q, dialog] = [useParam('q'), useParam('do')]
  const session = useSession()
  const level = useLevel(session.may.includes('describe') && '')
  const total = subjects.data?.length
  return (
    <>
      <Head
        title={total ? f.plural(total, 'schema') : 'Schemas'}
        text={level && `Unless a schema says otherwise, new versions ${levels[level]} (${levelName(level)}).`}
      >
        {!session.read_only && (
          <Opener dialog="new" className="primary">
            <Plus />
            New schema
          </Opener>
        )}
      </Head>
      {!!total && <Filter label="Filter by name" />}
      <Await query={subjects}>
        {(all) => {
          const shown = all
            .filter((subject) => matches(q, subject))
            .map((subject) => ({ subject, v: latest.get(subject), topic: topics.get(topicOf(subject)) }))
          if (all.length === 0)
            return (
              <NoneVisible
                what="schemas"
                title="No schemas yet"
                text="A schema says which fields the records of a topic have. Producers usually register it themselves."
                command="gregor schema register orders-value order.avsc"
              />
            )
          if (shown.length === 0) return <NothingFound what="schema" filter={q} />
          return <Table label="Schemas" className="rows" rows={shown} id={(row) => row.subject} columns={columns} />
        }}
      </Await>
      {dialog === 'new' && <NewVersion />}
    </>
  )
}
