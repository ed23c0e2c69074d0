import { readFileSync } from 'node:fs'
import test from 'tape'
import { codes } from '../../lib/base/errors.ts'
import type { Limit, OptionLimit } from '../../lib/config/limits.ts'
import { fixedLimits, optionLimits } from '../../lib/config/limits.ts'
import { readOptions } from '../../lib/replicator/read-options.ts'

const timeout = 30_000

type Unit = 'bytes' | 'ms' | 'number'

const units = [['PiB', 2 ** 50], ['TiB', 2 ** 40], ['GiB', 2 ** 30], ['MiB', 2 ** 20], ['KiB', 2 ** 10]] as const

/** What the comments say: of each limit, what it bounds, and what happens beyond. */
const source = readFileSync('lib/config/limits.ts', 'utf8').replaceAll(/\n +\*(?=[ /])/g, '')
const words = new Map([...source.matchAll(/\/\*\* (.+) \| (.+?) *\*?\/\n {2}(\w+): /g)]
  .map(([, what, beyond, name]) => [name, { what: what as string, beyond: beyond as string }]))

function unitOf (name: string): Unit {
  return /Ms$/.test(name) ? 'ms' : /Bytes(Max)?$/.test(name) ? 'bytes' : 'number'
}

function amount (value: number, unit: Unit): string {
  if (unit === 'number') return value.toLocaleString('en')
  if (unit === 'ms') return value % 1000 === 0 ? `${(value / 1000).toLocaleString('en')} s` : `${value.toLocaleString('en')} ms`
  const [name, size] = units.find(([, size]) => value >= size && value % size === 0) ?? ['bytes', 1]
  return `${(value / size).toLocaleString('en')} ${value === 1 ? 'byte' : name}`
}

/** The cells of each row in the tables of a page. */
function rowsOf (path: string): string[][] {
  return readFileSync(path, 'utf8').split('\n').filter((line) => line.startsWith('| '))
    .map((line) => line.split('|').slice(1, -1).map((cell) => cell.trim()))
}

function codesIn (text = ''): string[] {
  return text.match(/LEVEL_\w+/g) ?? []
}

/** What a page has to say of a limit, in whatever words: its value, and the codes beyond it. */
function factsOf (name: string, { value }: Limit): unknown[] {
  return [amount(value, unitOf(name)), codesIn(words.get(name)?.beyond)]
}

test('each limit says what it bounds, and what happens beyond', { timeout }, async (t) => {
  t.deepEqual([...words.keys()], [...Object.keys(optionLimits), ...Object.keys(fixedLimits)])
  const known = new Set<string>(Object.values(codes))
  for (const [name, { beyond }] of words) for (const [code] of beyond.matchAll(/LEVEL_\w+/g)) t.ok(known.has(code), `${name}: ${code}`)
})

test('docs/reference/limits.md has the default, range and codes of each option', { timeout }, async (t) => {
  const found = rowsOf('docs/reference/limits.md').filter((row) => row.length === 4 && row[2]?.startsWith('`'))
    .map(([, value, option, beyond]) => [option, [value, codesIn(beyond)]])
  const wanted = Object.entries<OptionLimit>(optionLimits).map(([name, limit]) => {
    const [min, max] = [limit.min, limit.max].map((edge) => amount(edge, unitOf(name)))
    return [`\`${name}\`: ${min} to ${max}`, factsOf(name, limit)]
  })
  t.deepEqual(Object.fromEntries(found), Object.fromEntries(wanted))
})

test('docs/reference/limits.md has the fixed limits that applications meet', { timeout }, async (t) => {
  const found = rowsOf('docs/reference/limits.md').filter(([, , option]) => option === '').map(([, value, , beyond]) => [value, codesIn(beyond)])
  t.deepEqual(found, (['operations', 'observerWriteBytes', 'backlog', 'members'] as const).map((name) => factsOf(name, fixedLimits[name])))
})

test('docs/reference/limits.md has the fixed limits that clients meet', { timeout }, async (t) => {
  const rows = rowsOf('docs/reference/limits.md')
  for (const [name, limit] of [
    ['clients', 'Clients of one node'],
    ['clientHandles', 'Open iterators, snapshots and transactions of one client']
  ] as const) {
    const [, value = '', beyond] = rows.find(([what]) => what?.startsWith(limit)) ?? []
    t.deepEqual([value.split(', ')[0], codesIn(beyond)], factsOf(name, fixedLimits[name]), name)
  }
})

test('spec/limits.md has the value and codes of each fixed limit', { timeout }, async (t) => {
  const found = rowsOf('spec/limits.md').slice(1).map(([name, , value, beyond]) => [name, [value, codesIn(beyond)]])
  const wanted = Object.entries<Limit>(fixedLimits).map(([name, limit]) => [`\`${name}\``, factsOf(name, limit)])
  t.deepEqual(Object.fromEntries(found), Object.fromEntries(wanted))
})

test('each option that is a limit has its default', { timeout }, async (t) => {
  const settings = readOptions({})
  for (const [name, { value, min, max }] of Object.entries<OptionLimit>(optionLimits)) {
    t.equal(settings[name as keyof typeof optionLimits], value, name)
    t.ok(min <= value && value <= max, `${name} may be set to its default`)
  }
})

test('the description of the wire format has the limits of frames', { timeout }, async (t) => {
  const spec = readFileSync('spec/wire.md', 'utf8')
  const section = spec.slice(spec.indexOf('\n## Limits\n')).split('\n## ')[1] ?? ''
  const { handshakeBytes, messages, frameBytes, strangerFrameBytes, operations, members, handshakes, handshakeMs } = fixedLimits
  const rows = [
    `| handshake payload | ${handshakeBytes.value.toLocaleString('en')} bytes |`,
    `| messages in a frame | ${messages.value.toLocaleString('en')}, together ${amount(frameBytes.value, 'bytes')} |`,
    `| a frame of a peer that is no member | ${amount(strangerFrameBytes.value, 'bytes')} |`,
    `| operations of a write | ${operations.value.toLocaleString('en')} |`,
    `| body of a write | ${amount(optionLimits.writeBytesMax.max, 'bytes')} |`,
    `| members, ids in a list, addresses | ${members.value} |`,
    `| connections in the handshake, on one node | ${handshakes.value} |`,
    `| time to connect, time for the handshake | ${amount(handshakeMs.value, 'ms')} each |`
  ]
  for (const row of rows) t.ok(section.split('\n').includes(row), row)
})
