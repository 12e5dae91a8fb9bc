import { CircleHelp, Download, KeyRound, Plus, Trash2 } from 'lucide-react'
import { useState } from 'react'
import { useList, useLive, useSession } from '../api/client'
import type { CreatedUser, Role, User, UserDetail } from '../api/types'
import * as f from '../lib/format'
import { go, Link, path, useParam } from '../lib/router'
import { Command, CopyButton } from '../parts/command'
import { ChangeDialog, closeDialog, Dialog, Opener, openDialog } from '../parts/dialog'
import { Checkbox, Filter, Input, Labelled } from '../parts/form'
import { Menu } from '../parts/menu'
import { Head, Section } from '../parts/page'
import { Await, Empty, NothingFound } from '../parts/state'
import { type Column, RowButton, Table } from '../parts/table'
import { GrantDialog, Rules, WhyDialog } from './access-rules'

export function Access() {
  const session = useSession()
  if (session.features.includes('acls')) return <Secured />
  if (!session.has('access'))
    return <Empty page title="This console does not manage access" text="Use the gregor user commands instead." />
  const title = 'Every program that can connect may do everything'
  return (
    <>
      <Head title={title} text="This cluster does not check permissions.">
        <Link className="button" to="/quotas">
          Quotas
        </Link>
      </Head>
      <div className="narrow stack">
        <Section title="Secure this cluster">
          <p className="muted" style={{ marginBottom: 8 }}>
            Add TLS, authentication and ACLs without downtime. Programs without credentials keep working until you
            finish.
          </p>
          <Command text="gregor cluster secure" />
        </Section>
        <Section title="Or start a new one that is secure">
          <Command text="gregor start --secure" />
        </Section>
        {session.has('audit') && (
          <p className="muted">
            The <Link to="/audit">audit log</Link> lists all changes.
          </p>
        )}
      </div>
    </>
  )
}

const summary = (rules: User['rules']) => f.capital(f.some(rules.map((r) => r.sentence)))

const userColumns: Column<User>[] = [
  {
    title: 'User',
    className: 'name',
    width: '20%',
    cell: (u) => (
      <Link data-row to={path`/access/${u.name}`}>
        {u.name}
      </Link>
    ),
  },
  { title: 'Roles', width: '20%', cell: (u) => f.some(u.roles) },
  {
    title: 'Own ACLs',
    className: 'muted prose',
    cell: (u) => (u.super ? 'May do everything, as a super user' : summary(u.rules)),
  },
  { title: 'Password', className: 'num muted', cell: (u) => (u.password ? 'yes' : 'no') },
]

function Secured() {
  const session = useSession()
  const [dialog, q] = [useParam('do'), useParam('q')]
  const [users, more] = useList<User>('/v1/users', { q })
  const admin = session.can('alter')
  return (
    <>
      <Head
        title={users.data && !q ? f.plural(users.data.total, 'user') : 'Access'}
        text="A user may do only what an ACL or a role allows, both from programs and in this console."
      >
        {session.may.includes('describe_configs') && (
          <Link className="button" to="/quotas">
            Quotas
          </Link>
        )}
        {session.has('audit') && (
          <Link className="button" to="/audit">
            Audit log
          </Link>
        )}
        {session.has('acls') && (
          <Opener dialog="why">
            <CircleHelp />
            Why denied?
          </Opener>
        )}
        {admin && <Opener dialog="group">Group…</Opener>}
        {admin && (
          <Opener dialog="user" className="primary">
            <Plus />
            New user
          </Opener>
        )}
      </Head>
      {users.data && <Filter label="Filter users" />}
      <Await query={users}>
        {({ items, total, nearest }) => (
          <>
            {total === 0 &&
              (q ? (
                <NothingFound what="user" filter={q} nearest={nearest} />
              ) : (
                <Empty title="No users yet" command="gregor user create ann" />
              ))}
            {total > 0 && (
              <Table
                label="Users"
                first={50}
                className="rows"
                rows={items}
                id={(u) => u.name}
                total={total}
                more={more}
                columns={userColumns}
              />
            )}
            <Roles />
          </>
        )}
      </Await>
      {dialog === 'why' && <WhyDialog />}
      {dialog === 'user' && <NewUser />}
      {dialog === 'group' && <OpenGroup />}
    </>
  )
}

