/** Compares keys, entries and cursors with a second implementation of `spec/tables.md`. */
import test from 'tape'
import type { Table } from '../../../../lib/add-ons/table/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { seedsOr } from '../../../support/seeds.ts'
import { clean, served, timeout } from './support.ts'

type KeyValue = string | number
type Term = KeyValue | boolean | null
interface Row { group: KeyValue, id: KeyValue, term: Term }

const CHARACTERS = [...'az!#%&/"\\\0\x01\x7f\x80\xff\u07FF\u0800\uD7FF\uE000\uFFFF\u{10000}\u{10FFFF}', '€'.repeat(400)]
const NUMBERS = [0, 1, -1, 0.1, Number.MIN_VALUE, -Number.MIN_VALUE, Number.MAX_VALUE, -Number.MAX_VALUE]

function randomText (random: Random, characters: string[]): string {
  return Array.from({ length: random.below(4) }, () => random.pick(characters)).join('')
}

function randomKeyValue (random: Random): KeyValue {
  return random.chance(0.6) ? randomText(random, CHARACTERS) : Math.floor((random.next() - 0.5) * 10 ** random.below(17))
}

function randomTerm (random: Random): Term {
  return random.pick([
    random.pick([null, false, true]),
    random.pick(NUMBERS),
    (random.next() - 0.5) * 10 ** (random.below(600) - 300),
    randomText(random, [...CHARACTERS, '\uFEFF', '\uD800', '\uDFFF'])
  ])
}

function keyPartOf (value: KeyValue, isLast: boolean): string {
  if (typeof value === 'number') {
    const { length } = String(Math.abs(value))
    if (value >= 0) return `#${' abcdefghijklmnop'[length]}${value}`
    return `#${' ZYXWVUTSRQPONMLK'[length]}${String(10n ** BigInt(length) - 1n + BigInt(value)).padStart(length, '0')}`
  }
  if (isLast) return value.replace(/^(?![&-\uFFFF])/, '%')
  return value.replaceAll('%', '%25').replaceAll('/', '%2f').replace(/^!/, '%21').replace(/^#/, '%23')
}

function termOf (term: Term): string {
  if (typeof term === 'string') return `s${[...term].map(escaped).join('')}\0`
  if (typeof term !== 'number') return `${'abc'[[null, false, true].indexOf(term)]}\0`
  const bits = new BigUint64Array(Float64Array.of(term).buffer)[0]!
  return `n${(bits ^ (term < 0 ? 2n ** 64n - 1n : 2n ** 63n)).toString(16).padStart(16, '0')}\0`
}

function escaped (character: string): string {
  const code = character.codePointAt(0)!
  if (code < 2) return `\x01${code}`
  return code >= 0xd7ff && code < 0xe000 ? `\uD7FF${code.toString(16)}` : character
}

function cursorOf (index: string, reverse: boolean, position: string, prefix: string): string {
  let crc = ~0
  for (const byte of Buffer.from(JSON.stringify([index, reverse, position]))) {
    crc ^= byte
    for (let bit = 0; bit < 8; bit++) crc = (crc >>> 1) ^ (-(crc & 1) & 0x82f63b78)
  }
  return Buffer.from((~crc >>> 0).toString(16).padStart(8, '0') + position.slice(prefix.length)).toString('base64url')
}

const keyOf = ({ group, id }: Row): string => `${keyPartOf(group, false)}/${keyPartOf(id, true)}`
const entryOf = (row: Row): string => termOf(row.group) + termOf(row.term) + keyOf(row)
const byBytes = (a: string, b: string): number => Buffer.compare(Buffer.from(a), Buffer.from(b))

test('keys, entries and cursors have the bytes of the specification', { timeout }, async (t) => {
  const { node, client } = served(t)
  await node.ready()
  const owners = [node, client()]
  for (const seed of seedsOr(1, 12)) {
    const random = new Random(seed)
    const group = randomKeyValue(random)
    const drawn = Array.from({ length: 16 }, (_, i): Row =>
      ({ group: i % 2 === 0 ? group : randomKeyValue(random), id: randomKeyValue(random), term: randomTerm(random) }))
    const rows = [...new Map(drawn.map(row => [keyOf(row), row])).values()]
    const stored = table(owners[seed % 2]!, `t${seed}`, { key: ['group', 'id'], indexes: { byTerm: ['group', 'term'] } }) as Table
    await stored.ready()
    await stored.putMany(rows)
    const expectedKeys = rows.flatMap(row => [`!t${seed}!${keyOf(row)}`, `!t${seed}.table!1/${entryOf(row)}`])
    t.deepEqual(await node.db.keys({ gte: `!t${seed}!`, lt: `!t${seed}.table!2` }).all(), expectedKeys.sort(byBytes), `seed ${seed}: keys`)
    t.deepEqual(await stored.check(), { rows: rows.length, ...clean })

    for (const [index, positionOf, eq, prefix] of [
      ['primary', keyOf, [], ''],
      ['primary', keyOf, [group], `${keyPartOf(group, false)}/`],
      ['byTerm', entryOf, [], ''],
      ['byTerm', entryOf, [group], termOf(group)]
    ] as const) {
      const reverse = random.chance(0.5)
      const expected = rows.filter(row => eq.length === 0 || row.group === group)
        .sort((a, b) => (reverse ? -1 : 1) * byBytes(positionOf(a), positionOf(b)))
        .map((row, i, all) => ({ rows: [row], cursor: i === all.length - 1 ? undefined : cursorOf(index, reverse, positionOf(row), prefix) }))
      const pages = await Promise.all(expected.map((_, i) => stored.find(index, { eq: [...eq], reverse, limit: 1, after: expected[i - 1]?.cursor })))
      t.equal(JSON.stringify(pages), JSON.stringify(expected), `seed ${seed}: pages of ${index} with ${eq.length} fixed values`)
    }
  }
})
