// Finds the words of a text search in what the page shows, to highlight them.

const quoted = (text: string) => text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')

const shortEscapes: Record<string, string> = { '"': '"', '/': '/', '\t': 't' }

/** In JSON inside a JSON string, an escape has more than one backslash. */
const backslashes = '\\\\{1,8}'

const unicodeEscape = (character: string) =>
  character
    .split('')
    .map((unit) => `${backslashes}u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`)
    .join('')

/** spellings matches a character, or a run of backslashes. Matching those one by one would take exponential time. */
function spellings(part: string) {
  if (part[0] === '\\') return backslashes
  const cases = new Set([part, part.toLowerCase(), part.toUpperCase()])
  const short = shortEscapes[part] ? [backslashes + shortEscapes[part]] : []
  return `(?:${[quoted(part), ...short, ...[...cases].map(unicodeEscape)].join('|')})`
}

let last = { search: '', pattern: /$^/ }

/** patternOf matches each word of a search, or its quoted phrase, in any case and with any JSON escapes. */
export function patternOf(search: string) {
  if (search === last.search) return last.pattern
  const phrase = /^"([^"]+)"$/.exec(search.trim())?.[1]
  const words = phrase ? [phrase] : search.trim().split(/\s+/)
  const sources = words
    .toSorted((a, b) => b.length - a.length)
    .map((word) => word.match(/\\+|./gsu)!.map(spellings).join(''))
  last = { search, pattern: new RegExp(`(${sources.join('|')})`, 'iu') }
  return last.pattern
}
