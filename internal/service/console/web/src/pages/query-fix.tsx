// The dialog that applies a remedy of a failed query.

import type { Fix } from '../api/connect'
import type { QueryChange } from '../api/types'
import { ChangeDialog } from '../parts/dialog'
import { SqlText } from './sql-editor'

/** withSetting puts a setting at the start of a script, and removes the statements that would override it. */
function withSetting(sql: string, key: string, value: string) {
  const earlier = new RegExp(`(?<=^|;)\\s*SET\\s+'${key.replaceAll('.', '\\.')}'\\s*=\\s*'[^']*'\\s*;`, 'gim')
  return `SET '${key}' = '${value}';\n${sql.replace(earlier, '').trimStart()}`
}

export function FixQuery({ name, sql, fix }: { name: string; sql: string; fix: Fix }) {
  const body: QueryChange = fix.sql
    ? { sql: fix.sql }
    : { sql: withSetting(sql, fix.setting!, fix.value!), name, replace: true }
  return (
    <ChangeDialog title={fix.label} label={fix.label} method="POST" path="/v1/queries" body={body} danger={!!fix.sql}>
      <SqlText text={body.sql} />
    </ChangeDialog>
  )
}
