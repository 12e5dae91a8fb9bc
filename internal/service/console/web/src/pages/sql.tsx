import { useQuery } from '@tanstack/react-query'
import { Cable, History, Layers, type LucideIcon, Play, Square } from 'lucide-react'
import { useRef, useState } from 'react'
import { detailsOf, useLive, useSession } from '../api/client'
import type { Config } from '../api/connect'
import { useRun } from '../api/sql'
import { columnsOf } from '../api/sql-names'
import type { QueryTable, TableName } from '../api/types'
import { modifier } from '../lib/keys'
import { path, useParam } from '../lib/router'
import { Head } from '../parts/page'
import { Empty, ErrorNote } from '../parts/state'
import { Connect } from './sql-connect'
import { useDraft } from './sql-draft'
import { replace, SqlEditor, useInsertion } from './sql-editor'
import { HistoryList } from './sql-history'
import { Proposal } from './sql-proposal'
import { Result, Status } from './sql-result'
import { useSources } from './sql-suggestions'
import { Tree } from './sql-tree'

export { QueriesPage } from './queries'
export { QueryPage } from './query'

const introduction =
  'Each topic is a table. SELECT reads the committed messages; CREATE TABLE … AS SELECT keeps running.'

const firstQuery = (table?: QueryTable) => (table ? `SELECT *\nFROM ${table.name}\nLIMIT 100` : '')

export function SqlPage() {
  const session = useSession()
  const [topic, edited] = [useParam('topic'), useParam('edit')]
  const key = JSON.stringify([session.user, topic, edited])
  if (session.has('sql')) return <Workbench key={key} topic={topic} edited={edited} />
  return <Empty page title="SQL is turned off" text="This console does not show the contents of messages." />
}

type Panel = 'Topics' | 'History' | 'Connect'

/** useUsed returns the topics of the statement. Without any, it returns the one that the page was opened for. */
function useUsed(text: string, opened?: TableName) {
  const named = new Map(useSources(text).tables.flatMap((t) => (t ? [[t.name, t] as const] : [])))
  return named.size === 0 && opened ? [opened] : [...named.values()]
}

/** selectionOf returns nothing if the user has selected no part of the text, or all of it. */
function selectionOf({ value, selectionStart, selectionEnd }: HTMLTextAreaElement) {
  const part = value.slice(selectionStart, selectionEnd)
  if (!part.trim() || part.trim() === value.trim()) return undefined
  // With spaces in place of what precedes it, a mistake has the same position as in the editor.
  return value.slice(0, selectionStart).replace(/[^\n]/g, ' ') + part
}

function Workbench({ topic, edited }: { topic: string; edited: string }) {
  const { postgres } = useSession()
  const [panel, setPanel] = useState<Panel | undefined>('Topics')
  const table = useQuery({ ...columnsOf(topic), enabled: topic !== '' })
  const stored = useLive<Config>(edited !== '' && path`/connect/connectors/${edited}/config`, { every: false })
  const original = stored.data?.sql
  const draft = useDraft(edited, original ?? topic, original ?? firstQuery(table.data))
  const { text } = draft
  const used = useUsed(text, table.data && { name: topic, quoted: table.data.name, readable: true })
  const area = useRef<HTMLTextAreaElement>(null)
  const [hasSelection, setHasSelection] = useState(false)
  const [ranIn, setRanIn] = useState<string>() // the whole text at the last run
  const insert = useInsertion(area)
  const shown = useRun()
  const download = useRun()
  const active = download.run?.running ? download : shown

  // This changes nothing: a statement about a continuous query comes back as a proposal.
  function submit() {
    const sql = selectionOf(area.current!) ?? text
    if (!sql.trim()) return
    setRanIn(text)
    void draft.ran(sql)
    download.clear()
    void shown.start({ sql, name: edited })
  }

  const { run } = shown
  const isCurrent = ranIn === text
  const mistake = isCurrent ? detailsOf(run?.error).span : undefined
  const hasAllProposals = run && run.proposals.length > 0 && (!run.running || run.columns)
  const toggle = (name: Panel, Icon: LucideIcon) => (
    <button
      type="button"
      className="button"
      aria-pressed={panel === name}
      onClick={() => setPanel(panel === name ? undefined : name)}
    >
      <Icon />
      {name}
    </button>
  )
  return (
    <>
      <Head title="SQL" text={edited ? `You are editing the query ${edited}. Run previews the change.` : introduction}>
        {toggle('Topics', Layers)}
        {toggle('History', History)}
        {postgres && toggle('Connect', Cable)}
      </Head>
      <ErrorNote error={stored.error ?? table.error} />
      <div className="workbench">
        <div className="writing">
          <SqlEditor
            area={area}
            value={text}
            set={draft.set}
            mistake={mistake}
            submit={submit}
            onSelect={() => setHasSelection(!!selectionOf(area.current!))}
          />
          <div className="bar">
            <button type="button" className="button primary" disabled={!text.trim()} onClick={submit}>
              <Play />
              {hasSelection ? 'Run the selection' : 'Run'} <kbd aria-hidden>{modifier}↵</kbd>
            </button>
            {active.run?.running && (
              <button type="button" className="button" onClick={active.cancel}>
                <Square />
                Cancel
              </button>
            )}
            {original !== undefined && text !== original && (
              <button type="button" className="button" onClick={() => replace(area.current!, original, 0, text.length)}>
                Discard the changes
              </button>
            )}
            <Status run={active.run} />
          </div>
        </div>
        {panel === 'Topics' && <Tree used={used} insert={insert} />}
        {panel === 'History' && <HistoryList recall={(sql) => replace(area.current!, sql, 0, text.length)} />}
        {panel === 'Connect' && <Connect url={postgres} />}
        <div className="stack outcome">
          {run && (
            <Result key={run.started} run={run} download={download}>
              {isCurrent && hasAllProposals && (
                <Proposal
                  query={run.query}
                  proposals={run.proposals}
                  cancel={active.cancel}
                  done={() => run.query.sql === text && draft.forget()}
                />
              )}
            </Result>
          )}
        </div>
      </div>
    </>
  )
}
