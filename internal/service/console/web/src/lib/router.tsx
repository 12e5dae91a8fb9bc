// The console keeps its state in the URL: the page, the tab, the filter, the selected message and the open dialog. URL
// parameters are never parsed as numbers, which could round a large offset or a numeric search term.

import type { ComponentProps } from 'react'
import { store, useStore } from './store'

export type Params = Record<string, string | number | undefined>

export interface Address {
  /** The URL-encoded path, without any prefix that a reverse proxy adds. */
  path: string
  search: URLSearchParams
}

/** base is the path under which the browser sees the console. It ends with a slash. */
export const base = new URL(document.baseURI).pathname

function parse(href: string): Address {
  const url = new URL(href, location.origin)
  return { path: url.pathname.slice(base.length - 1).replace(/(.)\/$/, '$1') || '/', search: url.searchParams }
}

export const address = store(parse(location.href))
addEventListener('popstate', () => address.set(parse(location.href)))

/** path is a template tag that encodes its values: path`/topics/${name}`. */
export const path = (parts: TemplateStringsArray, ...values: (string | number)[]) =>
  String.raw(parts, ...values.map(encodeURIComponent))

/** withParams appends the parameters that are not empty. */
export function withParams(to: string, params: Params) {
  const given = Object.entries(params).filter(([, value]) => value !== undefined && value !== '')
  return given.length ? `${to}?${new URLSearchParams(given.map(([name, value]) => [name, String(value)]))}` : to
}

export const href = (to: string) => base + to.slice(1)

let preload: (to: Address, opening?: boolean) => Promise<unknown> = async () => {}

/**
 * onPreload sets the function that fetches the data of a page before the page is shown. Its opening argument is true if
 * the user is opening the page, and false if the pointer is only hovering over a link to it.
 */
export function onPreload(f: typeof preload) {
  preload = f
}

let latest = 0

/** go opens a page. The old page stays visible until the new page has its data, but for at most 300 ms. */
export async function go(to: string, replace = false) {
  const mine = ++latest
  const target = parse(href(to))
  const moves = target.path !== address.get().path
  if (moves) await Promise.race([preload(target, true), new Promise((done) => setTimeout(done, 300))])
  if (mine !== latest) return
  address.set(target) // do this first: the next line throws in Safari if the history changes too often
  history[replace ? 'replaceState' : 'pushState'](null, '', href(to))
  if (moves) scrollTo(0, 0)
}

/** here returns the current address with some parameters changed. */
export const here = (changes: Params) =>
  withParams(address.get().path, { ...Object.fromEntries(address.get().search), ...changes })

/** setParams changes parameters of the current address, without a new entry in the history. */
export const setParams = (changes: Params) => void go(here(changes), true)

export const useParam = (name: string) => useStore(address).search.get(name) ?? ''

/** match returns the values of the pattern's :parts, or undefined if the path does not match. */
export function match(pattern: string, to: string): string[] | undefined {
  const [wanted, given] = [pattern.split('/'), to.split('/')]
  if (wanted.length !== given.length || wanted.some((w, i) => w[0] !== ':' && w !== given[i])) return undefined
  try {
    return given.filter((_, i) => wanted[i][0] === ':').map(decodeURIComponent)
  } catch {
    return undefined
  }
}

export function Link({ to, ...rest }: { to: string } & ComponentProps<'a'>) {
  const warm = () => void preload(parse(href(to)))
  return (
    <a
      {...rest}
      href={href(to)}
      onPointerEnter={warm}
      onClick={(e) => {
        if (e.metaKey || e.ctrlKey || e.shiftKey || e.altKey) return
        e.preventDefault()
        void go(to)
      }}
    />
  )
}
