import { useState } from 'react'
import { useLive, useSession } from '../api/client'
import type { List, Setting, TopicDetail } from '../api/types'
import { path, useParam } from '../lib/router'
import { ChangeDialog } from '../parts/dialog'
import { Choice, Filter, Input, Labelled, matches, Select } from '../parts/form'
import { Section } from '../parts/page'
import { Await, NothingFound } from '../parts/state'

const allSubjects = [
  'Retention',
  'Compaction',
  'Durability',
  'Messages',
  'Segments',
  'Delivery',
  'Dead letters',
  'Can change while the node runs',
  'Read when the node starts',
  'Other',
]

const sources: Record<string, string> = {
  topic: 'set for this topic',
  group: 'set for this group',
  broker: 'set for the node',
  'broker-defaults': 'set for the cluster',
  start: "set in the node's startup settings",
}

type Kind = 'topic' | 'group' | 'node'

interface Edit {
  setting: Setting
  reset: boolean
}

export function Configuration({ topic }: { topic: TopicDetail }) {
  return <Settings kind="topic" name={topic.name} may={topic.may} />
}

/** Settings lists the configs of a topic, a group or a node, and lets the user change them. */
export function Settings({ kind, name, may }: { kind: Kind; name: string; may: string[] }) {
  const to = path`/v1/${`${kind}s`}/${name}/config`
  const subjects = [`Set for this ${kind}`, 'Set for all nodes', 'Set at the start', ...allSubjects]
  const subjectOf = (s: Setting) => {
    const level = kind === 'node' ? ['broker', 'broker-defaults', 'start'].indexOf(s.source) : s.set ? 0 : -1
    return subjects[level] ?? (subjects.includes(s.subject) ? s.subject : 'Other')
  }
  const filter = useParam('q')
  const [edit, setEdit] = useState<Edit>()
  const editable = useSession().can('alter_configs', may)
  return (
    <Await query={useLive<List<Setting>>(to)}>
      {({ items }) => {
        const shown = items.filter((s) => matches(filter, s.key, s.doc))
        return (
          <div className="stack">
            <Filter label="Filter settings" />
            {shown.length === 0 && <NothingFound what="setting" filter={filter} />}
            {subjects
              .filter((subject) => shown.some((s) => subjectOf(s) === subject))
              .map((subject) => (
                <Section key={subject} title={subject}>
                  <table className="table settings" aria-label={subject}>
                    <tbody>
                      {shown
                        .filter((s) => subjectOf(s) === subject)
                        .map((s) => (
                          <Row
                            key={s.key}
                            kind={kind}
                            setting={s}
                            edit={editable && !s.read_only && !s.secret && setEdit}
                          />
                        ))}
                    </tbody>
                  </table>
                </Section>
              ))}
            {edit && <EditSetting {...edit} node={kind === 'node' && name} to={to} close={() => setEdit(undefined)} />}
          </div>
        )
      }}
    </Await>
  )
}

function Row({ kind, setting, edit }: { kind: Kind; setting: Setting; edit: false | ((edit: Edit) => void) }) {
  const button = (label: string, reset: boolean) =>
    edit && (
      <button
        type="button"
        className="button plain small"
        aria-label={`${label} ${setting.key}`}
        onClick={() => edit({ setting, reset })}
      >
        {label}
      </button>
    )
  return (
    <tr>
      <td className="prose">
        <code>{setting.key}</code>
        <p>{setting.doc}</p>
      </td>
      <td className="prose current">
        <span className={setting.set ? 'strong' : ''}>
          {setting.secret && setting.source !== 'default' ? 'hidden' : setting.text || 'none'}
        </span>
        <p>
          {sources[setting.source] ?? 'default'}
          {kind === 'node' && setting.read_only && '; a change needs a restart'}
        </p>
      </td>
      <td className="prose num edit">
        {(setting.set || (kind === 'node' && setting.source === 'broker-defaults')) && button('Reset', true)}
        {button('Edit', false)}
      </td>
    </tr>
  )
}

function EditSetting({
  setting,
  reset,
  node,
  to,
  close,
}: Edit & { node: string | false; to: string; close: () => void }) {
  const { key } = setting
  const [scope, setScope] = useState(node && setting.source === 'broker-defaults' ? 'all' : 'one')
  const [text, setText] = useState(setting.value ?? '')
  const example = key.endsWith('.ms')
    ? ' You can write 3 days or 90 min.'
    : key.endsWith('.bytes')
      ? ' You can write 500 MB.'
      : ''
  const body = { config: { [key]: reset ? null : text.trim() } }
  return (
    <ChangeDialog
      title={`${reset ? 'Reset' : 'Change'} ${key}`}
      label={reset ? 'Use the default' : 'Change the setting'}
      method="PATCH"
      path={scope === 'all' ? '/v1/cluster/config' : to}
      body={body}
      careful={/retention|cleanup|compaction|remote\.storage/.test(key)}
      close={close}
      report={`${key} is changed.`}
    >
      {!reset && (
        <Labelled label="Value" help={setting.doc + example}>
          {setting.type === 'boolean' ? (
            <Select
              value={text}
              set={setText}
              options={[
                ['true', 'true'],
                ['false', 'false'],
              ]}
            />
          ) : (
            <Input first mono value={text} set={setText} onFocus={(e) => e.target.select()} />
          )}
        </Labelled>
      )}
      {node && !reset && (
        <Choice
          label="Applies to"
          value={scope}
          set={setScope}
          options={[
            ['one', `Node ${node}`],
            ['all', 'All nodes'],
          ]}
        />
      )}
    </ChangeDialog>
  )
}
