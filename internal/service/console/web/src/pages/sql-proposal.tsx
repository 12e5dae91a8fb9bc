// What a script would do to a continuous query, and the button that does it.

import { Play } from 'lucide-react'
import { useState } from 'react'
import { send, useChange, useSession } from '../api/client'
import type { QueryChange, QueryChanged, QueryProposal } from '../api/types'
import * as f from '../lib/format'
import { go, path } from '../lib/router'
import { Checkbox, Input, Labelled } from '../parts/form'
import { Section } from '../parts/page'
import { ErrorNote } from '../parts/state'
import { toast } from '../parts/toast'

/** useObstacle says why the user cannot change queries, if that is so. */
function useObstacle() {
  const session = useSession()
  if (!session.features.includes('connectors')) return 'This console does not run in a node with connectors.'
  if (session.read_only) return 'This console is read-only.'
  return session.can('alter') ? undefined : 'You need the Alter permission on the cluster.'
}

interface Props {
  sql: string
  proposal: QueryProposal
  /** The query that the editor was opened for, if any. */
  edited: string
  /** Ends the preview, since a user runs one query at a time. */
  cancel: () => void
}

export function Proposal({ sql, proposal, edited, cancel }: Props) {
  const starts = proposal.verb === 'START'
  const [name, setName] = useState((!proposal.name_is_set && edited) || proposal.name)
  const [latest, setLatest] = useState(false)
  const [replace, setReplace] = useState(!!proposal.replaces || name === edited)
  const obstacle = useObstacle()
  const change = useChange(
    () => {
      cancel()
      const body: QueryChange = starts ? { sql, name: name.trim(), replace, from: latest ? 'latest' : '' } : { sql }
      return send<QueryChanged>('POST', '/v1/queries', body)
    },
    (done) => {
      toast(f.sentence(done.effect))
      void go(proposal.verb === 'DROP' ? '/queries' : path`/queries/${done.name}`)
    },
  )
  const label = `${f.capital(proposal.verb.toLowerCase())} the ${proposal.verb === 'CANCEL' ? 'rebuild' : 'query'}`
  const losesState = proposal.verb === 'DROP' || proposal.verb === 'RESET'
  return (
    <Section title={starts ? 'Continuous query' : label}>
      <div className="proposal">
        <div className="wrap">
          <p>{proposal.effect}</p>
          <ul className="muted">
            {proposal.differences?.map((text) => (
              <li key={text}>{text}</li>
            ))}
          </ul>
          <ErrorNote error={change.error} />
        </div>
        {obstacle ? (
          <p className="muted">You cannot make this change here. {obstacle}</p>
        ) : (
          <div className="form">
            {starts && (
              <>
                <Labelled label="Name">
                  <Input value={name} set={setName} disabled={proposal.name_is_set} />
                </Labelled>
                <Checkbox checked={latest} set={setLatest}>
                  From latest: skip the existing messages
                </Checkbox>
                <Checkbox checked={replace} set={(on) => setReplace(on || !!proposal.replaces)}>
                  Replace the query with this name
                </Checkbox>
              </>
            )}
            <button
              type="button"
              className={`button ${losesState ? 'danger' : 'primary'}`}
              disabled={change.isPending || !name.trim()}
              onClick={() => change.mutate()}
            >
              {starts && <Play />}
              {label}
            </button>
          </div>
        )}
      </div>
    </Section>
  )
}
