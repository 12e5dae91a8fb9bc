// Generated from the Go types by "make console". Do not edit.

export interface Application {
  name: string
  language: string
  group: Group | null
  problems: Problem[]
  published: boolean
  inputs: ApplicationTopic[]
  outputs: ApplicationTopic[]
  chooses_outputs: boolean
  dead_letters: ApplicationTopic[]
  internal_topics: ApplicationTopic[]
  stores: ApplicationStore[]
  instances: Instance[]
  waits: UpstreamWait[]
  topology: Operator[]
  incomplete: string[]
  not_checked?: Unchecked[]
}

export interface ApplicationStore {
  name: string
  kind: string
  windows: string
  global: boolean
  changelog: ApplicationTopic | null
}

export interface ApplicationTopic {
  name: string
  topic: Topic | null
  reading: Reader | null
}

export interface Arrow {
  from: string
  to: string
  records: number | null
  bytes: number | null
  last_used?: string
  lag?: number
  lag_up_to?: boolean
  lag_seconds?: number
  behind?: boolean
  loss?: string
  guessed?: boolean
  retry?: boolean
  clients?: Client[]
}

export interface Assignment {
  nodes: number[]
}

export interface AuditEntry {
  id: string
  time: string
  node: number
  type: string
  principal: string
  address: string
  granted: boolean
  sentence: string
  change: string
  times: number
}

export interface Backup {
  running: boolean
  age_seconds: number | null
}

export interface Box {
  id: string
  kind: string
  name: string
  detail?: string
  user?: string
  default_id?: boolean
  command?: boolean
  folded?: string[]
  problems?: BoxProblem[]
  last_write?: string
  last_read?: string
}

export interface BoxProblem {
  severity: string
  summary: string
}

export interface Bucket {
  url: string
  failing: boolean
  bytes: number
  objects: number
  lag_bytes: number
  lag_segments: number
  lag_seconds: number
}

export interface Change {
  dry_run: boolean
  effect: string
  warnings: string[]
  command: string
  irreversible?: boolean
  undo?: string
}

export interface Client {
  user: string
  client_id: string
}

export interface ClientSoftware {
  software: string
  versions: string[]
  programs: string[]
  connections: number
}

export interface Clients {
  connections: number
  hosts: number
  items: ClientSoftware[]
  not_checked?: Unchecked[]
}

export interface Cluster {
  id: string
  as_of: string
  headline: string
  summary: string
  critical: number
  warnings: number
  nodes: number
  nodes_up: number
  topics: number
  application_topics: number
  query_topics: number
  folded_topics: number
  partitions: number
  query_partitions: number
  under_replicated: number
  offline: number
  internal_partitions: number
  internal_under_replicated: number
  groups: number
  groups_behind: number
  groups_lagging: number
  schemas: number
  connectors: number
  connectors_failed: number
  transactions: number
  connections: number | null
  queries: QueryName[]
  queries_failed: number
  size: number
  disk_used: number | null
  records_in: number | null
  bytes_in: number | null
  bytes_out: number | null
  ack_p50_seconds: number | null
  ack_p99_seconds: number | null
  bucket: Bucket | null
  backup: Backup | null
  not_checked?: Unchecked[]
}

export interface ClusterMove {
  topic: string
  partition: number
  adding: number[]
  removing: number[]
  reason: string
  bytes: number
  copied_bytes: number
}

export interface ConfigChange {
  config: { [key: string]: string | null }
}

export interface ConnectorActivity {
  name: string
  records: number
  read: number
  skipped: number
  lag: number | null
  lag_up_to: boolean
  lag_seconds: number | null
  query?: QueryTopics
}

export interface Content {
  format: string
  text: string
  size?: number
  truncated?: boolean
  schema_id?: number
  schema_type?: string
  readable?: string
}

