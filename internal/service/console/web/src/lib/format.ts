// Numbers, sizes and times as the console shows them. The API sends 64-bit numbers as strings. They are converted to
// floating point only for display in rounded form; exact() keeps every digit.

import { localTime } from './store'

export type Numeric = number | string | bigint

/** exact writes a whole number with thousands separators. */
export const exact = (n: Numeric) =>
  String(typeof n === 'number' ? Math.round(n) : n)
    .replace(/\B(?=(\d{3})+$)/g, ',')
    .replace('-', '−')

/** round writes a number with one decimal place if it is below 10, and as a whole number otherwise. */
export const round = (n: number) => (Math.abs(n) < 9.95 ? String(Number(n.toFixed(1))) : exact(n))

export const rate = (n: number) => (n > 0 && n < 0.05 ? '< 0.1' : round(n))

/** count writes a number in full if it is below a million (17,680), and rounds it otherwise (184 M). */
export function count(value: Numeric) {
  const n = Number(value)
  return n < 1e6 ? exact(n) : n < 1e9 ? `${round(n / 1e6)} M` : `${round(n / 1e9)} B`
}

export const plural = (n: Numeric, one: string, many = `${one}s`) => `${count(n)} ${Number(n) === 1 ? one : many}`

export function byteUnit(n: number): [size: number, name: string] {
  const power = Math.min(5, Math.floor(Math.log10(Math.max(1, n * 1.0005)) / 3))
  return [1000 ** power, ['B', 'kB', 'MB', 'GB', 'TB', 'PB'][power]]
}

export function bytes(value: Numeric) {
  const [size, name] = byteUnit(Number(value))
  return `${round(Number(value) / size)} ${name}`
}

export const byteRate = (n: number) => `${bytes(Math.round(n))}/s`

export const percent = (share: number) => `${share > 0 && share < 0.005 ? '< 1' : Math.round(share * 100)}%`

export const second = 1000
export const minute = 60 * second
export const hour = 60 * minute
export const day = 24 * hour

/** duration writes a duration, given in milliseconds, with at most two units: 40 ms, 1.8 s, 10 min 38 s, 3 days. */
export function duration(ms: number) {
  if (ms === 0) return '0 s'
  if (ms < 999.5) return `${round(ms)} ms`
  if (ms < 59.5 * second) return `${round(ms / second)} s`
  const both = (large: number, name: string, small: number, smallName: string) => {
    const total = Math.round(ms / small)
    const [whole, rest] = [Math.floor((total * small) / large), total % (large / small)]
    const first = name === 'day' ? plural(whole, name) : `${whole} ${name}`
    return rest ? `${first} ${rest} ${smallName}` : first
  }
  if (ms < hour - 500) return both(minute, 'min', second, 's')
  return ms < day - 30 * second ? both(hour, 'h', minute, 'min') : both(day, 'day', hour, 'h')
}

/** roughly is like duration, but rounds down to a single unit. */
export function roughly(ms: number) {
  const unit = [day, hour, minute].find((u) => ms >= u) ?? second
  return duration(Math.max(0, Math.floor(ms / unit)) * unit)
}

export const kept = (ms: Numeric) => (Number(ms) < 0 ? 'for ever' : duration(Number(ms)))

export type Moment = string | number

export const millis = (t: Moment) => new Date(t).getTime()

export const ago = (t: Moment) => {
  const ms = Date.now() - millis(t)
  return ms < -minute ? `in ${roughly(-ms)}` : ms < second ? 'just now' : `${roughly(ms)} ago`
}

export const zone = () => (localTime.get() ? 'local' : 'UTC')

/** wall returns a date whose UTC fields show the time in the chosen zone. */
function wall(t: Moment) {
  const date = new Date(t)
  return localTime.get() ? new Date(date.getTime() - date.getTimezoneOffset() * minute) : date
}

// Producers choose the timestamps of records, so a time can be out of range.
const iso = (t: Moment) => wall(t).toJSON() ?? ''
const timeOfDay = (t: Moment) => iso(t).split('T')[1] ?? ''

