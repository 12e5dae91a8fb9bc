import { useEffect, useRef, useState } from 'react'
import { detailsOf, send, useChange } from '../api/client'
import { useTime } from '../api/range'
import type { GroupDetail, MovedOffsets, OffsetMove } from '../api/types'
import * as f from '../lib/format'
import { path } from '../lib/router'
import { closeDialog, Dialog, useDryRun } from '../parts/dialog'
import { Choice, Input, Labelled, Select } from '../parts/form'
import { Note } from '../parts/state'
import { toastChange } from '../parts/toast'

const kinds = [
  ['beginning', 'Beginning'],
  ['end', 'End'],
  ['time', 'Time'],
  ['offset', 'Offset'],
  ['back', 'Back by'],
] as const
type Kind = (typeof kinds)[number][0]

/** target returns the position to move the offsets to, or undefined if the text is not valid. */
function target(kind: Kind, text: string, time?: string): Pick<OffsetMove, 'to' | 'by'> | undefined {
  if (kind === 'beginning' || kind === 'end') return { to: kind }
  if (kind === 'time') return time ? { to: time } : undefined
  const digits = text.replaceAll(',', '').trim()
  if (!/^\d+$/.test(digits)) return undefined
  if (kind === 'offset') return { to: digits }
  return Number(digits) > 0 ? { by: -Number(digits) } : undefined
}

/** useMove moves the offsets. While the group has members, it keeps retrying until the dialog is closed. */
function useMove(to: string, body: OffsetMove) {
  const waiting = useRef<AbortController>(null)
  useEffect(() => () => waiting.current?.abort(), [])
  const move = async () => {
    waiting.current = new AbortController()
    for (;;) {
      try {
        return await send<MovedOffsets>('POST', to, { ...body, when_empty: true }, waiting.current.signal)
      } catch (error) {
        if (detailsOf(error).code !== 'group_in_use') throw error
        await new Promise((done) => setTimeout(done, 500))
      }
    }
  }
  return useChange(move, (moved) => {
    toastChange('The offsets have moved.', moved.undo)
    closeDialog()
  })
}

export function MoveOffsets({ group }: { group: GroupDetail }) {
  const [now] = useState(() => Math.floor(Date.now() / 1000) * 1000)
  const [topic, setTopic] = useState(group.topics[0])
  const [partition, setPartition] = useState('')
  const [kind, setKind] = useState<Kind>('time')
  const [texts, setTexts] = useState<Partial<Record<Kind, string>>>({ time: f.editableTime(now - f.hour) })
  const text = texts[kind] ?? ''
  const time = useTime(texts.time ?? '')
  const where = target(kind, text, time.position)
  const to = path`/v1/groups/${group.name}/offsets`
  const body = { topic, partitions: partition ? [Number(partition)] : undefined, ...where }
  const preview = useDryRun<MovedOffsets>('POST', to, body, where !== undefined)
  const move = useMove(to, body)
  // The first warning about a group with members says so. The dialog has its own note for that, which stays current.
  const warnings = preview.data?.warnings.slice(preview.data.members > 0 ? 1 : 0)

  const label = { time: `Time, ${f.zone()}`, offset: 'Offset', back: 'Records in each partition' }[kind as string]
  const wrongNumber = text && !where && (kind === 'back' ? 'Use a whole number above 0.' : 'Use a whole number.')
  const invalid = kind === 'time' ? !!time.error && f.sentence(time.error.message) : wrongNumber
  const verb =
    move.isPending && group.members
      ? 'Waiting for the members…'
      : group.members
        ? 'Reset once the group is empty'
        : 'Reset offsets'
  return (
    <Dialog
      title={`Reset offsets of ${group.name}`}
      className="large"
      command={preview.data?.command}
      error={preview.error ?? move.error}
      summary={preview.data && summary(preview.data)}
      action={{ label: verb, run: move.mutate, disabled: !preview.fresh || !preview.data || move.isPending }}
    >
      <fieldset className="form" disabled={move.isPending}>
        <Scope group={group} topic={topic} setTopic={setTopic} partition={partition} setPartition={setPartition} />
        <div className="pair lead">
          <Choice label="Read from" value={kind} set={setKind} options={kinds} />
          {label && (
            <Labelled label={label} error={invalid}>
              <Input
                first
                value={text}
                set={(t) => setTexts({ ...texts, [kind]: t })}
                onFocus={(e) => e.target.select()}
              />
            </Labelled>
          )}
        </div>
      </fieldset>
      {preview.data && <Moves moved={preview.data} />}
      {warnings?.map((warning) => (
        <Note key={warning}>{warning}</Note>
      ))}
      {group.members > 0 && (
        <Note>
          <b>{f.plural(group.members, 'member is', 'members are')} connected.</b> The offsets can move only once the
          group is empty.
        </Note>
      )}
    </Dialog>
  )
}

