// JSON.parse rounds 9007199254740993 and turns 1.10 into 1.1. This file reads and lays out JSON as text, so that each
// number keeps the digits that its producer wrote.

/** A Token is a key, a string, a number, punctuation, or other text. */
export interface Token {
  kind: 'k' | 's' | 'n' | 'p' | ''
  text: string
  /** For a value: its path in a search expression, such as value.card.last4. */
  path?: string
}

const pattern = /("(?:[^"\\\n]|\\.)*"?)(?=(\s*:)?)|(-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?)|([{}[\],:])|\s+|[A-Za-z_]\w*|./gsy

/** tokens splits any text, even JSON that is cut off or invalid. Joining the tokens gives the original text. */
export function tokens(text: string): Token[] {
  return Array.from(text.matchAll(pattern), (m) => ({
    kind: m[1] ? (m[2] ? 'k' : 's') : m[3] ? 'n' : m[4] ? 'p' : '',
    text: m[0],
  }))
}

export type Tree = Token | { open: '{' | '['; children: { key?: string; value: Tree }[] }

const maxDepth = 64

/** parse returns undefined if the text is not JSON, or is nested too deeply to lay out. */
export function parse(text: string): Tree | undefined {
  try {
    JSON.parse(text) // only checks the syntax
    const list = tokens(text).filter((t) => t.text.trim() && t.text !== ',' && t.text !== ':')
    let next = 0
    const read = (depth: number): Tree => {
      const token = list[next++]
      if (token.kind !== 'p') return token
      if (depth > maxDepth) throw new RangeError('nested too deeply')
      const children = []
      while (list[next].text !== '}' && list[next].text !== ']') {
        children.push({ key: token.text === '{' ? list[next++].text : undefined, value: read(depth + 1) })
      }
      next++
      return { open: token.text as '{' | '[', children }
    }
    return read(0)
  } catch {
    return undefined
  }
}

const mark = (text: string): Token => ({ kind: 'p', text })

function step(path: string, key: string | undefined, index: number) {
  if (key === undefined) return `${path}[${index}]`
  return /^"[A-Za-z_]\w*"$/.test(key) ? `${path}.${key.slice(1, -1)}` : `${path}[${key}]`
}

const label = (key?: string): Token[] => (key === undefined ? [] : [{ kind: 'k', text: key }, mark(': ')])

/** inline lays a tree out on one line. It returns undefined if that takes more than the given number of characters. */
function inline(tree: Tree, path: string, space: number): Token[] | undefined {
  if (!('open' in tree)) return tree.text.length <= space ? [{ ...tree, path }] : undefined
  const pad = tree.open === '{' && tree.children.length ? ' ' : ''
  const line = [mark(tree.open + pad)]
  let left = space - 2 - 2 * pad.length
  for (const [i, { key, value }] of tree.children.entries()) {
    const before = [...(i ? [mark(', ')] : []), ...label(key)]
    left -= join(before).length
    const inner = inline(value, step(path, key, i), left)
    if (!inner) return undefined
    left -= join(inner).length
    line.push(...before, ...inner)
  }
  return [...line, mark(pad + (tree.open === '{' ? '}' : ']'))]
}

export const join = (line: Token[]) => line.map((t) => t.text).join('')

export interface Line {
  depth: number
  tokens: Token[]
}

/** layout indents a tree. Inner objects and arrays stay on one line if they fit into the width. */
export function layout(tree: Tree, width: number, root = 'value'): Line[] {
  const lines: Line[] = []
  const add = (node: Tree, path: string, depth: number, before: Token[], after: Token[]) => {
    const leaf = !('open' in node) || node.children.length === 0
    const space = leaf ? Number.POSITIVE_INFINITY : depth ? width - 2 * depth - join(before).length : 0
    const short = inline(node, path, space)
    if (short) lines.push({ depth, tokens: [...before, ...short, ...after] })
    else if ('open' in node) {
      lines.push({ depth, tokens: [...before, mark(node.open)] })
      for (const [i, { key, value }] of node.children.entries()) {
        add(value, step(path, key, i), depth + 1, label(key), i < node.children.length - 1 ? [mark(',')] : [])
      }
      lines.push({ depth, tokens: [mark(node.open === '{' ? '}' : ']'), ...after] })
    }
  }
  add(tree, root, 0, [], [])
  return lines
}

/** pretty indents JSON, and returns other text unchanged. */
export function pretty(text: string, width = 72) {
  const tree = parse(text)
  if (!tree) return text
  return layout(tree, width)
    .map((line) => '  '.repeat(line.depth) + join(line.tokens))
    .join('\n')
}

/** compact removes the white space from JSON, and returns other text unchanged. */
export const compact = (text: string) => (parse(text) ? join(tokens(text).filter((t) => t.text.trim())) : text)

/** fields returns the strings, numbers, booleans and nulls in a JSON text, by path. The text may be cut off. */
export function fields(text: string, root = 'value'): Map<string, Token> {
  const found = new Map<string, Token>()
  const open: { path: string; key?: string; index: number }[] = []
  for (const token of tokens(text)) {
    const top = open.at(-1)
    const path = () => (top ? step(top.path, top.key, top.index) : root)
    if (token.text === '{' || token.text === '[') open.push({ path: path(), index: 0 })
    else if (token.text === '}' || token.text === ']') open.pop()
    else if (top && token.kind === 'k') top.key = token.text
    else if (top && token.text === ',') top.index++
    else if (top && token.kind !== 'p' && token.text.trim()) found.set(path(), token)
    if (open.length > maxDepth) break
  }
  return found
}

/** unquoted returns the text of a value, without the quotes of a string. */
export function unquoted(token: Token): string {
  try {
    return token.kind === 's' ? JSON.parse(token.text) : token.text
  } catch {
    return token.text // the string is cut off
  }
}
