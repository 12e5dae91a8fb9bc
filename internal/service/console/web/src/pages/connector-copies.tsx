// Whether the copies of a database source's tables are right: its repairs, its warnings, and the last verifications.

import { send, useChange, useLive, useSession } from '../api/client'
import type { Config, Copy, Mismatch, Status, Verification } from '../api/connect'
import * as f from '../lib/format'
import { path, useParam } from '../lib/router'
import { Command } from '../parts/command'
import { closeDialog, Dialog, openDialog } from '../parts/dialog'
import { Section } from '../parts/page'
import { ErrorNote, type Tone } from '../parts/state'
import { RowButton, Table } from '../parts/table'

export function Repairs({ status: { repairs } }: { status: Status }) {
  if (!repairs) return null
  return (
    <Section title="Repairs">
      <Table
        label="Repairs"
        className="inset"
        rows={repairs}
        id={(r) => r.table}
        columns={[
          { title: 'Table', className: 'strong', cell: (r) => r.table },
          { title: 'Cause', className: 'wrap', cell: (r) => f.sentence(r.reason) },
        ]}
      />
    </Section>
  )
}

/** remedyOf returns what to do about a mismatch: a sentence, and the arguments of "gregor connector" commands. */
function remedyOf(name: string, m: Mismatch): [string, (string | undefined)[][]] {
  const restart = [['restart', name]]
  const repairs = (m.sinks ?? [undefined]).map((sink) => ['verify', name, m.table, '--repair', sink && '--sink', sink])
  if (m.unverifiable)
    return ['To copy it again, stop the connector, delete the topic, reset the offsets, and resume it.', []]
  if (m.gone) return ['', []]
  if (m.obstacle) return ['Keep the topic, and remove that cause.', restart]
  if (m.skipped) return ['Let the connector delete the rows that are gone.', [['set', name, 'skipped.operations=']]]
  if (!m.rebuild) return ['', repairs]
  return ['First stop its sinks, delete its topic, drop their tables, and resume them.', m.failure ? restart : repairs]
}

export function Mismatches({ status: { name, mismatches } }: { status: Status }) {
  if (!mismatches) return null
  return (
    <Section title="Copies that may be wrong">
      <div className="notes">
        {mismatches.map((m) => (
          <div className="note" key={m.table}>
            <span className="state warn" role="img" aria-label="warning" />
            <div className="stack wrap" style={{ gap: 8, minWidth: 0 }}>
              <div>
                <b>{m.table}</b>: {m.reason}. {m.failure && `The connector has not repaired the topic: ${m.failure}. `}
                {remedyOf(name, m)[0]}
              </div>
              {remedyOf(name, m)[1].map((words) => (
                <Command key={words.join(' ')} text={f.shell('gregor', 'connector', ...words)} />
              ))}
              <span className="muted">If the table is gone, has no primary key, or need not be equal:</span>
              <Command text={f.shell('gregor', 'connector', 'verify', name, m.table, '--dismiss')} />
            </div>
          </div>
        ))}
      </div>
    </Section>
  )
}

/** Result is a row of the table: one copy, or a verification that has no result. */
interface Result {
  id: string
  of: Verification
  copy?: Copy
}

const unequal = (c: Copy) => c.missing + c.extra + c.different + c.undecided

function verdictOf({ of, copy }: Result): [string, Tone] {
  if (!copy) return of.state === 'waiting' ? ['Waiting or running', 'off'] : ['Not checked', 'warn']
  if (unequal(copy) > copy.undecided) return ['Differs', 'bad']
  if (copy.undecided > 0) return ['Undecided', 'warn']
  const found = of.found?.find((c) => c.kind === copy.kind)
  return [found && unequal(found) > 0 ? 'Repaired' : 'Equal', '']
}

const followsLog = (config?: Config) =>
  /(Postgres|MySql|MariaDb)(Connector)?$/.test(config?.['connector.class'] ?? '') &&
  config?.['snapshot.mode'] !== 'initial_only'

