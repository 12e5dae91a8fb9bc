import {
  infiniteQueryOptions,
  keepPreviousData,
  QueryClient,
  queryOptions,
  useInfiniteQuery,
  useMutation,
  useQuery,
} from '@tanstack/react-query'
import { createContext, use, useRef } from 'react'
import { href, type Params, withParams } from '../lib/router'
import type { Failed, List, Session } from './types'

/** An ApiError is a failed request to /v1, /registry or /connect. The status is 0 if the node did not answer. */
export class ApiError extends Error {
  constructor(
    readonly status: number,
    message: string,
    readonly details: Partial<Failed> = {},
  ) {
    super(message)
  }
}

export const statusOf = (error: unknown) => (error instanceof ApiError ? error.status : undefined)

export const detailsOf = (error: unknown) => (error instanceof ApiError ? error.details : {})

export const sessionPath = '/v1/session'

export const SessionContext = createContext<Session>(null!)

/** useSession describes the user. The console leaves out the buttons that the user may not use. */
export function useSession() {
  const session = use(SessionContext)
  return {
    ...session,
    /** restricted is set if lists may leave out what the user is not allowed to see. */
    restricted: session.features.includes('acls') && !session.may.includes('alter'),
    /** has reports whether the cluster offers a feature, and the user may see it. */
    has: (feature: string) =>
      feature === 'access'
        ? session.kafka !== '' // only Gregor's nodes report whether they check permissions
        : session.features.includes(feature) &&
          (session.may.includes(feature === 'audit' ? 'alter' : 'describe') ||
            ['messages', 'sql', 'schemas', 'trash'].includes(feature)),
    /**
     * can reports whether the user may make a change. By default, it checks the operations that the user may perform on
     * the cluster. To check another resource, pass the operations that the user may perform on that resource.
     */
    can: (operation: string, operations = session.may) => !session.read_only && operations.includes(operation),
  }
}

async function failure(response: Response) {
  const text = await response.text()
  try {
    const body = JSON.parse(text)
    if (typeof body.message === 'string') return new ApiError(response.status, body.message, body)
  } catch {}
  const plain = response.headers.get('Content-Type')?.startsWith('text/plain') && text.trim()
  return new ApiError(response.status, plain || `the node answered with status ${response.status}`)
}

// A user's own new password ends the old cookie before the response brings a new one. A poll in between is repeated,
// or the login page would replace the only copy of the password.
let passwordChange: Promise<unknown> | undefined

/** request sends a request, and throws an ApiError unless it succeeds. */
export async function request(method: string, path: string, body?: unknown, signal?: AbortSignal) {
  const attempt = () =>
    fetch(href(path), {
      method,
      signal,
      body: body === undefined ? undefined : JSON.stringify(body),
      headers: { 'X-Requested-With': 'console', ...(body === undefined ? {} : { 'Content-Type': 'application/json' }) },
    })
  let response: Response
  try {
    const first = attempt()
    if (method === 'POST' && path === '/v1/users') passwordChange = first.catch(() => {})
    response = await first
    if (response.status === 401 && method === 'GET' && passwordChange) response = await passwordChange.then(attempt)
  } catch (error) {
    if (signal?.aborted && signal.reason?.name !== 'TimeoutError') throw error
    throw new ApiError(0, 'the node does not answer', { hint: 'check that it is running, and that you can reach it' })
  }
  if (response.status === 401 && path !== sessionPath) void queries.invalidateQueries({ queryKey: [sessionPath] })
  if (!response.ok) throw await failure(response)
  return response
}

export async function send<T = unknown>(method: string, path: string, body?: unknown, signal?: AbortSignal) {
  const text = await (await request(method, path, body, signal)).text()
  return (text ? JSON.parse(text) : null) as T
}

/** get sends a GET request. It times out after 20 s, because a request that hangs would block all further polling. */
export const get = <T>(path: string, signal?: AbortSignal) =>
  send<T>('GET', path, undefined, AbortSignal.any([AbortSignal.timeout(20_000), ...(signal ? [signal] : [])]))