interface ScopeProps {
  group: GroupDetail
  topic: string
  setTopic: (topic: string) => void
  partition: string
  setPartition: (partition: string) => void
}

function Scope({ group, topic, setTopic, partition, setPartition }: ScopeProps) {
  const numbers = group.offsets
    .filter((o) => o.topic === topic)
    .map((o) => o.partition)
    .sort((a, b) => a - b)
  return (
    <div className="pair">
      <Labelled label="Topic">
        <Select value={topic} set={(t) => [setTopic(t), setPartition('')]} options={group.topics.map((t) => [t, t])} />
      </Labelled>
      <Labelled label="Partitions">
        <Select
          value={partition}
          set={setPartition}
          options={[['', 'All partitions'], ...numbers.map((n) => [`${n}`, `Partition ${n}`] as const)]}
        />
      </Labelled>
    </div>
  )
}

function summary({ read_again, skipped }: MovedOffsets) {
  const parts = [
    read_again && `${f.plural(read_again, 'record is', 'records are')} read again`,
    skipped && `${f.plural(skipped, 'record is', 'records are')} skipped`,
  ]
  return parts.filter(Boolean).join(', ') || 'Nothing changes'
}

function effect(moved: { change: number; records: number }[]) {
  const changes = moved.map((p) => Math.sign(p.change) * p.records)
  const [again, skipped] = [f.sum(changes, (c) => Math.max(0, -c)), f.sum(changes, (c) => Math.max(0, c))]
  return (
    [again && `reads ${f.plural(again, 'record')} again`, skipped && `skips ${f.plural(skipped, 'record')}`]
      .filter(Boolean)
      .join(', ') || 'none'
  )
}

function Moves({ moved }: { moved: MovedOffsets }) {
  const count = moved.partitions.length > 4 ? 3 : 4
  const rest = moved.partitions.slice(count)
  return (
    <table className="table" aria-label="Effect on each partition">
      <thead>
        <tr>
          <th className="num" style={{ width: 66 }}>
            Partition
          </th>
          <th className="num">From</th>
          <th className="num">To</th>
          <th className="num">Change</th>
          <th className="after">Effect</th>
        </tr>
      </thead>
      <tbody>
        {moved.partitions.slice(0, count).map((p) => (
          <tr key={p.partition}>
            <td className="num">{p.partition}</td>
            <td className="num">{f.known(p.from, f.exact)}</td>
            <td className="num">{f.exact(p.to)}</td>
            <td className="num strong">
              {p.change > 0 && '+'}
              {f.exact(p.change)}
            </td>
            <td className="after prose">{effect([p])}</td>
          </tr>
        ))}
        {rest.length > 0 && (
          <tr>
            <td className="faint" colSpan={4}>
              and {f.exact(rest.length)} more
            </td>
            <td className="after muted prose">{effect(rest)}</td>
          </tr>
        )}
      </tbody>
    </table>
  )
}
