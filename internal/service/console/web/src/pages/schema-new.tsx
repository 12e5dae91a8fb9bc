import { useQuery } from '@tanstack/react-query'
import { Check, X } from 'lucide-react'
import { useState } from 'react'
import { get, send, statusOf, useChange, usePreview } from '../api/client'
import { formatNames, levelName, useLevel, type Version } from '../api/registry'
import { sentence, shell } from '../lib/format'
import { useSettled } from '../lib/hooks'
import { pretty } from '../lib/json'
import { go, path } from '../lib/router'
import { Editor } from '../parts/code'
import { Dialog } from '../parts/dialog'
import { Choice, Input, Labelled } from '../parts/form'
import { Note } from '../parts/state'
import { toast } from '../parts/toast'

export interface Compatibility {
  is_compatible: boolean
  messages?: string[]
}

/** reasons extracts the descriptions from the registry's messages, which are in Confluent's format. */
export const reasons = (c: Compatibility) =>
  (c.messages ?? []).flatMap((m) => {
    const description = /description:'(.*)', additionalInfo/s.exec(m)?.[1] ?? (m.startsWith('{') ? '' : m)
    return description ? [sentence(description)] : []
  })

const extensions: Record<string, string> = { AVRO: 'avsc', PROTOBUF: 'proto', JSON: 'json' }

/** unlessMissing turns the registry's 404 into null. */
const unlessMissing = (request: Promise<Version>) =>
  request.catch((error) => (statusOf(error) === 404 ? null : Promise.reject(error)))

/** lookUp returns the version of a subject that has a schema. */
const lookUp = (subject: string, body: object) =>
  unlessMissing(send<Version>('POST', path`/registry/subjects/${subject}`, body))

/** useExisting returns a subject's latest version, and the one that has the schema already. */
function useExisting(subject: string, body: object, isValid: boolean) {
  return useQuery({
    queryKey: ['preview', 'existing', subject, body],
    queryFn: async () => {
      const newest = await unlessMissing(get<Version>(path`/registry/subjects/${subject}/versions/latest`))
      return { newest, same: newest && (await lookUp(subject, body)) }
    },
    enabled: isValid,
    gcTime: 0,
  })
}

/** registerSchema says what has happened. The registry's answer is the same whether or not it has added a version. */
async function registerSchema(subject: string, body: object) {
  const same = await lookUp(subject, body)
  if (same) return `This schema is version ${same.version} already, so no version was added.`
  const { id } = await send<Version>('POST', path`/registry/subjects/${subject}/versions`, body)
  return `Registered with id ${id}.`
}

/** NewVersion registers a schema. It checks the schema while the user types. */
export function NewVersion({ latest }: { latest?: Version }) {
  const [name, setName] = useState(latest?.subject ?? '')
  const [schemaType, setType] = useState(latest?.schemaType ?? 'AVRO')
  const [schema, setSchema] = useState(() => pretty(latest?.schema ?? '', 76))
  const subject = name.trim()
  const settled = useSettled(schema)
  const body = { schemaType, references: latest?.references }
  const complete = subject !== '' && settled.trim() !== ''
  const check = usePreview<Compatibility>(
    'POST',
    path`/registry/compatibility/subjects/${subject}/versions?verbose=true`,
    { ...body, schema: settled },
    complete,
  )
  const isValid = complete && check.isSuccess && !check.isPlaceholderData
  const existing = useExisting(subject, { ...body, schema: settled }, isValid)
  const { newest, same } = existing.data ?? {}
  const verdict = isValid && existing.data && !same ? check.data : undefined
  const level = useLevel(newest ? subject : false)
  const register = useChange(
    () => registerSchema(subject, { ...body, schema }),
    (report) => {
      toast(report)
      void go(newest ? path`/schemas/${subject}/changes` : path`/schemas/${subject}`, true)
    },
  )
  return (
    <Dialog
      title={latest ? `New version of ${subject}` : 'New schema'}
      className="sheet"
      error={check.error ?? existing.error ?? register.error}
      command={subject && shell('gregor', 'schema', 'register', subject, `schema.${extensions[schemaType]}`)}
      action={{
        label: newest && !latest ? 'Add a version' : 'Register',
        run: register.mutate,
        disabled: !verdict?.is_compatible || register.isPending,
      }}
    >
      {!latest && (
        <>
          <Labelled label="Subject" help="For the values of the topic orders, clients look for orders-value.">
            <Input first value={name} set={setName} placeholder="orders-value" />
          </Labelled>
          <Choice label="Format" value={schemaType} set={setType} options={Object.entries(formatNames)} />
        </>
      )}
      <div>
        <span className="label">Schema</span>
        <Editor first={!!latest} selected label="Schema" value={schema} set={setSchema} />
      </div>
      {newest && !latest && !same && (
        <Note>
          <b>The subject {subject} exists.</b> This schema would follow its version {newest.version}.
        </Note>
      )}
      <div className="verdict" role="status">
        {same && (
          <div>
            <Check className="s" />
            <span className="strong">This schema is version {same.version} already</span>
            <p>The registry adds no version for a schema that the subject has.</p>
          </div>
        )}
        {verdict && (
          <div>
            {verdict.is_compatible ? <Check className="s" /> : <X className="s warn" />}
            <span className="strong">
              {newest
                ? `${verdict.is_compatible ? 'Compatible' : 'Not compatible'} (${levelName(level ?? '')})`
                : verdict.is_compatible
                  ? 'The schema is valid'
                  : 'The registry would reject it'}
            </span>
            {reasons(verdict)
              .slice(0, 10)
              .map((reason) => (
                <p key={reason}>{reason}</p>
              ))}
          </div>
        )}
      </div>
    </Dialog>
  )
}