export interface CreatedTopic {
  dry_run: boolean
  effect: string
  warnings: string[]
  command: string
  irreversible?: boolean
  undo?: string
  name: string
  partitions: number
  replicas: number
}

export interface CreatedUser {
  dry_run: boolean
  effect: string
  warnings: string[]
  command: string
  irreversible?: boolean
  undo?: string
  password: string
  files: { [key: string]: string }
}

export interface Delayed {
  partition: number
  pending: number | null
  next_due: string | null
}

export interface Denial {
  right: string
  sentence: string
  times: number
  last: string
}

export interface Dismissal {
  id: string
  for: string
}

export interface Error {
  code: string
  message: string
  hint?: string
  command?: string
  field?: string
  kafka?: string
  nearest?: string
  position?: number
  span?: Span
  applied?: string[]
}

export interface Event {
  time: string
  kind: string
  subject: Subject
  text: string
}

export interface Evidence {
  time?: string
  text: string
}

export interface Explanation {
  allowed: boolean
  sentence: string
  rules: Rule[]
  command: string
  grant?: Grant
}

export interface FilterCheck {
  filter: string
}

export interface FlowMap {
  boxes: Box[]
  arrows: Arrow[]
  incomplete: string[]
}

export interface Forecast {
  nodes: number[]
  safe: boolean
  offline: number
  read_only: number
  effects: string[]
  repair: string[]
  command: string
}

export interface Found {
  kind: string
  name: string
  detail: string
  link: string
}

export interface Grant {
  principal: string
  produce?: string[]
  consume?: string[]
  groups?: string[]
  rights?: string[]
  deny?: boolean
}

export interface Group {
  name: string
  type: string
  state: string
  members: number
  topics: string[]
  lag: number
  lag_up_to: boolean
  lag_unknown: boolean
  lag_seconds: number | null
  written: number | null
  read: number | null
  behind: boolean
  trend: number[]
  application?: boolean
}

export interface GroupDetail {
  name: string
  type: string
  state: string
  members: number
  topics: string[]
  lag: number
  lag_up_to: boolean
  lag_unknown: boolean
  lag_seconds: number | null
  written: number | null
  read: number | null
  behind: boolean
  trend: number[]
  application?: boolean
  coordinator: number
  assignor: string
  caught_up_seconds: number | null
  diagnosis: Problem | null
  dead_letters: number | null
  dead_letters_up_to?: boolean
  member_list: Member[]
  offsets: GroupOffset[]
  partitions: number
  events: Event[]
  may: string[]
  not_checked?: Unchecked[]
}

export interface GroupOffset {
  topic: string
  partition: number
  member: string
  host: string
  committed: string | null
  end: string | null
  lag: number
  lag_up_to: boolean
  lag_unknown: boolean
  lag_seconds: number | null
  written: number | null
  read: number | null
}

export interface Header {
  key: string
  value: string | null
  base64?: boolean
}

export interface Histogram {
  from: string | null
  to: string | null
  counts: number[]
}

export interface Instance {
  id: string
  client: string
  host: string
  members: number
  tasks: string[]
  standbys: string[]
  warmups: string[]
  tasks_unknown: boolean
  other_version: boolean
}

export interface LeftOut {
  reason: string
  records: number
  first?: string
  accept?: string
}

export interface LinkDetail {
  name: string
  from: string
  state: string
  topics: number
  stopped: number
  lag: number | null
  error?: string
  contact: string | null
  groups: number
  moved_groups: number
  acls: number
  obstacles: string[]
  lacks_users: boolean
  notes: string[]
  problems: Problem[]
  differences: LinkDifference[]
  group_offsets: string | null
}

export interface LinkDifference {
  text: string
  remedy: string
  obstacle: boolean
}

export interface LinkSummary {
  name: string
  from: string
  state: string
  topics: number
  stopped: number
  lag: number | null
  error?: string
}

export interface LinkedTopic {
  topic: string
  state: string
  partitions: number
  lag: number | null
  note: string
}

