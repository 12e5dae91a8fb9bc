// The problems that the server diagnoses, and their remedies.

import { RotateCw } from 'lucide-react'
import { send, useChange } from '../api/client'
import type { ClusterEvent, Problem, Remedy } from '../api/types'
import { clockSeconds, when } from '../lib/format'
import { Link } from '../lib/router'
import { pageOf } from '../sections'
import { Command } from './command'
import { toast, toastError } from './toast'

export const problemsPath = '/v1/problems?limit=100'

export const toneOf = (p: Problem) => (p.severity === 'critical' ? 'bad' : p.severity === 'warning' ? 'warn' : 'off')

/** Sentence shows a text, with the name of its subject as a link and the `highlight` phrase emphasized. */
export function Sentence(p: { text: string; subject: Problem['subject']; highlight?: string; tone?: string }) {
  const name = p.subject.kind === 'node' ? `node ${p.subject.name}` : p.subject.name
  const marks = [p.highlight, name].filter(Boolean).map((m) => m!.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&'))
  if (marks.length === 0) return p.text
  return p.text.split(new RegExp(`(?<![\\w-])(${marks.join('|')})(?![\\w-])`, 'i')).map((part, i) => {
    if (i % 2 === 0) return part
    if (part === p.highlight)
      return (
        <span key={i} className={`strong ${p.tone}`}>
          {part}
        </span>
      )
    return (
      <Link key={i} className="strong" to={pageOf(p.subject)} data-row={p.tone}>
        {part}
      </Link>
    )
  })
}

export function RemedyButton({ remedy, className = 'button' }: { remedy: Remedy; className?: string }) {
  const { request, link, label } = remedy
  const apply = useChange(
    () => send(request!.method, request!.path),
    () => toast(`Done: ${label}.`),
  )
  if (!request)
    return (
      link && (
        <Link className={className} to={link} title={remedy.text}>
          {label}
        </Link>
      )
    )
  return (
    <button
      type="button"
      className={className}
      title={remedy.text}
      disabled={apply.isPending}
      onClick={() => apply.mutate(undefined, { onError: toastError })}
    >
      {request.path.includes('/restart') && <RotateCw />}
      {label}
    </button>
  )
}

/** Why explains a problem in full: its cause, the evidence, and the remedies. */
export function Why({ problem, here }: { problem: Problem; here: string }) {
  const [best] = problem.remedies
  const button = problem.remedies.find((r) => r.label && (r.request || r.link !== here))
  const ground = { critical: 'failed', warning: '' }[problem.severity as string] ?? 'calm'
  return (
    <section className={`why ${ground}`} aria-label="Diagnosis">
      <div>
        <span className="strong">{problem.cause}</span>
        <ul>
          {problem.evidence.map(({ time, text }, i) => (
            <li key={i}>
              {time && <time>{clockSeconds(time)}</time>}
              {text}
            </li>
          ))}
          {best && (
            <li className="ink">
              {problem.remedies
                .filter((r) => r === best || r !== button)
                .map((r) => r.text)
                .join(' ')}
            </li>
          )}
        </ul>
        {best?.command && <Command text={best.command} />}
      </div>
      {button && <RemedyButton remedy={button} />}
    </section>
  )
}

/** FoldedProblem takes one line until it is opened, for a page that needs its room. */
export function FoldedProblem({ problem, here }: { problem: Problem; here: string }) {
  return (
    <details className={problem.severity === 'critical' ? 'folded-problem failed' : 'folded-problem'}>
      <summary>{problem.sentence}</summary>
      <Why problem={problem} here={here} />
    </details>
  )
}

export function Events({ events, label }: { events: ClusterEvent[]; label: string }) {
  return (
    <table className="table" aria-label={label}>
      <tbody>
        {events.map((e, i) => (
          <tr key={i}>
            <td className="faint" style={{ width: 84 }}>
              {when(e.time, clockSeconds)}
            </td>
            <td className="prose">
              <Sentence text={e.text} subject={e.subject} />
            </td>
            <td className="num faint">{e.subject.kind}</td>
          </tr>
        ))}
      </tbody>
    </table>
  )
}
