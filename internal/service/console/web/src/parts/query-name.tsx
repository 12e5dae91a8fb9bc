// The group and the internal topics of a continuous query have a random id in their names. Pages show the query's name instead.

import { useLive } from '../api/client'
import type { Cluster } from '../api/types'
import * as f from '../lib/format'

/** useQueryOf returns a function that finds the query of a group or an internal topic, if the user may see that query. */
export function useQueryOf() {
  const queries = useLive<Cluster>('/v1/cluster', { every: false }).data?.queries ?? [] // the side bar polls it
  const generations = queries.flatMap(({ name, group, others = [] }) =>
    [group, ...others].map((own) => ({ name, group: own })),
  )
  return (name: string) => generations.find(({ group }) => name === group || name.startsWith(`${group}-`))
}

/** Named shows the name of a group, a client or a topic. */
export function Named({ name }: { name: string }) {
  return name.startsWith('sql-') ? <NamedAfterQuery name={name} /> : f.visible(name)
}

function NamedAfterQuery({ name }: { name: string }) {
  const query = useQueryOf()(name)
  if (!query) return f.visible(name)
  return (
    <span title={name}>
      {f.visible(query.name)} <span className="tag">query</span> {name.slice(query.group.length + 1)}
    </span>
  )
}
