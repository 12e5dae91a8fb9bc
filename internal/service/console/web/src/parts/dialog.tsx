import { X } from 'lucide-react'
import { type ReactNode, type SyntheticEvent, useEffect, useLayoutEffect, useRef, useState } from 'react'
import { createPortal } from 'react-dom'
import { send, useChange, usePreview } from '../api/client'
import type { Change } from '../api/types'
import { useSettled } from '../lib/hooks'
import { modifier } from '../lib/keys'
import { setParams } from '../lib/router'
import { Command } from './command'
import { Input, Labelled } from './form'
import { Effect, ErrorNote } from './state'
import { toastChange } from './toast'

/** A page shows the dialog that the URL parameter "do" names, so that links and the command menu can open it. */
export const openDialog = (name: string) => () => setParams({ do: name })
export const closeDialog = () => setParams({ do: '' })

/** Modal is the browser's own dialog, which traps the focus while it is open and restores it afterwards. */
export function Modal(p: { label: string; className?: string; close: () => void; children: ReactNode }) {
  const ref = useRef<HTMLDialogElement>(null)
  useLayoutEffect(() => {
    const dialog = ref.current!
    dialog.showModal()
    const first = dialog.querySelector<HTMLElement>('[data-first]') ?? dialog.querySelector('form')
    first?.focus()
    return () => dialog.close()
  }, [])
  return createPortal(
    <dialog
      ref={ref}
      className={`panel ${p.className ?? ''}`}
      aria-label={p.label}
      onCancel={(e) => {
        e.preventDefault()
        e.stopPropagation()
        p.close()
      }}
      onMouseDown={(e) => p.className === 'finder' && e.target === ref.current && p.close()}
    >
      {p.children}
    </dialog>,
    document.body,
  )
}

interface DialogProps {
  title: string
  className?: 'large' | 'sheet'
  close?: () => void
  /** The command that has the same effect. */
  command?: string
  error?: Error | null
  /** The text at the left of the footer. */
  summary?: ReactNode
  /** A button that replaces Cancel. */
  other?: ReactNode
  /** The main button. A dialog without a main button only shows information. */
  action?: {
    label: string
    run: () => void
    disabled?: boolean
    danger?: boolean
    /** Whether Enter in a field must not press the button. */
    deliberate?: boolean
  }
  children: ReactNode
}

/** Dialog shows the effect of a change, then the equivalent command, then a button that names the change. */
export function Dialog({ close = closeDialog, action, ...p }: DialogProps) {
  // After a change, a dialog can stay on the screen while the next page loads. So its button works once, until the
  // dialog shows an error, offers another action, or is edited.
  const spent = useRef(false)
  const renew = () => {
    spent.current = false
  }
  useEffect(() => {
    if (p.error) renew()
  }, [p.error])
  useEffect(renew, [action?.label, action?.danger])
  const submit = (e: SyntheticEvent) => {
    e.preventDefault()
    e.stopPropagation() // a dialog can open another one
    if (!action || action.disabled || spent.current) return
    spent.current = true
    action.run()
  }
  return (
    <Modal label={p.title} className={p.className} close={close}>
      <form
        tabIndex={-1}
        onSubmit={submit}
        onChange={renew}
        onKeyDown={(e) => e.key === 'Enter' && (e.metaKey || e.ctrlKey) && submit(e)}
      >
        <header>
          <h2>{p.title}</h2>
          <button type="button" className="button plain push" aria-label="Close" onClick={close}>
            <X />
          </button>
        </header>
        <div className="body form">
          {p.children}
          <ErrorNote error={p.error} />
          {p.command && <Command text={p.command} />}
        </div>
        <footer>
          <span className="muted grow" role="status">
            {p.summary}
          </span>
          {p.other || (
            <button type="button" className="button" onClick={close}>
              {action ? 'Cancel' : 'Done'}
            </button>
          )}
          {action && (
            <button
              type={action.deliberate ? 'button' : 'submit'}
              className={`button ${action.danger ? 'danger' : 'primary'}`}
              disabled={action.disabled}
              onClick={action.deliberate ? submit : undefined}
            >
              {action.label}
              {!action.danger && <kbd aria-hidden>{modifier}↵</kbd>}
            </button>
          )}
        </footer>
      </form>
    </Modal>
  )
}

