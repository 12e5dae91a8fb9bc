import { Plus } from 'lucide-react'
import { useState } from 'react'
import { useList, useSession } from '../api/client'
import type { Quotas } from '../api/types'
import { useParam } from '../lib/router'
import { ChangeDialog, closeDialog, Opener } from '../parts/dialog'
import { Choice, Filter, Input, Labelled } from '../parts/form'
import { Head } from '../parts/page'
import { Await, Empty, NothingFound } from '../parts/state'
import { type Column, RowButton, Table } from '../parts/table'

const limits = [
  { name: 'produce', title: 'Produce', example: '10 MB/s' },
  { name: 'consume', title: 'Consume', example: '20 MB/s' },
  { name: 'cpu', title: 'CPU', example: '50%' },
  { name: 'partitions', title: 'New or deleted partitions', example: '5/s' },
  { name: 'connections', title: 'New connections', example: '20/s' },
]

const kinds = [
  ['user', 'User'],
  ['client-id', 'Client id'],
  ['ip', 'IP address'],
] as const

const nameOf = (q: Quotas) => q.entity.join(' ')

const columns: Column<Quotas>[] = [
  { title: 'Applies to', className: 'name', cell: nameOf },
  ...limits.map(({ name, title }) => ({
    title,
    className: 'num',
    width: 160,
    cell: (q: Quotas) => q.limits[name] ?? <span className="faint">no limit</span>,
  })),
]

export function QuotasPage() {
  const [dialog, q] = [useParam('do'), useParam('q')]
  const [quotas, more] = useList<Quotas>('/v1/quotas', { q })
  const [editing, setEditing] = useState<Quotas>()
  const editable = useSession().can('alter_configs')
  return (
    <>
      <Head title="Quotas" text="Each node slows down the clients that exceed a limit. A quota for * is the default.">
        {editable && (
          <Opener dialog="quota" className="primary">
            <Plus />
            New quota
          </Opener>
        )}
      </Head>
      {(q || !!quotas.data?.total) && <Filter label="Filter by name" />}
      <Await query={quotas}>
        {({ items, total, nearest }) => {
          if (total === 0 && q) return <NothingFound what="quota" filter={q} nearest={nearest} />
          if (total === 0)
            return (
              <Empty
                title="No client is limited"
                text="A quota keeps one program from slowing down the others. This command sets one:"
                command="gregor quota set client-id=backfill --produce 10MB"
              />
            )
          const edit = editable && {
            title: 'Actions',
            untitled: true,
            className: 'num',
            cell: (row: Quotas) => <RowButton label="Edit…" name={nameOf(row)} run={() => setEditing(row)} />,
          }
          return (
            <Table
              className="fits"
              label="Quotas"
              rows={items}
              id={nameOf}
              total={total}
              more={more}
              columns={[...columns, edit]}
            />
          )
        }}
      </Await>
      {editing && <QuotaDialog existing={editing} close={() => setEditing(undefined)} />}
      {dialog === 'quota' && <QuotaDialog close={closeDialog} />}
    </>
  )
}

/** QuotaDialog sends only the limits that the user has changed, because the page shows rounded values. */
function QuotaDialog({ existing, close }: { existing?: Quotas; close: () => void }) {
  const [kind, setKind] = useState<(typeof kinds)[number][0]>('client-id')
  const [name, setName] = useState('')
  const [texts, setTexts] = useState(existing?.limits ?? {})
  const entity = existing?.entity ?? [`${kind}=${name.trim()}`]
  const offered = limits.filter((l) => (l.name === 'connections') === entity[0].startsWith('ip='))
  const changed = offered.filter((l) => (texts[l.name] ?? '').trim() !== (existing?.limits[l.name] ?? ''))
  return (
    <ChangeDialog
      title={existing ? `Quotas of ${nameOf(existing)}` : 'New quota'}
      label="Set the quotas"
      method="PATCH"
      path="/v1/quotas"
      body={{ entity, limits: Object.fromEntries(changed.map((l) => [l.name, texts[l.name].trim() || 'none'])) }}
      ready={changed.length > 0 && !entity[0].endsWith('=')}
      close={close}
      report="The quotas are set."
    >
      {!existing && (
        <>
          <Choice label="Applies to" value={kind} options={kinds} set={setKind} />
          <Labelled label="Name" help="Enter * to set the default for clients that have no quota of their own.">
            <Input first value={name} set={setName} />
          </Labelled>
        </>
      )}
      {offered.map((l) => (
        <Labelled key={l.name} label={l.title}>
          <Input
            value={texts[l.name] ?? ''}
            set={(text) => setTexts({ ...texts, [l.name]: text })}
            placeholder={`No limit. Example: ${l.example}`}
          />
        </Labelled>
      ))}
    </ChangeDialog>
  )
}
