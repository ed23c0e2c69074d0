/** The grammar of the lists of client secrets and data tokens. */
import { createHash } from 'node:crypto'
import test from 'tape'
import { AccessList, clientSecrets, dataTokens } from '../../../../lib/tools/command/serve/access-list.ts'
import { seedsOr } from '../../../support/seeds.ts'

const timeout = 30_000
const bytesOf = (seed: number, outputLength: number): Buffer => createHash('shake256', { outputLength }).update(String(seed)).digest()
const hex = bytesOf(0, 16).toString('hex')
const base64 = bytesOf(0, 32).toString('base64')

type Reading = string[] | number

/** Each secret with its rights, or the number of the line that is refused. Both kinds of list must agree. */
async function read (text: string): Promise<Reading> {
  const env = { QUORUM_LEVEL_CLIENTS: text, QUORUM_LEVEL_DATA_TOKENS: text }
  const kinds = /[^ -~\r\n\t]/.test(text) ? [clientSecrets] : [clientSecrets, dataTokens]
  const [first, second = first] = await Promise.all(kinds.map(kind => new AccessList(kind, undefined, [], env).read().then(
    entries => entries.map(({ secret, readOnly, sublevel = [] }) => [secret, readOnly ? 'reads' : 'writes', ...sublevel].join(' ')),
    ({ message }) => Number(/line (\d+) of QUORUM_LEVEL_/.exec(message)?.[1])
  )))
  if (String(first) !== String(second)) throw new Error(`Secrets and tokens differ: ${text}`)
  return first!
}

/** The texts that do not give what is expected. */
async function wrongOf (cases: Array<readonly [text: string, expected: Reading]>): Promise<string[]> {
  const wrong: string[] = []
  for (const [text, expected] of cases) {
    if (JSON.stringify(await read(text)) !== JSON.stringify(expected)) wrong.push(text)
  }
  return wrong
}

const names = ['billing-department', 'BILLING_SERVICES', 'BillingAPIClients', 'k8s.tenants.eu-west-1', 'shop/geschäftskunden', 'reports@example.com']
const frames = ['[@]', '[[@]]', '@:', '---@---', '==@==', '**@**', '{@}', '<@>', '(@)', '//@', ';@', '/*@*/', '<!--@-->']
const marked = [
  ...names.flatMap(name => frames.map(frame => frame.replace('@', name))),
  ...['-', '=', '*', '_', '/', '─', '-=', '+--'].map(part => part.repeat(20)),
  'BILLING_SERVICES=', `//${hex}`, `;${base64}`, `//${base64}`
]

test('a heading is refused, whatever it looks like', { timeout }, async (t) => {
  const headings = [...names, ...marked]
  t.deepEqual(await wrongOf(headings.map(line => [`${line}\n${hex} read-only\n`, 1])), [])
  t.deepEqual(await wrongOf(headings.map(line => [`${hex}\r\n\r\n${line} # shop\r\n`, 3])), [])
  t.deepEqual(await wrongOf(headings.map(line => [`#${line}\n${hex}\n`, [`${hex} writes`]])), [])
  t.deepEqual(await wrongOf(marked.map(line => [`# clients\n${line}\n`, 2])), [], 'with marks, also as the only line')
  t.deepEqual(await wrongOf([`;${base64}`, `//${base64}`, `//${hex}`].map(word => [`${word} read-only\n`, 1])), [], 'a secret that was commented out')
  const one = await new AccessList(clientSecrets, undefined, [], { QUORUM_LEVEL_CLIENT_SECRET: '[billing-department]' }).read()
  t.equal(String(one[0]?.secret), '[billing-department]', 'the variable for one secret has no headings')
})

test('a random secret needs no right as the only line, even if it has the marks of a heading', { timeout }, async (t) => {
  const words = Array.from({ length: 50 }, (_, seed) => {
    const [padded, url] = [bytesOf(seed, 32).toString('base64'), bytesOf(seed, 32).toString('base64url')]
    return [`//${padded.slice(2)}`, `--${url.slice(2)}`, `${url}:`, `;${url}!`, `(${url})`]
  }).flat()
  t.deepEqual(await wrongOf(words.map(word => [`${word}\n`, [`${word} writes`]])), [])
})

test('a wrapped secret is refused, wherever its rights are', { timeout }, async (t) => {
  const cases: Array<[string, number]> = []
  for (const [encoding, width] of [['base64', 60], ['base64', 64], ['base64', 76], ['base64url', 64], ['hex', 60], ['hex', 76]] as const) {
    for (let size = 39; size <= 140; size++) {
      const [first, ...rest] = bytesOf(size, size).toString(encoding).match(new RegExp(`.{1,${width}}`, 'g'))!
      if (rest.length === 0) continue
      for (const rights of ['', ' sublevel=a', ' read-only # reports']) cases.push([`${hex}\n${first}\n${rest.join('\n')}${rights}\n`, 2])
      // Such a rest is a whole secret by its form: see spec/corner-cases.md#files-of-secrets.
      if (!/^([\da-f]{32}){1,2}$/.test(rest[0]!)) cases.push([`${first} read-only\n${rest.join('\n')}\n`, 2])
    }
  }
  t.deepEqual(await wrongOf(cases), [])
})

