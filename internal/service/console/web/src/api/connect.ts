// The types of Kafka Connect's REST API, and what the console derives from them.

import { plural, some, sum } from '../lib/format'
import { parse, type Tree, unquoted } from '../lib/json'
import type { Tone } from '../parts/state'
import type { Unchecked } from './types'

export interface Part {
  /** The number of a task; absent for the connector itself. */
  id?: number
  state: string
  worker_id: string
  trace?: string
  failure?: Failure
  /** The error that a task keeps retrying. */
  outage?: string
  /** How a running task is losing data, or why some of its tables have stopped. */
  critical?: string[]
  warnings?: string[]
  stopped_tables?: number
  tables?: SinkTable[]
  /** How many tables the status leaves out. */
  more_tables?: number
  query?: QueryStatus
}

/** Failure is an error in its parts. */
export interface Failure {
  cause: string
  place?: string
  record?: { topic: string; partition: number; offset: string }
  remedies?: string[]
  fixes?: Fix[]
  /** Whether a restart alone fails in the same way. */
  recurs?: boolean
}

/** A Fix either replaces a query by one with another setting, or starts it over with a script. */
export interface Fix {
  label: string
  setting?: string
  value?: string
  sql?: string
}

/** QueryStatus is what a task of a continuous query has done since it started. */
export interface QueryStatus {
  late: number
  skipped: number
  /** The offsets that were deleted unread. */
  missed: number
  lookups: number
  lookup_misses: number
  /** The records that wait for their rows now. */
  lookups_waiting?: number
  /** The keys whose state has reached its time to live. */
  expired?: number
  state_bytes: number
  internal_bytes?: number
  steps?: QueryStep[]
  notes?: string[]
}

/** QueryStep is a step that has state, or that can drop or multiply rows. */
export interface QueryStep {
  step: string
  state_bytes: number
  stateless?: boolean
  rows?: { in: number; out: number }
}

/** Rebuild is how far the new version of a query is. */
export interface Rebuild {
  phase: 'build' | 'switch' | 'publish' | 'failed'
  read: number
  remaining: number
  compared: number
  total: number
  written: number
  deleted: number
  wait?: string
  error?: string
}

/** queryClass is the connector class of continuous queries, which the SQL page creates. */
export const queryClass = 'SQL'

/** SinkTable is an Iceberg table that a task writes. */
export interface SinkTable {
  topic: string
  table: string
  rows: number
  files: number
  delete_files?: number
  bytes: number
  last_commit?: string
  tombstones?: number
  skipped?: number
  misfits?: Record<string, number>
  query?: string
  progress?: string
  warnings?: string[]
  notes?: string[]
  /** The warnings then say why. */
  stopped?: boolean
  /** The latest ranges of the offsets that are missing. Each ends before "to". */
  gaps?: { partition: number; from: number; to: number }[]
  missing?: number
}

export interface Status {
  name: string
  type: string
  is_query?: boolean
  rebuild?: Rebuild
  connector: Part
  tasks: Part[]
  /** The numbers of the tasks that have no status yet, if others have one. */
  waiting_tasks?: number[]
  warnings?: { option: string; message: string; refused?: boolean }[]
  /** Why the brokers could not confirm the states. What was RUNNING is then UNKNOWN. */
  not_checked?: Unchecked[]
  /** The tables of a database source whose copies may be wrong. */
  mismatches?: Mismatch[]
  /** The tables whose topics a database source repairs by itself. */
  repairs?: { table: string; reason: string }[]
}

export interface Mismatch {
  table: string
  reason: string
  rebuild?: boolean
  unverifiable?: boolean
  gone?: boolean
  /** Set if skipped.operations keeps the source from deleting rows. */
  skipped?: boolean
  /** Why the source has not repaired the topic by itself. */
  failure?: string
  /** Why it could not fill the topic again. */
  obstacle?: string
  sinks?: string[]
}

/** Verification is the comparison of a source's table with its copies. */
export interface Verification {
  id: string
  /** Empty in a request for all tables. */
  table: string
  sink?: string
  state: 'waiting' | 'done' | 'failed' | 'cancelled'
  error?: string
  ended?: string
  copies?: Copy[]
  /** The copies before a repair. */
  found?: Copy[]
  /** How many old rows a repair has saved, and in which topic. */
  saved?: number
  saved_to?: string
  /** The sinks whose Iceberg tables were not compared. */
  unchecked_sinks?: string[]
}

