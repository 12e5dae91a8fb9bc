// The page for creating a connector, and the form for a connector's settings. The form is built from the options that
// the connector's plugin declares.

import { useEffect, useRef, useState } from 'react'
import { send, useChange, useLive, usePreview, useSession } from '../api/client'
import {
  type Config,
  type Definition,
  isSecret,
  type Plugin,
  queryClass,
  systemOf,
  type Validation,
  withoutSecret,
} from '../api/connect'
import * as f from '../lib/format'
import { go, Link, path, setParams, useParam, withParams } from '../lib/router'
import { closeDialog, Dialog } from '../parts/dialog'
import { Input, Labelled, Select } from '../parts/form'
import { Head, Section } from '../parts/page'
import { Await, Note } from '../parts/state'

const usePlugins = () => useLive<Plugin[]>('/connect/connector-plugins', { every: false })

export function Kinds() {
  const hasSql = useSession().has('sql')
  const section = (title: string, plugins: Plugin[]) => (
    <Section title={title}>
      <div className="start kinds">
        {plugins
          .map((p) => ({ ...p, ...systemOf(p.class, p.type) }))
          .sort((a, b) => a.rank - b.rank)
          .map((p) => (
            <Link key={p.class} to={withParams('/create/connector', { kind: p.class })}>
              <span className="strong">{p.name}</span>
              <span className="muted">{p.does}</span>
            </Link>
          ))}
      </div>
    </Section>
  )
  return (
    <Await query={usePlugins()}>
      {(all) => (
        <>
          {section(
            'Bring data in',
            all.filter((p) => p.type === 'source' && p.class !== queryClass),
          )}
          {section(
            'Send data out',
            all.filter((p) => p.type === 'sink'),
          )}
          {hasSql && all.some((p) => p.class === queryClass) && (
            <Section title="Process data">
              <div className="start kinds">
                <Link to="/sql">
                  <span className="strong">SQL query</span>
                  <span className="muted">Filters, counts and joins topics.</span>
                </Link>
              </div>
            </Section>
          )}
        </>
      )}
    </Await>
  )
}

export function NewConnector() {
  const kind = useParam('kind')
  const plugin = usePlugins().data?.find((p) => p.class === kind && kind !== queryClass)
  return (
    <>
      <Head title="New connector" text="Choose the system to connect." />
      <Kinds />
      {plugin && <ConnectorForm plugin={plugin} close={() => setParams({ kind: '' })} />}
    </>
  )
}

/** Kafka Connect marks these as important, but their defaults are right for most connectors. */
const secondary = ['tasks.max', 'topics.regex']

function useSaving(plugin: Plugin, config: Config, initial?: Config) {
  const [checked, setChecked] = useState<Validation>()
  const validate = async (connect?: 'true') => {
    const to = withParams(path`/connect/connector-plugins/${plugin.class}/config/validate`, { connect })
    const result = await send<Validation>('PUT', to, config)
    setChecked(result)
    return result
  }
  // A check logs in to the other system, so it runs only on request, and not while a password is half typed.
  const test = useChange(() => validate('true'))
  const save = useChange(async () => {
    if ((await validate()).error_count > 0)
      return document.querySelector<HTMLElement>('dialog [aria-invalid=true]')?.focus()
    if (initial) return send('PUT', path`/connect/connectors/${initial.name}/config`, config).then(closeDialog)
    await send('POST', '/connect/connectors', { name: config.name, config })
    await go(path`/connectors/${config.name}`, true)
  })
  return { checked, test, save }
}

/** commandFor names only the changed options of an edit, so that the stored secrets stay. An empty value removes one. */
function commandFor(config: Config, initial?: Config) {
  const word = (key: string) => `${key}=${config[key] ? withoutSecret(key, config[key]) : ''}`
  if (!initial) return f.shell('gregor', 'connector', 'create', ...Object.keys(config).map(word))
  const changed = Object.keys({ ...initial, ...config }).filter((key) => config[key] !== initial[key])
  return changed.length > 0 ? f.shell('gregor', 'connector', 'set', initial.name, ...changed.map(word)) : undefined
}

