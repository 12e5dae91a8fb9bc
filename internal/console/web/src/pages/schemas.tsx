// The list of subjects. The pages for schemas use the registry's own REST API.

import { Plus } from 'lucide-react'
import { useLive, useSession } from '../api/client'
import * as f from '../lib/format'
import { Link, path, useParam } from '../lib/router'
import { Opener } from '../parts/dialog'
import { Filter, matches } from '../parts/form'
import { Head } from '../parts/page'
import { Await, Empty, NothingFound } from '../parts/state'
import { Table } from '../parts/table'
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

export const subjectsPath = '/registry/schemas?latestOnly=true'

export const formatNames: Record<string, string> = { AVRO: 'Avro', PROTOBUF: 'Protobuf', JSON: 'JSON Schema' }
export const formatOf = (v: Version) => formatNames[v.schemaType ?? 'AVRO']

/** levels says what each compatibility level demands of a new version. */
export const levels: Record<string, string> = {
  BACKWARD: 'must be able to read the records of the last one',
  BACKWARD_TRANSITIVE: 'must be able to read the records of all earlier ones',
  FORWARD: 'must write records that the last one can read',
  FORWARD_TRANSITIVE: 'must write records that all earlier ones can read',
  FULL: 'must be compatible with the last one in both directions',
  FULL_TRANSITIVE: 'must be compatible with all earlier ones in both directions',
  NONE: 'are not checked',
}

export const levelName = (level: string) => level.toLowerCase().replace('_', ' ')

/** useLevel returns the compatibility level of a subject, or the default level if the subject is empty. */
export function useLevel(subject: string | false) {
  const to = subject ? path`/registry/config/${subject}?defaultToGlobal=true` : '/registry/config'
  return useLive<{ compatibilityLevel: string }>(subject !== false && to, { every: false }).data?.compatibilityLevel
}

export function Schemas() {
  const subjects = useLive<Version[]>(subjectsPath, { every: 15_000 })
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
          const shown = all.filter((v) => matches(q, v.subject))
          if (all.length === 0)
            return (
              <Empty
                title="No schemas yet"
                text="A schema says which fields the records of a topic have. Producers usually register it themselves."
                command="gregor schema register orders-value order.avsc"
              />
            )
          if (shown.length === 0) return <NothingFound what="schema" filter={q} />
          return (
            <Table
              label="Schemas"
              className="rows"
              rows={shown}
              id={(v) => v.subject}
              columns={[
                {
                  title: 'Subject',
                  className: 'name',
                  cell: (v) => (
                    <Link data-row to={path`/schemas/${v.subject}`}>
                      {v.subject}
                    </Link>
                  ),
                },
                { title: 'Format', className: 'muted', cell: formatOf },
                { title: 'Latest version', className: 'num', cell: (v) => `v${v.version}` },
                { title: 'Id', className: 'num muted', cell: (v) => v.id },
                { title: 'Registered', className: 'num muted', cell: (v) => f.known(v.ts, f.ago) },
              ]}
            />
          )
        }}
      </Await>
      {dialog === 'new' && <NewVersion />}
    </>
  )
}
