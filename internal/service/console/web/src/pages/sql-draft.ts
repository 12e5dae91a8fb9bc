// Where the editor's text comes from, and where it is kept: a draft while it is written, and the URL and the history once it has run.

import { useEffect, useMemo, useRef, useState } from 'react'
import { useSession } from '../api/client'
import { withoutSecrets } from '../api/sql-names'
import { draftOf, historyOf, keepDraft, remember } from '../lib/history'
import { address, setParams, useParam } from '../lib/router'

/** A longer query stays out of the URL, which proxies limit. */
const maxLinked = 2000

/**
 * useDraft takes the query that is being edited, if any, and the origin of the text as in Draft. A link comes before a draft, and that
 * before the initial text. The caller must start anew for another user, query or topic.
 */
export function useDraft(query: string, origin: string, initial: string) {
  const { user } = useSession()
  const linked = useParam('q')
  const draft = useMemo(() => {
    const found = draftOf(user, query)
    return found?.origin === origin || (!query && !origin) ? found?.sql : undefined
  }, [user, query, origin])
  const [typed, setTyped] = useState(linked || undefined)
  const text = typed ?? draft ?? initial
  const ownsDraft = useRef(false)
  /** The text that the URL may get. */
  const linkable = useRef<string>(undefined)

  async function keep(sql: string) {
    const displaced = !ownsDraft.current && draftOf(user, query)?.sql
    ownsDraft.current = true
    const isKnown = displaced === text || historyOf(user).some((entry) => entry.sql === displaced)
    if (displaced && !isKnown) remember(user, displaced)
    keepDraft(user, { query, origin, sql: await withoutSecrets(sql) })
  }

  function set(sql: string) {
    setTyped(sql)
    if (sql === text) return
    linkable.current = undefined
    if (linked) setParams({ q: '' }) // a reload would bring it back
    void keep(query && sql === origin ? '' : sql)
  }

  /** link puts a text into the URL, or takes it out if it has a secret. */
  async function link(sql: string) {
    linkable.current = sql
    const q = sql.length <= maxLinked && (await withoutSecrets(sql)) === sql ? sql : ''
    const { path, search } = address.get()
    if (linkable.current === sql && path === '/sql' && q !== (search.get('q') ?? '')) setParams({ q })
  }

  // A link fills the editor, but runs nothing.
  useEffect(() => {
    if (!linked) return
    setTyped(linked)
    void withoutSecrets(linked).then((safe) => {
      if (safe === linked) return
      void link(linked)
      void keep(linked)
    })
  }, [linked])

  /** ran takes the part of the text that has run. */
  async function ran(part: string) {
    setTyped(text)
    void link(text)
    remember(user, await withoutSecrets(part.trim()))
  }
  return { text, set, ran, forget: () => void keep('') }
}