export function ConnectorForm({ plugin, initial, close }: { plugin: Plugin; initial?: Config; close: () => void }) {
  const [values, setValues] = useState<Config>({ 'connector.class': plugin.class, ...initial })

  const config = Object.fromEntries(
    Object.entries(values).filter(([key, value]) => value !== '' || initial?.[key] === ''),
  )
  const { checked, test, save } = useSaving(plugin, config, initial)
  const all = useOptions(plugin, initial).map((o) => ({
    ...o,
    errors: checked?.configs.find((c) => c.definition.name === o.name)?.value.errors ?? [],
  }))
  const main = (o: Option) =>
    o.required || (o.importance === 'HIGH' && !secondary.includes(o.name)) || initial?.[o.name] !== undefined
  const set = (name: string) => (value: string) => {
    setValues({ ...values, [name]: value })
    test.reset()
  }
  const fields = (options: typeof all) =>
    options.map((o) => (
      <Setting key={o.name} option={o} errors={o.errors} value={values[o.name] ?? ''} set={set(o.name)} />
    ))
  const others = all.filter((o) => !main(o))
  return (
    <Dialog
      title={initial ? `Edit ${initial.name}` : `New connector: ${systemOf(plugin.class, plugin.type).name}`}
      className="sheet"
      close={close}
      error={save.error ?? test.error}
      command={commandFor(config, initial)}
      summary={
        <button type="button" className="button" disabled={test.isPending} onClick={() => test.mutate()}>
          {test.isPending ? 'Checking…' : 'Check the settings'}
        </button>
      }
      action={{ label: initial ? 'Save and restart' : 'Create connector', run: save.mutate, disabled: save.isPending }}
    >
      {!!checked?.error_count && (
        <Note tone="bad">
          <b>Correct {f.some(checked.configs.filter((c) => c.value.errors.length).map((c) => c.definition.name))}.</b>
        </Note>
      )}
      {test.data?.error_count === 0 && <Connection {...test.data.connection} />}
      {!initial && (
        <Labelled label="Name" error={checked && !config.name && 'The connector needs a name.'}>
          <Input first value={values.name ?? ''} set={set('name')} />
        </Labelled>
      )}
      {fields(all.filter(main).sort((a, b) => Number(b.required) - Number(a.required)))}
      <details open={others.some((o) => o.errors.length > 0) || undefined}>
        <summary>{f.plural(others.length, 'more setting')}</summary>
        <div className="form">{fields(others)}</div>
      </details>
    </Dialog>
  )
}

/** Connection says what the check has found, and claims no more than that. It is at the top of a long form. */
function Connection({ checked, failure }: NonNullable<Validation['connection']>) {
  const ref = useRef<HTMLDivElement>(null)
  useEffect(() => {
    ref.current?.scrollIntoView({ block: 'nearest' })
  }, [])
  return (
    <div ref={ref} className="wrap" role="status">
      {failure ? (
        <Note tone="bad">
          <b>The check failed. {f.sentence(failure.place ? `${failure.place}: ${failure.cause}` : failure.cause)}</b>{' '}
          {failure.remedies?.map(f.sentence).join(' ')}
        </Note>
      ) : (
        <Note tone="">
          <b>{checked ? f.sentence(checked) : 'Each setting has a valid form. No connection was tested.'}</b>
        </Note>
      )}
    </div>
  )
}

type Option = Definition & { allowed: string[] }

/** useOptions returns the options that the plugin declares, plus any other options that are set on the connector. */
function useOptions(plugin: Plugin, initial: Config = {}): Option[] {
  // Only a validation response lists the allowed values, so validate an empty configuration. Doing so does not connect
  // to any external system.
  const empty = usePreview<Validation>('PUT', path`/connect/connector-plugins/${plugin.class}/config/validate`, {
    'connector.class': plugin.class,
  })
  if (!empty.data) return []
  const declared = empty.data.configs.map((c) => ({ ...c.definition, allowed: c.value.recommended_values }))
  const extra = Object.keys(initial).filter((name) => !declared.some((d) => d.name === name))
  const blank = {
    type: 'STRING',
    required: false,
    default_value: null,
    importance: 'HIGH',
    documentation: '',
    allowed: [],
  }
  return [...declared, ...extra.map((name) => ({ ...blank, name }))].filter(
    (o) => o.name !== 'name' && o.name !== 'connector.class',
  )
}

function Setting({
  option: o,
  errors,
  value,
  set,
}: {
  option: Option
  errors: string[]
  value: string
  set: (value: string) => void
}) {
  const allowed = o.type === 'BOOLEAN' ? ['true', 'false'] : o.type === 'LIST' ? [] : o.allowed
  const choices = [...new Set([...allowed, value])].filter(Boolean).map((v) => [v, v] as const)
  const secret = o.type === 'PASSWORD' || isSecret(o.name)
  return (
    <Labelled
      label={
        <>
          <code className="ink">{o.name}</code> {o.required && <span className="faint">required</span>}
        </>
      }
      help={o.documentation}
      error={
        errors.length > 0 && (o.required && !value ? `Required. ${o.documentation}` : errors.map(f.sentence).join(' '))
      }
    >
      {allowed.length > 0 ? (
        <Select
          value={value}
          set={set}
          options={[['', o.default_value ? `Default: ${o.default_value}` : 'Not set'], ...choices]}
        />
      ) : (
        <Input
          mono
          type={secret ? 'password' : 'text'}
          autoComplete={secret ? 'new-password' : 'off'}
          aria-invalid={errors.length > 0}
          placeholder={o.default_value ?? ''}
          value={value}
          set={set}
        />
      )}
    </Labelled>
  )
}