export interface List<T> {
  items: T[]
  total: number
  next?: string
  nearest?: string
  not_checked?: Unchecked[]
}

export interface Login {
  user: string
  password: string
}

export interface Maintenance {
  for: string
}

export interface Member {
  id: string
  name: string
  client: string
  host: string
  partitions: number
}

export interface Move {
  partition: number
  adding: number[]
  removing: number[]
  copied: number | null
  reason?: string
}

export interface MovedOffset {
  partition: number
  from: string | null
  to: string
  change: number
  records: number
}

export interface MovedOffsets {
  dry_run: boolean
  effect: string
  warnings: string[]
  command: string
  irreversible?: boolean
  undo?: string
  members: number
  read_again: number
  skipped: number
  partitions: MovedOffset[]
}

export interface Moves {
  total: number
  items: ClusterMove[]
}

export interface NewRecord {
  partition?: number
  key: Content | null
  value: Content | null
  headers?: Header[]
}

export interface NewRole {
  name: string
}

export interface NewTopic {
  name: string
  partitions?: number
  replicas?: number
  config?: { [key: string]: string }
}

export interface NewUser {
  name: string
  password?: string
  replace?: boolean
}

export interface Node {
  id: number
  name: string
  address: string
  rack: string
  state: string
  controller: boolean
  version: string
  started: string | null
  leaders: number
  replicas: number
  out_of_sync: number
  size: number
  drained: boolean
  removed: boolean
  maintenance_until: string | null
  disk_total: number | null
  disk_used: number | null
  disk_full_at: string | null
  cores: number | null
  cpu: number | null
  memory_used: number | null
  memory_total: number | null
  connections: number | null
  bytes_in: number | null
  bytes_out: number | null
  consumers_across_racks: number | null
  followers_across_racks: number | null
  consumers_without_rack: number | null
  certificate_expires: string | null
  limits?: NodeLimit[]
}

export interface NodeLimit {
  name: string
  what: string
  used: number
  max: number
  bytes: boolean
  near: boolean
  remedy: string
  cluster: boolean
}

export interface Nodes {
  headline: string
  summary: string
  items: Node[]
  quorum: Quorum | null
  leaders: TopicLeaders[]
  join_command: string
  one_replica: string[]
  moves: Moves | null
  not_checked?: Unchecked[]
}

export interface OffsetMove {
  topic: string
  partitions?: number[]
  to?: string
  by?: number
  when_empty?: boolean
}

export interface Operator {
  name: string
  kind: string
  subtopology: number
  topics: string[]
  pattern: string
  stores: string[]
  next: string[]
}

export interface Partition {
  partition: number
  leader: number
  replicas: number[]
  in_sync: number[]
  start: string | null
  end: string | null
  records: number
  records_up_to: boolean
  records_unknown: boolean
  size: number
  records_in: number | null
}

export interface Problem {
  id: string
  kind: string
  severity: string
  subject: Subject
  since: string
  sentence: string
  highlight: string
  cause: string
  evidence: Evidence[]
  remedies: Remedy[]
}

export interface Problems {
  items: Problem[]
  total: number
  dismissed: Problem[]
  not_checked?: Unchecked[]
}

export interface Produced {
  dry_run: boolean
  effect: string
  warnings: string[]
  command: string
  irreversible?: boolean
  undo?: string
  partition: number | null
  offset: string | null
  fits?: string
  diverted?: boolean
}

export interface Progress {
  read: number
  of: number
  matches: number
  reached?: string
  rate: number
  missing?: { [key: string]: number }
  failures?: { [key: string]: number }
  waiting?: boolean
  hints?: string[]
}

export interface Promotion {
  ignore_users?: boolean
  ignore_differences?: boolean
}

export interface Query {
  sql: string
  name?: string
  format?: string
}

export interface QueryChange {
  sql: string
  name?: string
  from?: string
  replace?: boolean
}