export function Verifications({ status: { name }, config }: { status: Status; config?: Config }) {
  const to = path`/connect/connectors/${name}/verifications`
  const session = useSession()
  const dialog = useParam('do')
  const last = useLive<Verification[]>(followsLog(config) && `${to}?latest=true`, { every: 3000 })
  const start = useChange(() => send('POST', to, {}))
  if (!followsLog(config)) return null
  const results = (last.data ?? []).flatMap((of): Result[] =>
    of.copies ? of.copies.map((copy) => ({ id: `${of.id}-${copy.kind}`, of, copy })) : [{ id: of.id, of }],
  )
  const shown = results.find((r) => dialog === `result-${r.id}`)
  const unchecked = [...new Set(last.data?.flatMap((v) => v.unchecked_sinks ?? []))]
  const count = (title: string, of: (c: Copy) => number) => ({
    title,
    className: 'num',
    cell: (r: Result) => r.copy && f.exact(of(r.copy)),
  })
  const button = session.can('alter') && (
    <button
      type="button"
      className="button small"
      disabled={start.isPending || results.some((r) => r.of.state === 'waiting')}
      onClick={() => start.mutate()}
    >
      Compare with the topics
    </button>
  )
  return (
    <Section title="Last verification" more={button}>
      <ErrorNote error={last.error ?? start.error} />
      {last.data?.length === 0 && <p className="faint">No table has been compared with its copies.</p>}
      {results.length > 0 && (
        <Table
          label="Last verification"
          className="inset"
          first={24}
          rows={results}
          id={(r) => r.id}
          columns={[
            { title: 'Table', className: 'strong', cell: (r) => r.of.table || 'all' },
            { title: 'Copy', className: 'muted', cell: (r) => r.copy && `${r.copy.kind} ${r.copy.name}` },
            { title: 'Result', cell: (r) => <span className={`state ${verdictOf(r)[1]}`}>{verdictOf(r)[0]}</span> },
            count('Missing', (c) => c.missing),
            count('Extra', (c) => c.extra),
            count('Different', (c) => c.different),
            count('Undecided', (c) => c.undecided),
            { title: 'Checked', className: 'muted num', cell: (r) => r.of.ended && f.when(r.of.ended) },
            {
              title: 'Actions',
              untitled: true,
              className: 'num',
              cell: (r) =>
                (r.of.error || r.of.saved_to || (r.copy && unequal(r.copy) > 0)) && (
                  <RowButton label="Details…" name={r.copy?.name ?? r.of.table} run={openDialog(`result-${r.id}`)} />
                ),
            },
          ]}
        />
      )}
      {unchecked.length > 0 && <p className="faint">Not checked: the Iceberg tables of {f.some(unchecked)}.</p>}
      {shown && <Details connector={name} result={shown} />}
    </Section>
  )
}

function Details({ connector, result: { of, copy } }: { connector: string; result: Result }) {
  const words = [of.table || undefined, of.sink && '--sink', of.sink, copy && '--repair']
  return (
    <Dialog
      title={copy ? `${of.table} and the ${copy.kind} ${copy.name}` : 'The verification has failed'}
      close={closeDialog}
      command={f.shell('gregor', 'connector', 'verify', connector, ...words)}
    >
      {[of.error, ...(copy?.notes ?? [])].map(
        (text) =>
          text && (
            <p className="wrap" key={text}>
              {f.sentence(text)}
            </p>
          ),
      )}
      {of.saved_to && (
        <>
          <p className="wrap">The repair has first saved {f.plural(of.saved ?? 0, 'old row')} that it could replace.</p>
          <Command text={f.shell('gregor', 'consume', of.saved_to, '-e', '-o', 'json')} />
        </>
      )}
      {copy?.keys && (
        <>
          <p className="muted">
            {copy.keys.length} of {f.plural(unequal(copy), 'unequal key')}
          </p>
          <Table
            label="Unequal keys"
            rows={copy.keys}
            id={(k) => `${k.kind} ${k.key}`}
            columns={[
              { title: 'Key', className: 'mono', cell: (k) => k.key },
              { title: 'Is', cell: (k) => k.kind },
              { title: 'Columns', className: 'muted', cell: (k) => k.columns?.join(', ') },
            ]}
          />
        </>
      )}
    </Dialog>
  )
}
