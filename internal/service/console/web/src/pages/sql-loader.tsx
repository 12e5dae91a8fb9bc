import type { Status } from '../api/connect'
import { codeOf, Later } from '../parts/later'

export const sqlCode = codeOf('sql', () => import('./sql'))

/** SqlLoader shows the page of the given query, the list of queries, or else the SQL page. */
export function SqlLoader({ query, list }: { query?: Status; list?: boolean }) {
  return (
    <Later code={sqlCode}>
      {(sql) => (query ? <sql.QueryPage status={query} /> : list ? <sql.QueriesPage /> : <sql.SqlPage />)}
    </Later>
  )
}
