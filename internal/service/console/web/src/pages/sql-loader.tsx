// The SQL page is loaded when it is opened, because the first page has no room for it in its budget.

import { useQuery } from '@tanstack/react-query'
import { Empty, Skeleton } from '../parts/state'

export const sqlCode = {
  queryKey: ['code', 'sql'],
  queryFn: () => import('./sql'),
  staleTime: Number.POSITIVE_INFINITY,
}

export function SqlLoader() {
  const { data, error } = useQuery(sqlCode)
  if (data) return <data.SqlPage />
  if (!error) return <Skeleton />
  return (
    <Empty page title="This did not load" text="The node was upgraded after this tab was opened, or it did not answer.">
      <button type="button" className="button" onClick={() => location.reload()}>
        Reload the page
      </button>
    </Empty>
  )
}