test('a right that is named only in a comment is refused', { timeout }, async (t) => {
  const comments = ['reports read-only', 'READONLY', '(read only)', 'sublevel=shop', 'a # read-write']
  const refused = comments.flatMap(comment => [`${hex} # ${comment}`, `${base64}\t#${comment}\r\n`])
  t.deepEqual(await wrongOf(refused.map(text => [text, 1])), [])
  t.deepEqual(await read(`# read-only\n${hex} # all sublevels, thread-only`), [`${hex} writes`])
})

test('a line is refused if its comment names a restriction that it lacks', { timeout }, async (t) => {
  const restrictions = {
    'read-only': ['read-only', 'READONLY', '(read only)'],
    'sublevel=a': ['sublevel=a', 'sublevel = a,', '(Sub-level=a)'],
    'sublevel=ab': ['sublevel=ab', 'sublevel=ab.']
  }
  const meanings = {
    'read-write': 'writes',
    'read-only': 'reads',
    'sublevel=a': 'writes a',
    'read-write sublevel=ab': 'writes ab',
    'sublevel=a read-only sublevel=ab': 'reads a ab'
  }
  const cases: Array<[string, Reading]> = []
  for (const [rights, meaning] of Object.entries(meanings)) {
    cases.push([`${hex} ${rights} # never read-write`, [`${hex} ${meaning}`]])
    for (const [restriction, spellings] of Object.entries(restrictions)) {
      const expected = rights.split(' ').includes(restriction) ? [`${hex} ${meaning}`] : 1
      for (const spelling of spellings) cases.push([`${hex} ${rights} # reports ${spelling}\r\n`, expected])
    }
  }
  t.deepEqual(await wrongOf(cases), [])
  t.equal(await read(`${hex} sublevel=a # sublevel=a, and then sublevel=b`), 1, 'each of several counts')
})

test('LF, CRLF and CR each end a line, and its comment', { timeout }, async (t) => {
  const endings = ['\n', '\r\n', '\r']
  const cases = endings.flatMap(first => endings.flatMap((second): Array<[string, Reading]> => [
    [`# shop${first}${hex} # orders${second}${base64} read-only${first}`, [`${hex} writes`, `${base64} reads`]],
    [`${hex} # orders${first}# reports${second}${base64} red-only`, 3]
  ]))
  t.deepEqual(await wrongOf(cases), [])
})

test('words that sed has appended to a line with CRLF restrict its secret', { timeout }, async (t) => {
  t.deepEqual(await read(`${hex} sublevel=a\r read-only\n${base64} read-write\r\n`), [`${hex} reads a`, `${base64} writes`])
  t.deepEqual(await read(`${hex}\r  ${base64} read-only\r`), [`${hex} writes`, `${base64} reads`], 'an indented line')
})

test("a sublevel's name is no variable, and has no right joined to it", { timeout }, async (t) => {
  const joined = [...',;|&+'].flatMap(mark => ['read-only', 'readOnly', 'read-write', 'sublevel=b'].map(right => `a${mark}${right}`))
  const variables = ['TENANT', '{TENANT}', '(TENANT)', 'env:TENANT'].map(name => `$${name}`)
  const refused = [...joined, ...variables, '{{tenant}}', '<tenant>', '[a]', '(a)', '"a"', "'a'", '`a`', '“a”', 'a!b', '']
  t.deepEqual(await wrongOf(refused.map(name => [`${hex} sublevel=${name}`, 1])), [])
  const legal = ['read-only', 'users-read-only', 'a,b', 'a:b', 'a[0]', 'US$', "o'brien", '#1', '\\$a', '%a']
  t.deepEqual(await wrongOf(legal.map(name => [`${hex} sublevel=${name}`, [`${hex} writes ${name}`]])), [])
  t.equal(await read(`${hex} read-write read-only`), 1, 'nor do rights contradict each other')
})

test('the secrets of generators and of people are accepted', { timeout }, async (t) => {
  const rights = [
    ['read-write', 'writes'],
    ['read-only', 'reads'],
    ['sublevel=a', 'writes a'],
    ['sublevel=a\tread-write sublevel=b # shop', 'writes a b'],
    ['read-only sublevel=a', 'reads a']
  ] as const
  const cases: Array<[string, string[]]> = []
  const add = (word: string, seed: number): void => {
    const [text, meaning] = rights[seed % rights.length]!
    cases.push([`${word} ${text}\n${hex}\n`, [`${word} ${meaning}`, `${hex} writes`]])
  }
  const typed = ['correct-horse-battery!', '$uper-secret-password', '"a-secret-in-quotes"', 'пароль-для-клиентов', 'x'.repeat(16)]
  for (const [i, word] of [...typed, '[billing-department]'].entries()) add(word, i)
  for (const word of [...typed, base64]) cases.push([`# shop\n\n${word} # since May\n`, [`${word} writes`]])
  for (const seed of seedsOr(1, 500)) {
    const [short, long] = [bytesOf(seed, 16), bytesOf(seed, 48)]
    const password = String.fromCharCode(...short.map(byte => 33 + byte % 94)).replace(/^#/, 'x')
    for (const word of [`{${short.toHex()}}`, short.toString('base64url'), long.toString('base64'), password]) add(word, seed)
    const bare = [short.toHex(), long.toString('hex', 16).toUpperCase()]
    cases.push([bare.join('\n'), bare.map(word => `${word} writes`)])
  }
  t.deepEqual(await wrongOf(cases), [])
})
