import { Play, Square } from 'lucide-react'
import { useEffect, useRef, useState } from 'react'
import { detailsOf, useLive, useSession } from '../api/client'
import type { Config } from '../api/connect'
import { useRun } from '../api/sql'
import type { QueryTable } from '../api/types'
import { modifier } from '../lib/keys'
import { path, setParams, useParam } from '../lib/router'
import { Head } from '../parts/page'
import { Empty, ErrorNote } from '../parts/state'
import { Columns } from './sql-columns'
import { SqlEditor } from './sql-editor'
import { Proposal } from './sql-proposal'
import { Result, Status } from './sql-result'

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

function Workbench() {
  const topic = useParam('topic')
  const table = useLive<QueryTable>(topic !== '' && path`/v1/topics/${topic}/columns`, { every: false })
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
  const area = useRef<HTMLTextAreaElement>(null)
  const shown = useRun()
  const download = useRun()
  const active = download.run?.running ? download : shown

  // This changes nothing: a statement about a continuous query comes back as a proposal.
  function submit() {
    if (!text.trim()) return
    setTyped(text)
    setParams({ q: text.length <= maxLinked ? text : '' })
    download.clear()
    void shown.start({ sql: text })
  }

  function insert(name: string) {
    const editor = area.current!
    editor.setRangeText(name, editor.selectionStart, editor.selectionEnd, 'end')
    editor.focus()
    setTyped(editor.value)
  }

  const isCurrent = shown.run?.query.sql === text
  const mistake = isCurrent ? detailsOf(shown.run?.error).span : undefined
  return (
    <>
      <Head
        title="SQL"
        text={edited ? `You are editing the query ${edited}. Run previews the change.` : introduction}
      />
      <ErrorNote error={stored.error} />
      <div className="workbench">
        <div>
          <SqlEditor ref={area} value={text} set={setTyped} mistake={mistake} submit={submit} />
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
        <Columns topic={topic} table={table} insert={insert} />
      </div>
      {shown.run && (
        <Result key={shown.run.started} run={shown.run} download={download}>
          {isCurrent && shown.run.proposal && (
            <Proposal sql={text} proposal={shown.run.proposal} edited={edited} cancel={active.cancel} />
          )}
        </Result>
      )}
    </>
  )
}