export interface QueryChanged {
  dry_run: boolean
  name: string
  effect: string
  applied: string[]
  warnings: string[]
}

export interface QueryColumn {
  name: string
  type: string
  note?: string
  group?: boolean
}

export interface QueryLimits {
  rows: number
  bytes: number
  memory: number
  seconds: number
}

export interface QueryLine {
  limits?: QueryLimits
  proposal?: QueryProposal
  columns?: QueryColumn[]
  rows?: (string | null)[][]
  text?: string
  warnings?: string[]
  progress?: QueryProgress
  done?: string
  error?: Error
}

export interface QueryName {
  name: string
  group: string
  others?: string[]
}

export interface QueryNext {
  keywords: string[]
  columns: boolean
  functions: boolean
}

export interface QueryProgress {
  read: number
  of: number
  rows: number
}

export interface QueryProposal {
  verb: string
  name: string
  effect: string
  name_is_set?: boolean
  replaces?: boolean
  exists?: boolean
  previewed?: boolean
  differences?: string[]
}

export interface QueryRows {
  columns: QueryColumn[]
  rows: object[]
  warnings: string[]
}

export interface QueryStart {
  sql: string
}

export interface QueryTable {
  name: string
  reading: string
  columns: QueryColumn[]
  warnings: string[]
}

export interface QueryTopics {
  inputs: string[]
  output: string
  dead_letters?: string
}

export interface QueryWords {
  keywords: string[]
  functions: string[]
  secret_key: string
  secret_value: string
}

export interface Quorum {
  leader: number
  epoch: number
  members: QuorumMember[]
}

export interface QuorumMember {
  node: number
  role: string
  offset: string
  behind: number
}

export interface Quotas {
  entity: string[]
  limits: { [key: string]: string }
}

export interface Range {
  from: string
  until: string
}

export interface Reader {
  group: string
  state: string
  members: number
  lag: number
  lag_up_to: boolean
  lag_unknown: boolean
  lag_seconds: number | null
  behind: boolean
}

export interface Reading {
  kind: string
  content: Content
}

export interface Record {
  partition: number
  offset: string
  time: string
  size: number
  key: Content | null
  value: Content | null
  headers: Header[]
  transaction?: string
  columns?: { [key: string]: string }
  readable_columns?: { [key: string]: string }
  truncated?: boolean
  masked?: boolean
  reading?: Reading
  window?: WindowedKey
}

export interface RecordsLine {
  filter?: string
  records?: Record[]
  progress?: Progress
  notices?: TopicNotice[]
  done?: string
  next?: string
  error?: Error
}

export interface Remedy {
  text: string
  label?: string
  command?: string
  link?: string
  request?: Request
}

export interface Replay {
  q?: string
  from?: string
  until?: string
  partitions?: number[]
  key?: string
  key_of?: string
  topic?: string
  rate?: number
  accept?: string[]
  cursor?: string
}

export interface ReplayLine {
  read: number
  of: number
  matches: number
  sent: number
  planned: number
  replayed: number
  topics: string[]
  dead_letters?: number
  left_out?: LeftOut[]
  cursor?: string
  done?: boolean
  error?: Error
  warnings?: string[]
}

export interface Replication {
  replicas: number
}

export interface Request {
  method: string
  path: string
}

export interface Role {
  name: string
  built_in: boolean
  members: string[]
  rules: Rule[]
}

export interface RowsQuery {
  sql: string
}

export interface Rule {
  principal: string
  permission: string
  right: string
  host: string
  sentence: string
  built_in: boolean
}

export interface Series {
  times: number[]
  step: number
  values: { [key: string]: (number | null)[] }
  not_checked?: Unchecked[]
}

export interface Session {
  user: string
  roles: string[]
  can_log_out: boolean
  local: boolean
  read_only: boolean
  groups_state: string
  groups: string[]
  groups_until?: string
  may: string[]
  features: string[]
  cluster: string
  bootstrap: string
  postgres: string
  version: string
  kafka: string
}

