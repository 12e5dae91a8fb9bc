// The rebuild of a continuous query: how far it is, and how to cancel it.

import { send, useSession } from '../api/client'
import type { Config, Rebuild } from '../api/connect'
import * as f from '../lib/format'
import { path } from '../lib/router'
import { Confirm, closeDialog, openDialog } from '../parts/dialog'
import { Note } from '../parts/state'

const percent = (r: Rebuild) => `${Math.min(100, Math.floor((100 * r.compared) / r.total))}%`

function progress(r: Rebuild) {
  if (r.phase === 'publish') {
    return r.total
      ? `: ${percent(r)} compared, ${f.plural(r.written, 'row')} written, ${f.count(r.deleted)} deleted`
      : ''
  }
  if (r.remaining) return `: ${f.plural(r.read, 'record')} read, about ${f.count(r.remaining)} to go`
  return r.read ? `: ${f.plural(r.read, 'record')} read` : ''
}

const phases = {
  build: 'Building the new version while the old one serves',
  switch: 'Switching to the new version',
  publish: 'Publishing the differences',
  failed: 'The new version failed, and the old one serves',
}

/** rebuildText has the words of the commands. */
export function rebuildText(r: Rebuild) {
  if (r.phase === 'failed') return phases.failed + (r.error ? `: ${r.error.split('\n')[0]}` : '')
  return phases[r.phase] + progress(r) + (r.wait ? ` (${r.wait})` : '')
}

export function rebuildTag(r: Rebuild) {
  if (r.phase === 'publish') return r.total ? `publishing ${percent(r)}` : 'publishing'
  return { build: 'rebuilding', switch: 'switching', failed: 'rebuild failed' }[r.phase]
}

export function RebuildNote({ rebuild }: { rebuild: Rebuild }) {
  const cancel = useSession().can('alter') && rebuild.phase !== 'publish' && (
    <button type="button" className="button small" onClick={openDialog('cancel')}>
      Cancel the rebuild…
    </button>
  )
  return (
    <div className="stack remarks">
      <Note tone={rebuild.phase === 'failed' ? 'warn' : ''} action={cancel}>
        {f.sentence(rebuildText(rebuild))}
      </Note>
    </div>
  )
}

export function CancelRebuild({ name, config }: { name: string; config: Config }) {
  return (
    <Confirm
      title={`Cancel the rebuild of ${name}`}
      label="Return to the old version"
      command={f.shell('gregor', 'sql', `CANCEL REBUILD "${name.replaceAll('"', '""')}"`)}
      change={() =>
        send('PUT', path`/connect/connectors/${name}/config`, { ...config, 'gregor.sql.request': 'cancel' })
      }
      done={closeDialog}
    >
      The query keeps its old statement, state and output. The state of the new version is deleted.
    </Confirm>
  )
}
