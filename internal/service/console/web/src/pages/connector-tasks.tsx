// The tasks of a connector or a query, and what they warn of.

import { type Status, tasksOf } from '../api/connect'
import * as f from '../lib/format'
import { Section } from '../parts/page'
import { Table } from '../parts/table'

/** TaskProblems shows what is wrong with tasks that keep running. Each message has its remedies. */
export function TaskProblems({ status: { tasks } }: { status: Status }) {
  const critical = new Set(tasks.flatMap((t) => t.critical ?? []))
  const outages = tasks.flatMap((t) => (t.outage ? `Task ${t.id} makes no progress: ${t.outage}` : []))
  const all = new Set([...critical, ...outages, ...tasks.flatMap((t) => t.warnings ?? [])])
  if (all.size === 0) return null
  return (
    <Section title="Problems">
      <div className="notes">
        {[...all].map((text) => (
          <div className="note" key={text}>
            {critical.has(text) ? (
              <span className="state bad" role="img" aria-label="critical" />
            ) : (
              <span className="state warn" role="img" aria-label="warning" />
            )}
            <div className="wrap">{text}</div>
          </div>
        ))}
      </div>
    </Section>
  )
}

export function Warnings({ status: { warnings } }: { status: Status }) {
  if (!warnings) return null
  return (
    <Section title="Settings without effect">
      <div className="notes">
        {warnings.map((w) => (
          <div className="note" key={w.option}>
            <span className={`state ${w.refused ? 'warn' : 'off'}`} role="img" aria-label="warning" />
            <div className="wrap">{w.message}</div>
          </div>
        ))}
      </div>
    </Section>
  )
}

export function Tasks({ status }: { status: Status }) {
  const tones: Record<string, string> = { RUNNING: '', FAILED: 'bad' }
  return (
    <Section title="Tasks">
      {status.tasks.length === 0 ? (
        <p className="faint">No task is running.</p>
      ) : (
        <Table
          label="Tasks"
          rows={tasksOf(status)}
          id={(t) => t.id!}
          columns={[
            { title: 'Task', className: 'strong', cell: (t) => t.id },
            {
              title: 'State',
              cell: (t) => (
                <span className={`state ${tones[t.state] ?? 'off'}`}>{f.capital(t.state.toLowerCase())}</span>
              ),
            },
            { title: 'Runs on', className: 'muted num', cell: (t) => t.worker_id },
          ]}
        />
      )}
    </Section>
  )
}