// The network mode is "always" because a node on this machine answers even if the browser thinks that it is offline.
export const queries = new QueryClient({
  defaultOptions: {
    queries: { retry: false, staleTime: 1000, networkMode: 'always' },
    mutations: { networkMode: 'always' },
  },
})

// A query without data forgets its error whenever it asks again. With each poll, the page would replace the error with
// a skeleton, and the user would lose the focus and any input. So an error on the page stays until the next answer.
const lastErrors = new WeakMap<object, Error>()
queries.getQueryCache().subscribe((event) => {
  const { query } = event
  const action = event.type === 'updated' ? event.action : undefined
  if (action?.type === 'success' || query.getObserversCount() === 0) {
    lastErrors.delete(query)
  } else if (action?.type === 'error') {
    lastErrors.set(query, action.error)
  } else if (action?.type === 'fetch' && lastErrors.has(query)) {
    query.setState({ status: 'error', error: lastErrors.get(query) })
  }
})

export const resource = <T>(path: string) => queryOptions({ queryKey: [path], queryFn: () => get<T>(path) })

// Each refused request adds an entry to the audit log. To avoid flooding that log, polling stops after a refusal.
const refused = (error: unknown) => [401, 403].includes(statusOf(error) ?? 0)

interface Options {
  /** Milliseconds between requests while the tab is visible; false to ask only once. */
  every?: number | false
  /** Whether to keep showing the previous path's data until the new data arrives. */
  keep?: boolean
}

/** useLive reads a resource, and keeps it up to date. It does nothing while the path is false. */
export function useLive<T>(path: string | false, { every = 2000, keep }: Options = {}) {
  return useQuery({
    ...resource<T>(path || ''),
    enabled: path !== false,
    refetchInterval: (query) => !refused(query.state.error) && every,
    placeholderData: keep ? keepPreviousData : undefined,
  })
}

export const list = <T>(path: string, params: Params = {}) =>
  infiniteQueryOptions({
    queryKey: ['list', withParams(path, params)],
    queryFn: ({ pageParam }) => get<List<T>>(withParams(path, { ...params, cursor: pageParam })),
    initialPageParam: '',
    getNextPageParam: (page) => page.next,
  })

/** useList reads a list that the server filters, sorts and paginates. */
export function useList<T>(path: string, params: Params = {}, every = 2000) {
  const query = useInfiniteQuery({
    ...list<T>(path, params),
    refetchInterval: (q) => !refused(q.state.error) && every * (q.state.data?.pages.length ?? 1),
    placeholderData: keepPreviousData,
    select: ({ pages }) => ({ ...pages[0], items: pages.flatMap((page) => page.items) }),
  })
  return [query, () => void query.fetchNextPage()] as const
}

/** usePreview sends a request that changes nothing, such as a dry run, whenever its body changes. */
export function usePreview<T>(method: string, path: string, body: unknown, enabled = true) {
  return useQuery({
    queryKey: ['preview', method, path, body],
    queryFn: ({ signal }) => send<T>(method, path, body, signal),
    enabled,
    gcTime: 0,
    placeholderData: keepPreviousData,
  })
}

/**
 * useChange runs a change, and then refreshes everything on the page. It ignores a call while the change is running: in a
 * busy browser, a second click arrives before React has disabled the button.
 */
export function useChange<T, Input = void>(change: (input: Input) => Promise<T>, done?: (result: T) => void) {
  const running = useRef(false)
  const mutation = useMutation({
    mutationFn: change,
    onSuccess: done,
    onSettled: () => {
      running.current = false
      void queries.invalidateQueries({ predicate: (q) => q.queryKey[0] !== 'preview' })
    },
  })
  const mutate: typeof mutation.mutate = (...args) => {
    if (running.current) return
    running.current = true
    mutation.mutate(...args)
  }
  return { ...mutation, mutate }
}

/** lines yields the objects of a response that has one JSON object on each line. */
export async function* lines<T>(response: Response): AsyncGenerator<T> {
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader()
  let rest = ''
  for (let part = await reader.read(); !part.done; part = await reader.read()) {
    const complete = (rest + part.value).split('\n')
    rest = complete.pop()!
    for (const line of complete) if (line) yield JSON.parse(line)
  }
}