export interface Setting {
  key: string
  value: string | null
  text: string
  default: string | null
  set: boolean
  source: string
  type: string
  subject: string
  doc: string
  read_only: boolean
  secret: boolean
}

export interface Span {
  start: number
  end: number
}

export interface Subject {
  kind: string
  name: string
}

export interface TableName {
  name: string
  quoted: string
  readable: boolean
}

export interface Tiered {
  bytes: number
  objects: number
  lag_bytes: number
  lag_segments: number
  lag_seconds: number
}

export interface Top {
  rows: TopRow[]
  total: TopRates
  more: boolean
  slack: number
  nodes: number[]
  missing: UncountedNode[]
}

export interface TopRates {
  bytes_in: number
  bytes_out: number
  requests: number
  errors: number
  throttled: number
  connections: number
}

export interface TopRow {
  user: string
  client_id: string
  address: string
  topic: string
  rates: TopRates
  quota_command: string
}

export interface Topic {
  name: string
  internal: boolean
  partitions: number
  replicas: number
  under_replicated: number
  offline: number
  records: number
  records_up_to: boolean
  records_unknown: boolean
  deleted: number
  size: number
  records_in: number | null
  bytes_in: number | null
  trend: number[]
  retention_ms: number | null
  compacted: boolean
  groups: number
  slowest: Reader | null
  schema: string
  key_index: boolean
  remote_storage: boolean
  link: string
  application?: string
  problems?: Problem[]
}

export interface TopicChange {
  partitions: number
}

export interface TopicDetail {
  name: string
  internal: boolean
  partitions: number
  replicas: number
  under_replicated: number
  offline: number
  records: number
  records_up_to: boolean
  records_unknown: boolean
  deleted: number
  size: number
  records_in: number | null
  bytes_in: number | null
  trend: number[]
  retention_ms: number | null
  compacted: boolean
  groups: number
  slowest: Reader | null
  schema: string
  key_index: boolean
  remote_storage: boolean
  link: string
  application?: string
  problems?: Problem[]
  id: string
  nodes: number
  key_schema: string
  may: string[]
  tiered: Tiered | null
  not_checked?: Unchecked[]
}

export interface TopicLeaders {
  topic: string
  size: number
  partitions: number
  leaders: number[]
}

export interface TopicNotice {
  event: string
  topic: string
  partition: number
  records?: number
  message: string
}

export interface TopicPartition {
  topic: string
  partition: number
}

export interface Transaction {
  id: string
  state: string
  coordinator: number
  producer: string
  started: string
  timeout_seconds: number
  partitions: TopicPartition[]
}

export interface Trash {
  retention_seconds: number
  items: TrashEntry[]
}

export interface TrashEntry {
  id: string
  topic: string
  cause: string
  user: string
  at: string
  until: string
  records: number
  size: number
  gone: boolean
  partial: boolean
  note: string
  restore: TrashProgress | null
}

export interface TrashProgress {
  topic: string
  stage: string
  copied: number
  size: number
  notes: string[]
}

export interface TrashRestore {
  as?: string
  replace?: boolean
  partial?: boolean
  keep_forever?: boolean
}

export interface Unchecked {
  part: string
  what: string
  why: string
}

export interface UncountedNode {
  node: number
  reason: string
}

export interface UpstreamWait {
  task: string
  seconds: number
}

export interface User {
  name: string
  principal: string
  password: boolean
  super: boolean
  roles: string[]
  rules: Rule[]
}

export interface UserDetail {
  name: string
  principal: string
  password: boolean
  super: boolean
  roles: string[]
  rules: Rule[]
  denials: Denial[]
  not_checked?: Unchecked[]
}

export interface WindowedKey {
  key: Content
  start: string
  end: string | null
}
