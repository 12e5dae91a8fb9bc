import { useState } from 'react'
import { useLive, useSession } from '../api/client'
import type { List, Setting, TopicDetail } from '../api/types'
import { parseDuration } from '../lib/format'
import { path, useParam } from '../lib/router'
import { ChangeDialog } from '../parts/dialog'
import { Filter, Input, Labelled, matches, Select } from '../parts/form'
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
  'Other',
]

const sources: Record<string, string> = {
  topic: 'set for this topic',
  group: 'set for this group',
  broker: 'set for the node',
  'broker-defaults': 'set for the cluster',
  start: "set in the node's startup settings",
}

interface Edit {
  setting: Setting
  reset: boolean
}

export function Configuration({ topic }: { topic: TopicDetail }) {
  return <Settings kind="topic" name={topic.name} may={topic.may} />
}

/** Settings lists the configs of a topic or a group, and lets the user change them. */
export function Settings({ kind, name, may }: { kind: 'topic' | 'group'; name: string; may: string[] }) {
  const to = path`/v1/${`${kind}s`}/${name}/config`
  const subjects = [`Set for this ${kind}`, ...allSubjects]
  const subjectOf = (s: Setting) => (s.set ? subjects[0] : subjects.includes(s.subject) ? s.subject : 'Other')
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
                          <Row key={s.key} setting={s} edit={editable && !s.read_only && setEdit} />
                        ))}
                    </tbody>
                  </table>
                </Section>
              ))}
            {edit && <EditSetting {...edit} to={to} close={() => setEdit(undefined)} />}
          </div>
        )
      }}
    </Await>
  )
}

function Row({ setting, edit }: { setting: Setting; edit: false | ((edit: Edit) => void) }) {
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
      <td className="prose" style={{ width: '24%' }}>
        <span className={setting.set ? 'strong' : ''}>{setting.text || 'none'}</span>
        <p>{sources[setting.source] ?? 'default'}</p>
      </td>
      <td className="prose num" style={{ width: 120 }}>
        {setting.set && button('Reset', true)}
        {button('Edit', false)}
      </td>
    </tr>
  )
}

/** plainValue converts "3 days" and "500 MB" to the numbers that Kafka expects. */
function plainValue(key: string, text: string) {
  const size = /^(\d+(?:\.\d+)?)\s*([kmgt])(i?)b$/i.exec(text.trim())
  if (key.endsWith('.bytes') && size) {
    return String(Math.round(Number(size[1]) * (size[3] ? 1024 : 1000) ** ('kmgt'.indexOf(size[2].toLowerCase()) + 1)))
  }
  return String((key.endsWith('.ms') ? parseDuration(text) : undefined) ?? text.trim())
}

function EditSetting({ setting, reset, to, close }: Edit & { to: string; close: () => void }) {
  const { key } = setting
  const [text, setText] = useState(setting.value ?? '')
  const example = key.endsWith('.ms')
    ? ' You can write 3 days or 90 min.'
    : key.endsWith('.bytes')
      ? ' You can write 500 MB.'
      : ''
  const body = { config: { [key]: reset ? null : plainValue(key, text) } }
  return (
    <ChangeDialog
      title={`${reset ? 'Reset' : 'Change'} ${key}`}
      label={reset ? 'Use the default' : 'Change the setting'}
      method="PATCH"
      path={to}
      body={body}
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
    </ChangeDialog>
  )
}