/** OpenGroup leads to the page of a group. The list has only the groups that an ACL or a role names already. */
function OpenGroup() {
  const [name, setName] = useState('')
  const open = () => go(path`/access/${`Group:${name.trim()}`}`)
  return (
    <Dialog title="Permissions of a group" action={{ label: 'Open', run: open, disabled: name.trim() === '' }}>
      <Labelled label="Name" help="Write it as in your users' OAuth tokens.">
        <Input first value={name} set={setName} placeholder="analysts" />
      </Labelled>
    </Dialog>
  )
}

const builtIn: Record<string, string> = {
  admin: 'May do everything',
  reader: 'May read everything except internal topics',
  monitor: 'May see everything except records',
}

function Roles() {
  const [roles] = useList<Role>('/v1/roles', { limit: 1000 })
  const [open, setOpen] = useState<{ role: string; dialog: string }>()
  const admin = useSession().can('alter')
  const creating = useParam('do') === 'role'
  const role = roles.data?.items.find((r) => r.name === open?.role)

  const button = (r: Role, dialog: string, label: string) => (
    <RowButton label={label} name={r.name} run={() => setOpen({ role: r.name, dialog })} />
  )
  const actions = (r: Role) => (
    <>
      {r.rules.length > 0 && button(r, 'rules', 'ACLs')}
      {admin && button(r, 'grant', 'Allow…')}
      {admin && button(r, 'delete', 'Delete…')}
    </>
  )
  if (!roles.data) return null
  return (
    <Section
      title="Roles"
      beside="A role's ACLs apply to all of its members"
      more={
        admin && (
          <span className="flush">
            <Opener dialog="role" className="plain small">
              <Plus />
              New role
            </Opener>
          </span>
        )
      }
    >
      <Table
        label="Roles"
        rows={roles.data.items}
        id={(r) => r.name}
        columns={[
          { title: 'Role', className: 'name', width: '20%', cell: (r) => r.name },
          { title: 'Members', className: 'short', width: '20%', cell: (r) => f.some(r.members) },
          {
            title: 'ACLs',
            className: 'muted prose',
            cell: (r) => (r.built_in && builtIn[r.name]) || summary(r.rules),
          },
          {
            title: 'Actions',
            untitled: true,
            className: 'num',
            cell: (r) => !r.built_in && actions(r),
          },
        ]}
      />
      {role && <RoleDialog role={role} dialog={open!.dialog} close={() => setOpen(undefined)} />}
      {creating && <NewRole />}
    </Section>
  )
}

function RoleDialog({ role, dialog, close }: { role: Role; dialog: string; close: () => void }) {
  return (
    <>
      {dialog === 'rules' && (
        <Dialog title={`ACLs of the role ${role.name}`} className="large" close={close}>
          <Rules rules={role.rules} />
        </Dialog>
      )}
      {dialog === 'grant' && <GrantDialog principal={`Role:${role.name}`} close={close} />}
      {dialog === 'delete' && (
        <ChangeDialog
          danger
          title={`Delete the role ${role.name}`}
          label="Delete the role"
          method="DELETE"
          path={path`/v1/roles/${role.name}`}
          close={close}
        />
      )}
    </>
  )
}

function NewRole() {
  const [name, setName] = useState('')
  return (
    <ChangeDialog
      title="New role"
      label="Create role"
      method="POST"
      path="/v1/roles"
      body={{ name: name.trim() }}
      ready={name.trim() !== ''}
    >
      <Labelled label="Name">
        <Input first value={name} set={setName} placeholder="billing" />
      </Labelled>
    </ChangeDialog>
  )
}

function save(name: string, text: string) {
  const href = URL.createObjectURL(new Blob([text]))
  Object.assign(document.createElement('a'), { href, download: name }).click()
  setTimeout(() => URL.revokeObjectURL(href), 10_000)
}

/** NewUser creates a user, or gives an existing user a new password. It shows the password once. */
function NewUser({ existing }: { existing?: string }) {
  const [name, setName] = useState(existing ?? '')
  const [created, setCreated] = useState<CreatedUser>()
  const user = name.trim()
  if (!created) {
    return (
      <ChangeDialog<CreatedUser>
        title={existing ? `New password for ${existing}` : 'New user'}
        label={existing ? 'Replace the password' : 'Create user'}
        method="POST"
        path="/v1/users"
        body={{ name: user, replace: !!existing }}
        ready={user !== ''}
        done={setCreated}
      >
        {!existing && (
          <Labelled label="Name" help="Gregor generates the password.">
            <Input first value={name} set={setName} placeholder="ann" />
          </Labelled>
        )}
      </ChangeDialog>
    )
  }
  return (
    <Dialog
      title={`The password of ${user}`}
      close={() => (existing ? closeDialog() : go(path`/access/${user}`, true))}
    >
      <p>Save it now. The cluster cannot show it again.</p>
      <div className="command">
        <span data-password>{created.password}</span>
        <CopyButton text={created.password} label="Copy the password" />
      </div>
      <div>
        <span className="label">Client configuration files, including the password</span>
        <div className="members">
          {Object.entries(created.files).map(([file, text]) => (
            <button key={file} type="button" className="button small" onClick={() => save(file, text)}>
              <Download />
              {file}
            </button>
          ))}
        </div>
      </div>
    </Dialog>
  )
}

