import { useSession } from '../api/client'
import { when } from '../lib/format'
import { Dialog } from './dialog'

const withoutGroups: Record<string, string> = {
  none: 'None. The cluster reads no groups from this login.',
  unknown: 'Unknown. Your token names none, so every denial for a group applies to you.',
  listed: 'None',
}

function Names({ label, names, none }: { label: string; names: string[]; none: string }) {
  return (
    <section aria-label={label}>
      <span className="label">{label}</span>
      {names.length === 0 && <p className="muted">{none}</p>}
      {names.map((name) => (
        <p key={name} className="wrap">
          {name}
        </p>
      ))}
    </section>
  )
}

/** WhoAmI shows the user as the cluster sees it. */
export function WhoAmI({ close }: { close: () => void }) {
  const session = useSession()
  return (
    <Dialog title="Who am I?" command="gregor user whoami" close={close}>
      <Names label="User" names={[session.user]} none="" />
      <Names label="Roles" names={session.roles} none="None" />
      <Names label="Groups" names={session.groups} none={withoutGroups[session.groups_state] ?? ''} />
      {session.groups_until && (
        <p className="muted">
          Your token expires at {when(session.groups_until)}. You then log in again, and get your current groups.
        </p>
      )}
    </Dialog>
  )
}
