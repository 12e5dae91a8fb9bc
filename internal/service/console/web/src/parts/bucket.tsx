import type { Backup, Bucket, Tiered } from '../api/types'
import * as f from '../lib/format'

const age = (seconds: number) => f.seconds(Math.max(Math.round(seconds), 1))

/** tieredSentence says what a topic has in the bucket. */
export const tieredSentence = (t: Tiered) =>
  `The bucket holds ${f.bytes(t.bytes)}${t.lag_segments ? `, with ${f.bytes(t.lag_bytes)} still to upload` : ''}.`

/** BucketStats shows the state of tiered storage and of the backup. */
export function BucketStats({ bucket, backup }: { bucket: Bucket; backup: Backup | null }) {
  return (
    <section className="stats" aria-label="Bucket">
      <div className={bucket.failing ? 'wrap warn' : 'wrap'}>
        bucket <b>{bucket.url}</b>
        {bucket.failing && ' is failing'}
      </div>
      <div>
        <b>{f.bytes(bucket.bytes)}</b> of tiered records
      </div>
      <div>
        <b>{f.bytes(bucket.lag_bytes)}</b> to upload
        {bucket.lag_segments > 0 && `, waiting for ${age(bucket.lag_seconds)}`}
      </div>
      {backup && backup.age_seconds !== null ? (
        <div>
          backup <b>{age(backup.age_seconds)}</b> old{!backup.running && ', stopped'}
        </div>
      ) : (
        <div>
          backup <b>{backup?.running ? 'not complete yet' : 'off'}</b>
        </div>
      )}
    </section>
  )
}
