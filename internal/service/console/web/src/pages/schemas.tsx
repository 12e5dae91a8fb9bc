// The list of subjects. The pages for schemas use the registry's own REST API.

import { Plus } from 'lucide-react'
import { useLive, useSession } from '../api/client'
import type { List, Topic } from '../api/types'
import * as f from '../lib/format'
import { Link, path, useParam } from '../lib/router'
import { Opener } from '../parts/dialog'
import { Filter, matches } from '../parts/form'
import { Head } from '../parts/page'
import { Await, Empty, NothingFound } from '../parts/state'
import { type Column, Table } from '../parts/table'
import { NewVersion } from './schema-new'

export interface Version {
  subject: string
  version: number
  id: number
  schema: string
  schemaType?: string
  references?: { name: string; subject: string; version: number }[]
  /** When the version was registered, in milliseconds since 1970. */
  ts?: number
}

export const subjectsPath = '/registry/subjects'

/** topicOf returns TOPIC for a subject that is named TOPIC-key or TOPIC-value, and "" for any other subject. */
export const topicOf = (subject: string) => /^(.*)-(key|value)$/.exec(subject)?.[1] ?? ''

export const formatNames: Record<string, string> = { AVRO: 'Avro', PROTOBUF: 'Protobuf', JSON: 'JSON Schema' }
export const formatOf = (v: Version) => formatNames[v.schemaType ?? 'AVRO']

/** levels says what each compatibility level demands of a new version. */
export const levels: Record<string, string> = {
  BACKWARD: 'must be able to read records written with the previous version',
  BACKWARD_TRANSITIVE: 'must be able to read records written with any earlier version',
  FORWARD: 'must write records that the previous version can read',
  FORWARD_TRANSITIVE: 'must write records that all earlier versions can read',
  FULL: 'must be compatible with the previous version in both directions',
  FULL_TRANSITIVE: 'must be compatible with all earlier versions in both directions',
  NONE: 'are not checked',
}

export const levelName = (level: string) => level.toLowerCase().replace('_', ' ')

/** useLevel returns the compatibility level of a subject, or the default level if the subject is empty. */
export function useLevel(subject: string | false) {
  const to = subject ? path`/registry/config/${subject}?defaultToGlobal=true` : '/registry/config'
  return useLive<{ compatibilityLevel: string }>(subject !== false && to, { every: false }).data?.compatibilityLevel
}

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
              <Empty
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