const isGroup = (user: User) => user.principal.startsWith('Group:')

function describe(user: User) {
  const { password, roles, super: unlimited } = user
  if (unlimited) return 'A super user may do everything, whatever the ACLs say.'
  const has = roles.length ? `the ${roles.length > 1 ? 'roles' : 'role'} ${f.some(roles)}` : 'no role'
  if (isGroup(user)) return `Stands for all users whose OAuth token has this group, and has ${has}.`
  return `${password ? 'Logs in with a password' : 'Has no password'}, and has ${has}.`
}

export function UserPage({ name }: { name: string }) {
  const admin = useSession().can('alter')
  const dialog = useParam('do')
  return (
    <Await page query={useLive<UserDetail>(path`/v1/users/${name}`)}>
      {(user) => (
        <>
          <Head title={name} text={describe(user)}>
            <Opener dialog="why">
              <CircleHelp />
              Why denied?
            </Opener>
            {admin && (
              <Opener dialog="grant" className="primary">
                <Plus />
                Allow
              </Opener>
            )}
            {!isGroup(user) && (
              <Menu
                label="More actions"
                items={[
                  admin && { label: 'New password…', icon: KeyRound, run: openDialog('password') },
                  admin && { label: 'Delete the user…', icon: Trash2, run: openDialog('delete') },
                ]}
              />
            )}
          </Head>
          {user.denials.length > 0 && <Denials user={user} />}
          <Section title="ACLs">
            {user.rules.length > 0 ? <Rules rules={user.rules} /> : <p className="faint">No ACL names this user.</p>}
          </Section>
          {admin && <Memberships user={user} />}
          {dialog === 'why' && <WhyDialog user={name} />}
          {dialog === 'grant' && <GrantDialog principal={user.principal} />}
          {dialog === 'password' && <NewUser existing={user.principal.replace(/^User:/, '')} />}
          {dialog === 'delete' && (
            <ChangeDialog
              danger
              title={`Delete ${name}`}
              label="Delete the user"
              method="DELETE"
              path={path`/v1/users/${name}`}
              report="The user is deleted."
              done={() => go('/access', true)}
            />
          )}
        </>
      )}
    </Await>
  )
}

function Denials({ user }: { user: UserDetail }) {
  const [right, setRight] = useState<string>()
  const admin = useSession().can('alter')
  return (
    <Section title="Recently denied">
      <div className="notes">
        {user.denials.slice(0, 20).map((d) => (
          <div className="note" key={d.right}>
            <span className="state warn" />
            <span className="wrap">
              Tried to <span className="strong">{d.sentence}</span>
              {d.times > 1 && `, ${f.exact(d.times)} times`}
            </span>
            <span className="when">{f.ago(d.last)}</span>
            {admin && (
              <button
                type="button"
                className="button small"
                aria-label={`Allow… ${d.sentence}`}
                onClick={() => setRight(d.right)}
              >
                Allow…
              </button>
            )}
          </div>
        ))}
      </div>
      {right && <GrantDialog principal={user.principal} right={right} close={() => setRight(undefined)} />}
    </Section>
  )
}

function Memberships({ user }: { user: UserDetail }) {
  const [roles] = useList<Role>('/v1/roles', { limit: 1000 })
  const [role, setRole] = useState<{ name: string; join: boolean }>()
  return (
    <Section title="Roles">
      <div className="members" style={{ columnGap: 20 }}>
        {roles.data?.items.map(({ name }) => (
          <Checkbox key={name} checked={user.roles.includes(name)} set={(join) => setRole({ name, join })}>
            {name}
          </Checkbox>
        ))}
      </div>
      {role && (
        <ChangeDialog
          title={`${role.join ? 'Add' : 'Remove'} the role ${role.name}`}
          label={`${role.join ? 'Add' : 'Remove'} the role`}
          method={role.join ? 'PUT' : 'DELETE'}
          path={path`/v1/roles/${role.name}/members/${user.name}`}
          close={() => setRole(undefined)}
        />
      )}
    </Section>
  )
}
