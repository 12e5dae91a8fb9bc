import type { InfiniteData, QueryFilters } from '@tanstack/react-query'
import { queries } from './client'
import type { List, Topic } from './types'

const topicLists: QueryFilters = {
  predicate: ({ queryKey: [kind, to] }) => kind === 'list' && /^\/v1\/topics(\?|$)/.test(String(to)),
}

/** forgetTopic takes a deleted topic out of the lists that the browser has, which would show it until their next answer. */
export function forgetTopic(name: string) {
  void queries.cancelQueries(topicLists)
  queries.setQueriesData<InfiniteData<List<Topic>>>(topicLists, (data) => {
    if (!data?.pages.some((page) => page.items.some((t) => t.name === name))) return data
    const without = (page: List<Topic>) => ({
      ...page,
      items: page.items.filter((t) => t.name !== name),
      total: page.total - 1,
    })
    return { ...data, pages: data.pages.map(without) }
  })
}
