// The steps of a continuous query, with their rows and their state.

import type { QueryStep, Status } from '../api/connect'
import * as f from '../lib/format'
import { Section } from '../parts/page'
import { type Column, Table } from '../parts/table'

/** stepsOf adds up the steps of all tasks. */
function stepsOf(status: Status) {
  const sums = new Map<string, QueryStep>()
  for (const step of status.tasks.flatMap((t) => t.query?.steps ?? [])) {
    const sum = sums.get(step.step)
    sums.set(step.step, {
      ...step,
      state_bytes: step.state_bytes + (sum?.state_bytes ?? 0),
      rows: step.rows && { in: step.rows.in + (sum?.rows?.in ?? 0), out: step.rows.out + (sum?.rows?.out ?? 0) },
    })
  }
  return [...sums.values()]
}

const columns: Column<QueryStep>[] = [
  { title: 'Step', className: 'name', cell: (s) => f.visible(s.step) },
  { title: 'Rows in', className: 'num', cell: (s) => s.rows && f.count(s.rows.in) },
  { title: 'Rows out', className: 'num', cell: (s) => s.rows && f.count(s.rows.out) },
  { title: 'State', className: 'num', cell: (s) => !s.stateless && f.bytes(s.state_bytes) },
]

export function Steps({ status }: { status: Status }) {
  const steps = stepsOf(status)
  if (steps.length === 0) return null
  const internal = f.sum(status.tasks, (t) => t.query?.internal_bytes ?? 0)
  return (
    <Section title="Steps">
      <Table label="Steps" rows={steps} id={(s) => s.step} columns={columns} />
      {steps.some((s) => !s.stateless) && (
        <p className="muted wrap">Written to internal topics: {f.bytes(internal)}.</p>
      )}
    </Section>
  )
}