interface ConfirmProps {
  title: string
  label: string
  command?: string
  change: () => Promise<unknown>
  done: () => void
  children: ReactNode
}

/** Confirm asks the user to confirm a change that cannot be undone and has no dry run. */
export function Confirm({ label, change, done, children, ...rest }: ConfirmProps) {
  const run = useChange(change, done)
  return (
    <Dialog {...rest} error={run.error} action={{ label, run: run.mutate, danger: true, disabled: run.isPending }}>
      <p className="wrap">{children}</p>
    </Dialog>
  )
}

/** useDryRun checks a change while the user types, and reports whether the result belongs to the current input. */
export function useDryRun<T>(method: string, path: string, body: unknown, enabled = true) {
  const current = JSON.stringify([path, body, enabled])
  const settled = useSettled(current)
  const [to, sent, on] = JSON.parse(settled)
  const preview = usePreview<T>(method, `${to}${to.includes('?') ? '&' : '?'}dry_run=true`, sent ?? undefined, on)
  const fresh = enabled && settled === current && !preview.isFetching
  return { data: enabled ? preview.data : undefined, error: fresh ? preview.error : null, fresh }
}

interface ChangeProps<T> {
  title: string
  label: string
  method: string
  path: string
  body?: unknown
  /** Whether the form is complete. */
  ready?: boolean
  danger?: boolean
  /** Whether the change has to wait for its dry run, because that may find a loss. */
  careful?: boolean
  /** A name that the user has to type first. */
  name?: string
  close?: () => void
  /** The message to show after the change. */
  report?: string
  done?: (result: T) => void
  children?: ReactNode
}

/** ChangeDialog makes a change through /v1. The server describes the effect and the command in a dry run. */
export function ChangeDialog<T extends Change>({ ready = true, close = closeDialog, ...p }: ChangeProps<T>) {
  const [typed, setTyped] = useState('')
  const preview = useDryRun<T>(p.method, p.path, p.body, ready)
  const run = useChange(
    () => send<T>(p.method, p.path, p.body),
    (result) => {
      if (p.report) toastChange(p.report, result.undo)
      ;(p.done ?? close)(result)
    },
  )
  const danger = p.danger || preview.data?.irreversible
  const confirmed = !danger || (preview.fresh && typed === (p.name ?? ''))
  const disabled = !ready || !confirmed || run.isPending || preview.error !== null
  // A careful change that is submitted before its dry run has ended waits for it, and is dropped if that finds a loss.
  const input = JSON.stringify([p.path, p.body])
  const [submitted, setSubmitted] = useState<string>()
  useEffect(() => {
    if (submitted === undefined || (submitted === input && !preview.fresh)) return
    setSubmitted(undefined)
    if (submitted === input && !danger && !disabled) run.mutate()
  })
  const submit = () => (p.careful && !preview.fresh ? setSubmitted(input) : run.mutate())
  return (
    <Dialog
      title={p.title}
      close={close}
      command={preview.data?.command}
      error={preview.error ?? run.error}
      action={{ label: p.label, run: submit, danger, disabled, deliberate: danger && !p.danger }}
    >
      {p.children}
      <Effect change={preview.data} />
      {p.name !== undefined && (
        <Labelled label={`Type ${p.name} to confirm`}>
          <Input first value={typed} set={setTyped} />
        </Labelled>
      )}
    </Dialog>
  )
}

/** Opener is a button that opens one of the page's dialogs. */
export function Opener(p: { dialog: string; className?: string; children: ReactNode }) {
  return (
    <button type="button" className={`button ${p.className ?? ''}`} onClick={openDialog(p.dialog)}>
      {p.children}
    </button>
  )
}
