// The types and requests of the schema registry's REST API.

import { path } from '../lib/router'
import { useLive } from './client'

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
