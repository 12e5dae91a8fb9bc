import { expect, test } from '@playwright/test'
import { readOffsets, withoutSecret } from '../src/api/connect'
import { diff } from '../src/lib/diff'
import * as f from '../src/lib/format'
import { compact, fields, join, pretty, tokens } from '../src/lib/json'

test('pretty-printing JSON changes only whitespace', () => {
  const text = '{"id":9007199254740993,"a b":[1.10,-1e400,{}],"s":"\\"}{, :","card":{"last4":"4242"},"id":null}'
  expect(compact(pretty(text, 10))).toBe(text)
  expect(pretty(text)).toContain('  "card": { "last4": "4242" },\n')
  expect([...fields(text)].map(([path, token]) => `${path}=${token.text}`)).toEqual([
    'value.id=null',
    'value["a b"][0]=1.10',
    'value["a b"][1]=-1e400',
    'value.s="\\"}{, :"',
    'value.card.last4="4242"',
  ])
  for (let end = 0; end < text.length; end++) expect(join(tokens(text.slice(0, end)))).toBe(text.slice(0, end))
})

test('a diff contains both texts, and no more changes than needed', () => {
  const texts = ['', 'a', 'abc', 'cab', 'abcabba', 'cbabac'].map((letters) => [...letters].join('\n'))
  for (const a of texts) {
    for (const b of texts) {
      const side = (without: string) =>
        diff(a, b)
          .filter((l) => l.kind !== without)
          .map((l) => l.text)
          .join('\n')
      expect([side('add'), side('del')]).toEqual([a, b])
    }
  }
  expect(diff(texts[4], texts[5]).filter((l) => l.kind !== 'same')).toHaveLength(5)
})

test('numbers and durations are formatted to be human-readable', () => {
  expect(f.exact('-9223372036854775807')).toBe('−9,223,372,036,854,775,807')
  expect([0, 999, 999_999, 8_400_000, 118e9].map(f.bytes)).toEqual(['0 B', '999 B', '1 MB', '8.4 MB', '118 GB'])
  expect([40, 1800, 59_900, 638_000, 3_599_900, 7 * f.day].map(f.duration)).toEqual([
    '40 ms',
    '1.8 s',
    '1 min',
    '10 min 38 s',
    '1 h',
    '7 days',
  ])
})

test('commands are safe to paste into a shell', () => {
  expect(f.shell('gregor', false, "it's $(bad)", 'a.b')).toBe(`gregor 'it'\\''s $(bad)' a.b`)
})

test('only secrets are masked', () => {
  const shown = ['http.authorization.type', 'oauth2.client.authorization.mode', 'oauth2.access.token.url']
  for (const key of shown) expect(withoutSecret(key, 'static'), key).toBe('static')
  const masked = ['http.headers.authorization', 'oauth2.client.secret', 'connection.password', 'sasl.jaas.config']
  masked.push('value.converter.basic.auth.user.info', 'headers', 'http.headers.additional')
  for (const key of masked) expect(withoutSecret(key, 'x'), key).toBe('•••')
  expect(withoutSecret('url', 'https://ann:p@ss@db/a@b')).toBe('https://ann:•••@db/a@b')
  expect(withoutSecret('url', 'https://db?api_key=x&a=1&sslpassword=y')).toBe(
    'https://db?api_key=•••&a=1&sslpassword=•••',
  )
})

test("a connector's offsets keep their digits", () => {
  const { rows } = readOffsets('{"offsets":[{"partition":{"a":"b"},"offset":{"lsn":9007199254740993,"k":{"id":[1]}}}]}')
  expect([...rows[0].partition, ...rows[0].offset!].join(' ')).toBe('a,b lsn,9007199254740993 k,{"id":[1]}')
})