export interface Copy {
  kind: 'topic' | 'table'
  name: string
  missing: number
  extra: number
  different: number
  undecided: number
  keys?: { kind: string; key: string; columns?: string[] }[]
  notes?: string[]
}

export type Config = Record<string, string>

export interface Connector {
  status: Status
  /** Absent if the user may not see the configuration. */
  info?: { config: Config }
}

export interface Plugin {
  class: string
  type: string
}

export interface Definition {
  name: string
  type: string
  required: boolean
  default_value: string | null
  importance: string
  documentation: string
}

export interface Validation {
  error_count: number
  configs: { definition: Definition; value: { recommended_values: string[]; errors: string[] } }[]
  /** What the node has found when it was asked to connect. It is empty if the connector has no such check. */
  connection?: { checked?: string; failure?: Failure }
}

/** Lag is the number of records that a connector has yet to copy. */
export interface Lag {
  /** Null if it is unknown. */
  records: number | null
  up_to: boolean
  error?: string
}

export interface OffsetRow {
  partition: Map<string, string>
  /** Absent if a sink has no commit yet. */
  offset?: Map<string, string>
  lag?: Lag
}

const childrenOf = (tree?: Tree) => (tree && 'open' in tree ? tree.children : [])

const childOf = (tree: Tree | undefined, key: string) => childrenOf(tree).find((c) => c.key === `"${key}"`)?.value

function textOf(tree: Tree): string {
  if (!('open' in tree)) return tree.text
  const inner = tree.children.map(({ key, value }) => (key ? `${key}:` : '') + textOf(value)).join(',')
  return tree.open === '{' ? `{${inner}}` : `[${inner}]`
}

/** readOffsets decodes a connector's offsets. It keeps their fields as text, because JSON.parse rounds large numbers. */
export function readOffsets(text: string): { rows: OffsetRow[]; lag?: Lag } {
  const parsed: { offsets: { offset: unknown; lag?: Lag }[]; lag?: Lag } = JSON.parse(text)
  const fields = (tree?: Tree) =>
    new Map(
      childrenOf(tree).map(({ key, value }): [string, string] => [
        JSON.parse(key ?? '""'),
        'open' in value ? textOf(value) : unquoted(value),
      ]),
    )
  const rows = childrenOf(childOf(parse(text), 'offsets')).map(({ value }, i) => ({
    partition: fields(childOf(value, 'partition')),
    offset: parsed.offsets[i].offset ? fields(childOf(value, 'offset')) : undefined,
    lag: parsed.offsets[i].lag,
  }))
  return { rows, lag: parsed.lag }
}

export const failures = (s: Status) => [s.connector, ...s.tasks].filter((part) => part.state === 'FAILED')

/** tasksOf returns all tasks, including those that have not started. */
export const tasksOf = (s: Status): Part[] =>
  [...s.tasks, ...(s.waiting_tasks ?? []).map((id) => ({ id, state: 'UNASSIGNED', worker_id: '' }))].sort(
    (a, b) => a.id! - b.id!,
  )

export function stateOf(s: Status): [word: string, tone: Tone] {
  const failed = failures(s).length
  if (s.connector.state === 'FAILED') return ['Failed', 'bad']
  if (failed) return [`${failed} ${failed === 1 ? 'task' : 'tasks'} failed`, 'bad']
  if (s.connector.state === 'UNKNOWN') return ['Unknown', 'off']
  const stopped = sum(s.tasks, (t) => t.stopped_tables ?? 0)
  if (stopped) return [`${plural(stopped, 'table')} stopped`, 'bad']
  if (s.tasks.some((t) => t.critical)) return ['Loses data', 'bad']
  if (s.tasks.some((t) => t.outage)) return ['No progress', 'bad']
  // A task has no status until it has started, which may mean waiting for the other system.
  const isIdle = s.tasks.every((t) => t.state === 'UNASSIGNED')
  if (s.connector.state === 'RUNNING' && isIdle) return ['No running tasks', 'off']
  const words: Record<string, string> = { RUNNING: 'Running', PAUSED: 'Paused', STOPPED: 'Stopped' }
  return [words[s.connector.state] ?? 'Starting', s.connector.state === 'RUNNING' ? '' : 'off']
}

