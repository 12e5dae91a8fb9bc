// Some pages are loaded when one of them is opened, because the first page has no room for them in its budget.

import { useQuery } from '@tanstack/react-query'
import type { ReactNode } from 'react'
import { Empty, Skeleton } from './state'

/** codeOf returns the query that loads a module. */
export const codeOf = <Module,>(name: string, load: () => Promise<Module>) => ({
  queryKey: ['code', name],
  queryFn: load,
  staleTime: Number.POSITIVE_INFINITY,
})

interface Props<Module> {
  code: ReturnType<typeof codeOf<Module>>
  children: (module: Module) => ReactNode
}

export function Later<Module>({ code, children }: Props<Module>) {
  const { data, error } = useQuery(code)
  if (data) return children(data)
  if (!error) return <Skeleton />
  return (
    <Empty page title="This did not load" text="The node was upgraded after this tab was opened, or it did not answer.">
      <button type="button" className="button" onClick={() => location.reload()}>
        Reload the page
      </button>
    </Empty>
  )
}