export const clock = (t: Moment) => timeOfDay(t).slice(0, 5)
export const clockSeconds = (t: Moment) => timeOfDay(t).slice(0, 8)
export const clockMillis = (t: Moment) => timeOfDay(t).slice(0, 12)

const months = 'Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec'.split(' ')
export const date = (t: Moment) => `${wall(t).getUTCDate()} ${months[wall(t).getUTCMonth()]}`
export const isToday = (t: Moment) => iso(t).slice(0, 10) === iso(Date.now()).slice(0, 10)
export const fullTime = (t: Moment) =>
  iso(t) ? `${date(t)} ${wall(t).getUTCFullYear()}, ${clockMillis(t)}` : 'invalid time'

/** when writes a time, with the date unless it is today. */
export const when = (t: Moment, time = clock) => (isToday(t) ? time(t) : `${date(t)}, ${time(t)}`)

/** editableTime writes a time for an input field. */
export const editableTime = (t: Moment) => iso(t).slice(0, -1).replace('T', ' ').replace('.000', '')

/** some lists the first few names: "a, b and 3 more". */
export function some(names: string[], most = 2) {
  if (names.length > most + 1) return `${names.slice(0, most).join(', ')} and ${names.length - most} more`
  return names.length > 1 ? `${names.slice(0, -1).join(', ')} and ${names.at(-1)}` : names.join('')
}

/** visible writes control characters, and those that reverse or hide text, as escapes. */
export const visible = (name: string) =>
  name.replace(/[\p{Cc}\p{Cf}\p{Zl}\p{Zp}]/gu, (c) => `\\u${c.codePointAt(0)!.toString(16).padStart(4, '0')}`)

export const capital = (text: string) => text.charAt(0).toUpperCase() + text.slice(1)

/** sentence turns an error message of the API into a sentence. */
export const sentence = (text: string) =>
  // A first word such as retention.ms is a name, and keeps its case.
  text
    .trim()
    .replace(/^[a-z]+(?=[ :,])/, capital)
    .replace(/([^.?!])$/, '$1.')

/** shell joins the words of a command, and quotes those that a shell would interpret. It drops words that are false. */
export const shell = (...words: (string | false | undefined)[]) =>
  words
    .filter((w) => typeof w === 'string')
    .map((w) => (/^[\w@%+=:,./-]+$/.test(w) ? w : `'${w.replaceAll("'", `'\\''`)}'`))
    .join(' ')

export const sum = <T>(items: T[], of: (item: T) => Numeric) => items.reduce((n, item) => n + Number(of(item)), 0)

/** largest is Math.max for lists of any length. The result is at least 0. */
export const largest = (values: (number | null)[]) => values.reduce<number>((a, b) => Math.max(a, b ?? 0), 0)

/** known formats a value, or returns a dash if the API did not supply the value. */
export const known = <T>(value: T | null | undefined, format: (value: T) => string) =>
  value === null || value === undefined ? '–' : format(value)

export const seconds = (s: number) => duration(s * second)

/** amount writes a number of records that may be an upper bound, or unknown. */
export const amount = (n: Numeric, upTo: boolean, unknown: boolean, format: (n: Numeric) => string = count) =>
  unknown ? 'unknown' : upTo ? `up to ${format(n)}` : format(n)

export const lag = (of: { lag: number; lag_up_to: boolean; lag_unknown: boolean }, format?: (n: Numeric) => string) =>
  amount(of.lag, of.lag_up_to, of.lag_unknown, format)

type Counted = { records: number; records_up_to: boolean; records_unknown: boolean }

export const records = (of: Counted, format?: (n: Numeric) => string) =>
  amount(of.records, of.records_up_to, of.records_unknown, format)

/** recordsPhrase is like records, but includes the noun. */
export const recordsPhrase = (of: Counted) =>
  of.records_unknown ? 'an unknown number of records' : records(of, (n) => plural(n, 'record'))
