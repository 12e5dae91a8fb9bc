// The dialog that deletes a connector.

import { useState } from 'react'
import { send, useChange, usePreview } from '../api/client'
import * as f from '../lib/format'
import { go, path } from '../lib/router'
import { Dialog } from '../parts/dialog'
import { Checkbox } from '../parts/form'
import { Note } from '../parts/state'

/** Slot is the replication slot of a PostgreSQL source. */
interface Slot {
  name: string
  database: string
  server: string
  /** The other connectors that name it. */
  shared_with?: string[]
}

export function DeleteConnector({ name }: { name: string }) {
  const to = path`/connect/connectors/${name}`
  const has = usePreview<{ slot: Slot | null }>('GET', `${to}/slot`, undefined)
  const slot = has.data?.slot
  const [ticked, setTicked] = useState(false)
  const dropsSlot = ticked && !!slot && !slot.shared_with
  const run = useChange(
    () => send('DELETE', dropsSlot ? `${to}/with-slot` : to),
    () => go('/connectors', true),
  )
  return (
    <Dialog
      title={`Delete ${name}`}
      command={f.shell('gregor', 'connector', 'delete', name, dropsSlot && '--drop-slot')}
      error={has.error ?? run.error}
      action={{
        label: dropsSlot ? 'Delete the connector and its slot' : 'Delete the connector',
        run: run.mutate,
        danger: true,
        disabled: !has.data || run.isPending,
      }}
    >
      <p className="wrap">The connector stops, and its settings are deleted. Its topics and offsets stay.</p>
      {slot && (
        <Note tone={slot.shared_with ? '' : 'warn'}>
          <span className="wrap">
            The replication slot <b>{slot.name}</b> in the database {slot.database} at {slot.server}{' '}
            {slot.shared_with
              ? `stays, because it is also that of ${f.some(slot.shared_with)}.`
              : dropsSlot
                ? 'is dropped. No connector can then continue from these offsets.'
                : 'stays. It makes the database keep its log until the disk is full.'}
          </span>
        </Note>
      )}
      {slot && !slot.shared_with && (
        <Checkbox checked={ticked} set={setTicked}>
          Drop the replication slot
        </Checkbox>
      )}
    </Dialog>
  )
}