const systems: [pattern: RegExp, name: string, source: string, sink?: string][] = [
  [/Postgres/i, 'PostgreSQL', 'Copies all rows, and then every change.'],
  [/MariaDb/i, 'MariaDB', 'Copies all rows, and then every change.'],
  [/MySql/i, 'MySQL', 'Copies all rows, and then every change.'],
  [/Mongo/i, 'MongoDB', 'Follows the changes of documents.', 'Writes records as documents.'],
  [/Jdbc/i, 'SQL database', 'Looks for new rows in tables.', 'Writes records as rows.'],
  [/S3/, 'S3', 'Restores topics from files.', 'Writes Parquet, Avro or JSON files.'],
  [/Iceberg/i, 'Iceberg', '', 'Writes each topic to a table.'],
  [/FileStream/i, 'File', 'Reads the lines of a file.', 'Appends values to a file.'],
  [/Mqtt/i, 'MQTT', 'Subscribes to messages.', 'Publishes records as messages.'],
  [/^Mirror(Connector)?$/i, 'Another Kafka', 'Copies topics and consumer groups.'],
  [/MirrorCheckpoint/i, 'MirrorMaker checkpoints', 'Translates the offsets of groups.'],
  [/MirrorHeartbeat/i, 'MirrorMaker heartbeats', 'Writes heartbeats to watch a mirror.'],
  [/MirrorSource/i, 'MirrorMaker', 'Copies topics as MirrorMaker 2 does.'],

  [/Opensearch/i, 'OpenSearch', '', 'Indexes records as documents.'],
  [/Elasticsearch/i, 'Elasticsearch', '', 'Indexes records as documents.'],
  [/aiven.*HttpSink/i, 'HTTP (Aiven’s settings)', '', 'Sends records to a server.'],
  [/HttpSink/i, 'HTTP', '', 'Sends records to a server.'],
  [/Redis/i, 'Redis', '', 'Writes to Redis or Valkey.'],
  [/Datagen/i, 'Generated data', 'Makes up records, to try things out.'],
]

/** systemOf names the system that a connector class talks to. */
export function systemOf(connectorClass: string, type: string) {
  const rank = systems.findIndex(([pattern]) => pattern.test(connectorClass))
  const [, name, source, sink] = systems[rank] ?? []
  const short = connectorClass
    .split('.')
    .at(-1)!
    .replace(/(Source|Sink)?(Connector)?$/, '')
  return { name: name ?? short, does: (type === 'sink' ? sink : source) ?? '', rank: rank < 0 ? systems.length : rank }
}

/** endsOf says where a connector's records come from, and where they go. */
export function endsOf(type: string, config: Config): [from: string, to: string] {
  const place = config['database.hostname'] ?? config['s3.bucket.name'] ?? config.file?.split('/').at(-1) ?? ''
  const system = `${systemOf(config['connector.class'] ?? '', type).name} ${place}`.trim()
  const prefix = config['topic.prefix'] && `${config['topic.prefix']}*`
  const topics = config.topics ?? config['topics.regex'] ?? config['kafka.topic'] ?? config.topic ?? prefix ?? 'topics'
  const list = some(topics.split(',').map((t) => t.trim()))
  return type === 'sink' ? [list, system] : [system, list]
}

/** isSecret reports whether a setting may hold a secret, rather than say how one is obtained or used. */
export const isSecret = (key: string) =>
  /password|secret|token|credential|jaas|private|authorization|\.key$|user\.info$/i.test(key) &&
  !/\.(type|mode|method|class|provider|source|property|scope|location|url|enabled?|ms|seconds)$/i.test(key)

/** withoutSecret masks the value of a secret setting, HTTP headers, which can have API keys, and secrets inside a URL. */
export const withoutSecret = (key: string, value: string) =>
  isSecret(key) || key === 'headers' || key === 'http.headers.additional'
    ? '•••'
    : value
        .replace(/(:\/\/[^/:@]*:)[^@]*@(?:[^/@?,]*@)*/g, '$1•••@')
        .replace(/((?:password|secret|token|api[_-]?key)=)[^&;]*/gi, '$1•••')
