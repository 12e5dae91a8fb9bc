// The types of /v1 are generated from the Go types. Three of them get other names here, because their own names clash
// with built-in types.

export type * from './generated'
export type { Error as Failed, Event as ClusterEvent, Record as Message } from './generated'
