// The words, topics and columns that the SQL page knows.

import { useQueries, useQuery } from '@tanstack/react-query'
import { path, withParams } from '../lib/router'
import { queries, resource, send } from './client'
import type { List, QueryNext, QueryTable, QueryWords, TableName } from './types'

const words = { ...resource<QueryWords>('/v1/sql/words'), staleTime: Number.POSITIVE_INFINITY }

export const useWords = () => useQuery(words).data

const gap = String.raw`(?:\s|/\*(?:[^*]|\*(?!/))*\*/|--.*\n)*`

/** The groups are a key, what follows it, and a text that may lack its last quote. Comments can have such pairs too. */
const pair = new RegExp(String.raw`(?<![\w.-])([\w.-]+)(['"\x60]?${gap}=${gap}')((?:[^']|'')+)`, 'g')

/** After SET, a text with other quotes or none is a mistake, and can still be a secret. */
const mistypedPair = new RegExp(
  String.raw`(?<=\bSET\s+['"\x60]?)([\w.-]+)(['"\x60]?${gap}=${gap})(?![\s'/-])([^;\n]+)`,
  'gi',
)

/** withoutSecrets returns a script as the browser may keep it. If the node cannot say what is secret, each value counts. */
export async function withoutSecrets(script: string) {
  const known = await queries.ensureQueryData(words).catch(() => undefined)
  const [key, value] = [known?.secret_key, known?.secret_value].map((source) => new RegExp(source ?? '', 'i'))
  const hide = (all: string, name: string, between: string, text: string) =>
    key.test(name) || value.test(text) ? `${name}${between}(secret)` : all
  return script.replace(pair, hide).replace(mistypedPair, hide)
}

/** useNext says what the grammar allows after a text. It does nothing without one. If the node fails, anything is allowed. */
export function useNext(sql?: string): QueryNext | undefined {
  const keywords = useWords()?.keywords ?? []
  const { data, error } = useQuery({
    queryKey: ['preview', 'next', sql],
    queryFn: ({ signal }) => send<QueryNext>('POST', '/v1/sql/next', { sql }, signal),
    enabled: sql !== undefined,
    staleTime: Number.POSITIVE_INFINITY,
    gcTime: 10_000,
  })
  return error ? { keywords, columns: true, functions: true } : data
}

export const tablesPath = (q: string, limit = 50) => withParams('/v1/sql/tables', { q, limit })

/** The node samples a topic to find its columns, so they are kept for a minute. */
export const columnsOf = (topic: string) => ({
  ...resource<QueryTable>(path`/v1/topics/${topic}/columns`),
  staleTime: 60_000,
  refetchOnWindowFocus: false,
})

/**
 * useTables returns the topic that each name stands for, if the user may see one. A name that is half typed must not get as far
 * as a request for columns, since each denied request adds an entry to the audit log.
 */
export function useTables(names: string[]) {
  const distinct = [...new Set(names)]
  const lists = useQueries({ queries: distinct.map((name) => resource<List<TableName>>(tablesPath(name, 5))) })
  return names.map((name) => {
    const found = lists[distinct.indexOf(name)].data?.items ?? []
    return found.find((t) => t.name === name) ?? found.find((t) => t.name.toLowerCase() === name.toLowerCase())
  })
}

/** useColumns returns the columns of each topic, or none while they are unknown. */
export function useColumns(tables: (TableName | undefined)[]) {
  const readable = [...new Set(tables.flatMap((t) => (t?.readable ? [t.name] : [])))]
  const described = useQueries({ queries: readable.map(columnsOf) })
  return tables.map((t) => (t && described[readable.indexOf(t.name)]?.data?.columns) ?? [])
}
