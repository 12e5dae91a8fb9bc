// Shows ACLs as sentences, and contains the dialogs that change and explain ACLs.

import { useState } from 'react'
import { send, useChange, useLive, useSession } from '../api/client'
import type { Explanation, Grant, Rule } from '../api/types'
import { capital } from '../lib/format'
import { useSettled } from '../lib/hooks'
import { useParam, withParams } from '../lib/router'
import { ChangeDialog, Dialog } from '../parts/dialog'
import { Choice, Input, Labelled, Select } from '../parts/form'
import { Note } from '../parts/state'
import { RowButton, Table } from '../parts/table'

const nameOf = (principal: string) =>
  principal
    .replace(/^Role:/, 'role ')
    .replace(/^Group:/, 'group ')
    .replace(/^User:/, '')
    .replace(/^\*$/, 'every user')

export function Rules({ rules, principals, fixed }: { rules: Rule[]; principals?: boolean; fixed?: boolean }) {
  const [revoking, setRevoking] = useState<Rule>()
  const revocable = useSession().can('alter') && !fixed
  return (
    <>
      <Table
        label="ACLs"
        rows={rules}
        id={(r) => [r.principal, r.permission, r.right, r.host].join()}
        columns={[
          !!principals && { title: 'User or role', className: 'name', cell: (r) => nameOf(r.principal) },
          {
            title: 'ACL',
            className: 'prose',
            cell: (r) => (
              <span className={r.permission === 'deny' ? 'warn' : ''}>
                {principals ? r.sentence : capital(r.sentence)}
              </span>
            ),
          },
          { title: 'Right', className: 'mono faint roomy', cell: (r) => r.right },
          revocable && {
            title: 'Actions',
            untitled: true,
            className: 'num',
            cell: (r) =>
              r.host === '*' && !r.built_in && <RowButton label="Revoke…" name={r.right} run={() => setRevoking(r)} />,
          },
        ]}
      />
      {revoking && (
        <ChangeDialog
          danger
          title={`Revoke an ACL of ${nameOf(revoking.principal)}`}
          label="Revoke the ACL"
          method="POST"
          path="/v1/access/revoke"
          body={{ principal: revoking.principal, rights: [revoking.right], deny: revoking.permission === 'deny' }}
          close={() => setRevoking(undefined)}
          report="The ACL is revoked."
        />
      )}
    </>
  )
}

const names = (text: string) => text.split(/[\s,]+/).filter(Boolean)

export function GrantDialog({
  principal,
  right = '',
  close,
}: {
  principal: string
  right?: string
  close?: () => void
}) {
  const [verb, setVerb] = useState<'allow' | 'deny'>('allow')
  const [texts, setTexts] = useState({ produce: '', consume: '', groups: '', rights: right })
  const grant = {
    principal,
    ...Object.fromEntries(Object.entries(texts).map(([name, text]) => [name, names(text)])),
    // A prefilled right contains a resource name that the denied client chose, so it is untrusted. Splitting it at
    // spaces could grant additional rights.
    ...(right && texts.rights === right && { rights: [right] }),
  } as Grant
  const field = (name: keyof typeof texts, label: string, placeholder: string) => (
    <Labelled label={label}>
      <Input
        mono
        first={name === 'produce'}
        placeholder={placeholder}
        value={texts[name]}
        set={(text) => setTexts({ ...texts, [name]: text })}
      />
    </Labelled>
  )
  return (
    <ChangeDialog
      title={`New ACLs for ${nameOf(principal)}`}
      label={capital(verb)}
      method="POST"
      path={`/v1/access/${verb}`}
      body={grant}
      close={close}
      ready={Object.values(texts).some((text) => text.trim())}
      report="The ACLs are added."
    >
      <Choice
        label="The ACLs"
        value={verb}
        set={setVerb}
        options={[
          ['allow', 'Allow'],
          ['deny', 'Deny'],
        ]}
      />
      <div className="pair">
        {field('produce', 'Produce to topics', 'orders, clicks-*')}
        {field('consume', 'Consume from topics', 'payments')}
        {field('groups', 'With consumer groups', 'billing')}
        {field('rights', 'Other rights', 'create=orders')}
      </div>
    </ChangeDialog>
  )
}

const operations = [
  ['read=', 'read the topic'],
  ['write=', 'write to the topic'],
  ['describe=', 'see the topic'],
  ['create=', 'create the topic'],
  ['delete=', 'delete the topic'],
  ['read=group:', 'consume with the group'],
] as const

export function WhyDialog(p: { user?: string }) {
  const [user, setUser] = useState(p.user ?? '')
  const [operation, setOperation] = useState<string>(operations[0][0])
  const [name, setName] = useState(useParam('topic'))
  const question = useSettled(
    !!user.trim() &&
      !!name.trim() &&
      withParams('/v1/access/explain', { user: user.trim(), right: operation + name.trim() }),
  )
  const { data, error, isPlaceholderData } = useLive<Explanation>(question, { keep: true })
  const answer = question ? data : undefined
  const allow = useChange(() => send('POST', '/v1/access/allow', answer!.grant))
  const mayAllow = useSession().can('alter') && answer?.grant
  return (
    <Dialog
      title="Why was a program denied?"
      className="large"
      command={answer?.command}
      error={error ?? allow.error}
      action={
        mayAllow
          ? { label: 'Allow it', run: allow.mutate, disabled: allow.isPending || isPlaceholderData, deliberate: true }
          : undefined
      }
    >
      <div className="question">
        <Labelled label="User">
          <Input first={!p.user} value={user} set={setUser} placeholder="ann, or Group:analysts" />
        </Labelled>
        <Labelled label={operation.includes('group') ? 'Group' : 'Topic'}>
          <Input first={!!p.user} value={name} set={setName} placeholder="orders" />
        </Labelled>
        <Labelled label="Operation">
          <Select value={operation} set={setOperation} options={operations} />
        </Labelled>
      </div>
      <div role="status">
        {answer && (
          <Note tone={answer.allowed ? '' : 'warn'}>
            <b>{answer.sentence}</b>
          </Note>
        )}
      </div>
      {!!answer?.rules.length && <Rules rules={answer.rules} principals fixed />}
    </Dialog>
  )
}
