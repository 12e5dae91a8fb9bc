// What a script would do to continuous queries, and the button that does it.

import { Play } from 'lucide-react'
import { useState } from 'react'
import { detailsOf, send, useChange, useSession } from '../api/client'
import type { Query, QueryChange, QueryChanged, QueryProposal } from '../api/types'
import * as f from '../lib/format'
import { go, Link, path } from '../lib/router'
import { Checkbox, Input, Labelled } from '../parts/form'
import { Section } from '../parts/page'
import { Note } from '../parts/state'
import { toast } from '../parts/toast'
import { ScriptError } from './sql-result'

/** useObstacle says why the user cannot change queries, if that is so. */
function useObstacle() {
  const session = useSession()
  if (!session.features.includes('connectors')) return 'This console does not run in a node with connectors.'
  if (session.read_only) return 'This console is read-only.'
  return session.can('alter') ? undefined : 'You need the Alter permission on the cluster.'
}

interface Props {
  /** Its name is that of the query that the editor was opened for, if any. */
  query: Query
  proposals: QueryProposal[]
  /** Ends the preview, since a user runs one query at a time. */
  cancel: () => void
  done: () => void
}

const isStart = (p: QueryProposal) => p.verb === 'START'

function labelOf(proposals: QueryProposal[]) {
  const [{ verb }] = proposals
  const action = f.capital(verb.toLowerCase())
  if (proposals.length === 1) return `${action} the ${verb === 'CANCEL' ? 'rebuild' : 'query'}`
  const isUniform = verb !== 'CANCEL' && proposals.every((p) => p.verb === verb)
  return isUniform ? `${action} ${proposals.length} queries` : `Make ${proposals.length} changes`
}

export function Proposal({ query, proposals, cancel, done }: Props) {
  const only = proposals.length === 1 ? proposals[0] : undefined
  const starts = proposals.filter(isStart)
  const takesName = !!only && isStart(only) && !only.name_is_set
  const [name, setName] = useState(proposals[0].name)
  const [latest, setLatest] = useState(false)
  const mustReplace = starts.every((p) => p.replaces)
  const [replace, setReplace] = useState(mustReplace || only?.name === query.name)
  const obstacle = useObstacle()
  const change = useChange(
    () => {
      cancel()
      // Unless the user can choose it, the name stays that of the preview, since the names of a set begin with it.
      const chosen = takesName ? name.trim() : query.name
      const body: QueryChange = { sql: query.sql, name: chosen, replace, from: latest ? 'latest' : '' }
      return send<QueryChanged>('POST', '/v1/queries', body)
    },
    (changed) => {
      done()
      if (!only) return
      toast(f.sentence(changed.effect))
      void go(only.verb === 'DROP' ? '/queries' : path`/queries/${changed.name}`)
    },
  )
  if (change.data && !only) return <Applied title="The script has run." texts={change.data.applied} />
  const label = labelOf(proposals)
  const losesState = proposals.some((p) => p.verb === 'DROP' || p.verb === 'RESET')
  const { applied } = detailsOf(change.error)
  return (
    <Section title={!only ? 'Continuous queries' : isStart(only) ? 'Continuous query' : label}>
      <div className="proposal">
        <div className="wrap">
          {only ? <Effect proposal={only} /> : <Effects proposals={proposals} />}
          {change.error && <ScriptError error={change.error} sql={query.sql} />}
          {applied && <Applied title="The script stopped there. Before that, it took effect:" texts={applied} />}
        </div>
        {obstacle ? (
          <p className="muted">You cannot make this change here. {obstacle}</p>
        ) : (
          <div className="form">
            {only && isStart(only) && (
              <Labelled label="Name">
                <Input value={name} set={setName} disabled={!takesName} />
              </Labelled>
            )}
            {starts.length > 0 && (
              <>
                <Checkbox checked={latest} set={setLatest}>
                  From latest: skip the existing messages
                </Checkbox>
                <Checkbox checked={replace} set={(on) => setReplace(on || mustReplace)}>
                  {starts.length === 1 ? 'Replace the query with this name' : 'Replace the queries with these names'}
                </Checkbox>
              </>
            )}
            <button
              type="button"
              className={`button ${losesState ? 'danger' : 'primary'}`}
              disabled={change.isPending || !name.trim()}
              onClick={() => change.mutate()}
            >
              {starts.length > 0 && <Play />}
              {label}
            </button>
          </div>
        )}
      </div>
    </Section>
  )
}

function Effect({ proposal }: { proposal: QueryProposal }) {
  return (
    <>
      <p>{proposal.effect}</p>
      <ul className="muted">
        {proposal.differences?.map((text) => (
          <li key={text}>{text}</li>
        ))}
      </ul>
    </>
  )
}

function Effects({ proposals }: { proposals: QueryProposal[] }) {
  return (
    <ol aria-label="Changes">
      {proposals.map((p, i) => (
        <li key={i}>
          <b>
            {f.capital(p.verb.toLowerCase())} {f.visible(p.name)}
          </b>{' '}
          {p.exists && <span className="tag">exists already</span>}
          <Effect proposal={p} />
        </li>
      ))}
    </ol>
  )
}

function Applied({ title, texts }: { title: string; texts: string[] }) {
  const link = (
    <Link className="button small" to="/queries">
      Show the queries
    </Link>
  )
  return (
    <Note tone="" action={link}>
      <b>{title}</b>
      <ul className="applied wrap" aria-label="Applied">
        {texts.map((text, i) => (
          <li key={i}>{f.sentence(text)}</li>
        ))}
      </ul>
    </Note>
  )
}
