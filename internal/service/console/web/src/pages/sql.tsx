import { useQuery } from '@tanstack/react-query'
import { Cable, History, Layers, type LucideIcon, Play, Square } from 'lucide-react'
import { useEffect, useRef, useState } from 'react'
import { detailsOf, useLive, useSession } from '../api/client'
import type { Config } from '../api/connect'
import { useRun } from '../api/sql'
import { columnsOf } from '../api/sql-names'
import type { QueryTable, TableName } from '../api/types'
import { remember } from '../lib/history'
import { modifier } from '../lib/keys'
import { path, setParams, useParam } from '../lib/router'
import { Head } from '../parts/page'
import { Empty, ErrorNote } from '../parts/state'
import { Connect } from './sql-connect'
import { replace, SqlEditor } from './sql-editor'
import { HistoryList } from './sql-history'
import { Proposal } from './sql-proposal'
import { Result, Status } from './sql-result'
import { useSources } from './sql-suggestions'
import { Tree } from './sql-tree'

export { QueriesPage } from './queries'
export { QueryPage } from './query'

/** A longer query stays out of the URL, which proxies limit. */
const maxLinked = 2000

const introduction =
  'Each topic is a table. SELECT reads the committed messages; CREATE TABLE … AS SELECT keeps running.'

const firstQuery = (table?: QueryTable) => (table ? `SELECT *\nFROM ${table.name}\nLIMIT 100` : '')

export function SqlPage() {
  if (useSession().has('sql')) return <Workbench />
  return <Empty page title="SQL is turned off" text="This console does not show the contents of messages." />
}

type Panel = 'Topics' | 'History' | 'Connect'

/** useUsed returns the topics of the statement. Without any, it returns the one that the page was opened for. */
function useUsed(text: string, opened?: TableName) {
  const named = new Map(useSources(text).tables.flatMap((t) => (t ? [[t.name, t] as const] : [])))
  return named.size === 0 && opened ? [opened] : [...named.values()]
}

function Workbench() {
  const { user, postgres } = useSession()
  const [panel, setPanel] = useState<Panel | undefined>('Topics')
  const topic = useParam('topic')
  const table = useQuery({ ...columnsOf(topic), enabled: topic !== '' })
  // A link fills the editor, but runs nothing.
  const linked = useParam('q')
  const [typed, setTyped] = useState(linked || undefined)
  useEffect(() => {
    if (linked) setTyped(linked)
  }, [linked])
  useEffect(() => setTyped((text) => text || undefined), [topic])
  const edited = useParam('edit')
  const stored = useLive<Config>(edited !== '' && path`/connect/connectors/${edited}/config`, { every: false })
  const text = typed ?? stored.data?.sql ?? firstQuery(table.data)
  const used = useUsed(text, table.data && { name: topic, quoted: table.data.name, readable: true })
  const area = useRef<HTMLTextAreaElement>(null)
  const shown = useRun()
  const download = useRun()
  const active = download.run?.running ? download : shown

  // This changes nothing: a statement about a continuous query comes back as a proposal.
  function submit() {
    if (!text.trim()) return
    setTyped(text)
    remember(user, text.trim())
    setParams({ q: text.length <= maxLinked ? text : '' })
    download.clear()
    void shown.start({ sql: text })
  }

  function insert(name: string) {
    const editor = area.current!
    const touchesWord = /[\w"`*]$/.test(editor.value.slice(0, editor.selectionStart))
    replace(editor, touchesWord ? ` ${name}` : name, editor.selectionStart, editor.selectionEnd)
  }

  const isCurrent = shown.run?.query.sql === text
  const mistake = isCurrent ? detailsOf(shown.run?.error).span : undefined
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
          <SqlEditor area={area} value={text} set={setTyped} mistake={mistake} submit={submit} />
          <div className="bar">
            <button type="button" className="button primary" disabled={!text.trim()} onClick={submit}>
              <Play />
              Run <kbd aria-hidden>{modifier}↵</kbd>
            </button>
            {active.run?.running && (
              <button type="button" className="button" onClick={active.cancel}>
                <Square />
                Cancel
              </button>
            )}
            <Status run={active.run} />
          </div>
        </div>
        {panel === 'Topics' && <Tree used={used} insert={insert} />}
        {panel === 'History' && <HistoryList recall={(sql) => replace(area.current!, sql, 0, text.length)} />}
        {panel === 'Connect' && <Connect url={postgres} />}
        <div className="stack outcome">
          {shown.run && (
            <Result key={shown.run.started} run={shown.run} download={download}>
              {isCurrent && shown.run.proposal && (
                <Proposal sql={text} proposal={shown.run.proposal} edited={edited} cancel={active.cancel} />
              )}
            </Result>
          )}
        </div>
      </div>
    </>
  )
}
