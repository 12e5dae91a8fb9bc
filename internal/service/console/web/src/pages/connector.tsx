import { Pause, Pencil, Play, Rewind, RotateCw, Square, Trash2 } from 'lucide-react'
import { Fragment, useEffect } from 'react'
import { send, useLive, useSession } from '../api/client'
import { type Config, failures, type Status, stateOf, withoutSecret } from '../api/connect'
import * as f from '../lib/format'
import { address, go, Link, path, useParam, withParams } from '../lib/router'
import { Confirm, closeDialog, Opener, openDialog } from '../parts/dialog'
import { MapLink } from '../parts/flow'
import { Menu } from '../parts/menu'
import { Head, Section } from '../parts/page'
import { Await } from '../parts/state'
import { Mismatches, Repairs, Verifications } from './connector-copies'
import { DeleteConnector } from './connector-delete'
import { ConnectorForm } from './connector-form'
import { Figures, Offsets, useOffsets } from './connector-progress'
import { Tables } from './connector-tables'
import { TaskProblems, Tasks, Warnings } from './connector-tasks'
import { Flow, Trouble, useControl } from './connectors'
import { SqlLoader } from './sql-loader'

export function ConnectorPage({ name }: { name: string }) {
  const query = useLive<Status>(path`/connect/connectors/${name}/status?expand=check`)
  // A query is a connector too, so links to it can have either path.
  const home = query.data && (query.data.is_query ? path`/queries/${name}` : path`/connectors/${name}`)
  useEffect(() => {
    const { path, search } = address.get()
    if (home && path.split('/')[1] !== home.split('/')[1]) void go(withParams(home, Object.fromEntries(search)), true)
  }, [home])
  return (
    <Await page query={query}>
      {(status) => (status.is_query ? <SqlLoader query={status} /> : <Loaded status={status} />)}
    </Await>
  )
}

function Loaded({ status }: { status: Status }) {
  const { name } = status
  const to = path`/connect/connectors/${name}`
  const session = useSession()
  const dialog = useParam('do')
  const config = useLive<Config>(session.may.includes('alter') && `${to}/config`, { every: 10_000 }).data
  const offsets = useOffsets(name)
  const [word, tone] = stateOf(status)
  const text = (
    <span className="bar" style={{ gap: 16 }}>
      <span className={`state ${tone}`}>{word}</span>
      <Flow connector={{ status, info: config && { config } }} />
    </span>
  )
  return (
    <>
      <Head title={name} text={text}>
        <MapLink id={`connector:${name}`} />
        {session.can('alter') && <Actions name={name} word={word} />}
      </Head>
      <Figures status={status} lag={offsets?.lag} />
      {failures(status).length > 0 && <Trouble status={status} />}
      <TaskProblems status={status} />
      <Mismatches status={status} />
      <Repairs status={status} />
      <Warnings status={status} />
      <Tables status={status} />
      <Verifications status={status} config={config} />
      <div className="two">
        <div className="stack">
          <Tasks status={status} />
          <Topics status={status} config={config} />
        </div>
        {config && <Settings config={config} />}
      </div>
      {offsets && offsets.rows.length > 0 && <Offsets rows={offsets.rows} />}
      {dialog === 'edit' && config && (
        <ConnectorForm
          plugin={{ class: config['connector.class'], type: status.type }}
          initial={config}
          close={closeDialog}
        />
      )}
      {dialog === 'reset' && (
        <Confirm
          title={`Reset the offsets of ${name}`}
          label="Reset the offsets"
          command={f.shell('gregor', 'connector', 'offsets', name, '--reset')}
          change={() => send('DELETE', `${to}/offsets`)}
          done={closeDialog}
        >
          When it resumes, the connector starts from the beginning, and copies everything again.
        </Confirm>
      )}
      {dialog === 'delete' && <DeleteConnector name={name} />}
    </>
  )
}

function Actions({ name, word }: { name: string; word: string }) {
  const control = useControl(name)
  const halted = word === 'Paused' || word === 'Stopped'
  return (
    <>
      <button
        type="button"
        className="button"
        disabled={control.busy}
        onClick={halted ? control.resume : control.pause}
      >
        {halted ? <Play /> : <Pause />}
        {halted ? 'Resume' : 'Pause'}
      </button>
      <Opener dialog="edit">
        <Pencil />
        Edit
      </Opener>
      <Menu
        label="More actions"
        items={[
          { label: 'Restart', icon: RotateCw, run: control.restart },
          word !== 'Stopped' && { label: 'Stop', icon: Square, run: control.stop },
          word === 'Stopped' && { label: 'Reset the offsets…', icon: Rewind, run: openDialog('reset') },
          { label: 'Delete the connector…', icon: Trash2, run: openDialog('delete') },
        ]}
      />
    </>
  )
}

function Settings({ config }: { config: Config }) {
  return (
    <Section title="Settings">
      <dl className="facts mono">
        {Object.entries(config).map(([key, value]) => (
          <Fragment key={key}>
            <dt>{key}</dt>
            <dd>{withoutSecret(key, value)}</dd>
          </Fragment>
        ))}
      </dl>
    </Section>
  )
}

function Topics({ status: { name }, config }: { status: Status; config?: Config }) {
  const used =
    useLive<Record<string, { topics: string[] }>>(path`/connect/connectors/${name}/topics`, { every: 5000 }).data?.[
      name
    ]?.topics ?? []
  const dead = config?.['errors.deadletterqueue.topic.name']
  const topics = [...new Set([...used, ...(dead ? [dead] : [])])]
  return (
    topics.length > 0 && (
      <Section title="Topics">
        <div className="members">
          {topics.map((t) => (
            <Link key={t} className="button small" to={path`/topics/${t}`}>
              {t}
              {t === dead && <span className="faint">dead letters</span>}
            </Link>
          ))}
        </div>
      </Section>
    )
  )
}
