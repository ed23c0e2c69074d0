import { setImmediate as nextTurn } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import tape from 'tape'
import type { Entry, Group } from '../../../lib/core/model/entry.ts'
import type { Claimant } from '../../../lib/core/commit/claims.ts'
import { KeyClaims } from '../../../lib/core/commit/claims.ts'
import { Footprint, rangesOf } from '../../../lib/core/model/footprint.ts'
import { withTtls } from '../../../lib/core/model/operations.ts'
import type { ReadSet } from '../../../lib/core/model/read-set.ts'
import { joinRanges, PROBE_POSITION, rangeFinder, readHash } from '../../../lib/core/model/read-set.ts'
import { RecentWrites } from '../../../lib/core/commit/recent-writes.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import { encodeOperations } from '../../../lib/wire/operations.ts'
import { bytes } from '../../support/core-disk.ts'

const timeout = 30_000

function bodyOf (...keys: string[]): Uint8Array {
  return encodeOperations(keys.map(key => ({ type: 'put', key: bytes(key), value: new Uint8Array(100) })))
}

function put (...keys: string[]): Entry {
  return { kind: 'write', origin: 1, number: 1, body: bodyOf(...keys) }
}

function reads (position: number, keys: string[], ranges: Array<[string, string]> = [], favourMs = 0): ReadSet {
  return { line: '', position, keys: keys.map(key => readHash(bytes(key))), ranges: joinRanges(ranges.map(([from, to]) => [bytes(from), bytes(to)])), favourMs }
}

tape('what was read has changed if a later write has touched it', { timeout }, async (t) => {
  const groups: Group[] = [{ epoch: 1, first: 11, entries: [put('a', 'b'), { kind: 'skip', origin: 1, number: 2, reason: 'withdrawn' }, put('m')] }]
  const recent = new RecentWrites(10, groups, 10_000, 100)
  t.notOk(recent.hasChanged(reads(13, ['a', 'm'], [['a', 'z']])), 'nothing after it')
  t.ok(recent.hasChanged(reads(10, ['x', 'a'])))
  t.notOk(recent.hasChanged(reads(11, ['a', 'b'])))
  t.ok(recent.hasChanged(reads(12, [], [['a', 'c'], ['k', 'n']])))
  t.notOk(recent.hasChanged(reads(12, [], [['a', 'c'], ['k', 'm']])), 'the end of a range does not belong to it')
  t.ok(recent.hasChanged(reads(12, [], [['a', 'c'], ['m', 'n']])), 'its beginning does')
  t.ok(recent.hasChanged(reads(9, ['x'])), 'of what is older, nothing is known')
  recent.add(14, put('x'))
  t.ok(recent.hasChanged(reads(13, ['x'])))
  t.notOk(recent.hasChanged(reads(14, ['x'], [['a', 'z']])))
})

tape('the newest writes are known: for ranges, up to some bytes', { timeout }, async (t) => {
  const recent = new RecentWrites(0, [], 2000, 1000)
  const anywhere: Array<[string, string]> = [['x', 'y']]
  for (let position = 1; position <= 5000; position++) recent.add(position, put(`k${position % 7}`))
  t.notOk(recent.hasChanged(reads(4995, [], anywhere)))
  t.ok(recent.hasChanged(reads(4900, [], anywhere)), 'too long ago')
  t.notOk(recent.hasChanged(reads(1, ['x'])), 'keys take less')
  recent.add(5001, put(...Array.from({ length: 100 }, (_, i) => `large ${i}`)))
  t.ok(recent.hasChanged(reads(5000, [], anywhere)), 'one that is too large counts as a write of everything')
  t.notOk(recent.hasChanged(reads(5001, [], [['a', 'z']])))
  t.deepEqual(['large 1', 'x'].map(key => recent.hasChanged(reads(5000, [key]))), [true, false], 'but not for keys')
  recent.add(5002, put('a'))
  t.deepEqual(['a', 'x'].map(key => recent.hasChanged(reads(5001, [key]))), [true, false], 'and then it goes on')
})

tape('the body of a write is kept only as long as ranges are checked against it', { timeout }, async (t) => {
  const recent = new RecentWrites(0, [], 2000, 1000)
  const bodies = Array.from({ length: 100 }, (_, i) => {
    const body = bodyOf('k')
    recent.add(i + 1, { kind: 'write', origin: 1, number: i + 1, body })
    return new WeakRef(body)
  })
  // A WeakRef holds its target until the end of the turn.
  await nextTurn()
  setFlagsFromString('--expose-gc')
  runInNewContext('gc()')
  const isKnown = bodies.map((_, i) => !recent.hasChanged(reads(i, [], [['x', 'y']])))
  t.deepEqual([isKnown[0], isKnown[99]], [false, true])
  t.deepEqual(bodies.map(body => body.deref() !== undefined), isKnown)
})

tape('the newest writes are known: for keys, so many of them at least', { timeout }, async (t) => {
  const recent = new RecentWrites(0, [], 2000, 100)
  for (let position = 1; position <= 1050; position++) recent.add(position, put(`k${position}`))
  const looks = [[1049, 'k1050', true], [950, 'k951', true], [950, 'k950', false], [900, 'x', false], [899, 'x', true]] as const
  for (const [position, key, changed] of looks) {
    t.equal(recent.hasChanged(reads(position, [key])), changed, `${key} since ${position}`)
  }
  recent.add(1051, put(...Array.from({ length: 101 }, (_, i) => `large ${i}`)))
  t.ok(recent.hasChanged(reads(1050, ['x'])), 'one with too many counts as a write of everything')
  t.notOk(recent.hasChanged(reads(1051, ['large 1'])))
})

tape('no conflict is missed, whatever has been forgotten', { timeout }, async (t) => {
  const random = new Random(1)
  const anyKey = (): string => random.chance(0.01) ? '' : `k${random.below(100)}`
  let [conflicts, known] = [0, 0]
  for (let run = 0; run < 100; run++) {
    const recent = new RecentWrites(0, [], 200 + random.below(3000), 1 + random.below(40))
    const written: string[][] = [[]]
    for (let position = 1; position <= 200; position++) {
      const keys = Array.from({ length: 1 + random.below(random.chance(0.05) ? 60 : 3) }, anyKey)
      written.push(keys)
      recent.add(position, put(...keys))
      const since = position - random.below(Math.min(position, 60))
      const key = anyKey()
      const isTouched = written.slice(since + 1).some(keys => keys.includes(key))
      const range: Array<[string, string]> = [[key, `${key}!`]]
      for (const changed of [recent.hasChanged(reads(since, [key])), recent.hasChanged(reads(since, [], range))]) {
        if (isTouched && !changed) return t.fail(`run ${run}: ${key} was written after ${since}, at ${position}`)
        conflicts += Number(isTouched)
        known += Number(!changed)
      }
    }
  }
  t.ok(conflicts > 1000 && known > 1000, `${conflicts} conflicts, ${known} times none`)
})

tape('ranges are joined where they touch', { timeout }, async (t) => {
  const joined = joinRanges([['k', 'm'], ['a', 'c'], ['b', 'd'], ['d', 'e'], ['l', 'll']].map(([from, to]) => [bytes(from as string), bytes(to as string)]))
  t.deepEqual(joined, [[bytes('a'), bytes('e')], [bytes('k'), bytes('m')]])
  const isIn = rangeFinder(joined)
  t.deepEqual(['A', 'a', 'cc', 'e', 'f', 'k', 'lz', 'm'].map(key => isIn(bytes(key))), [false, true, true, false, false, true, true, false])
})

function claimant (origin: number, read: string[], written: string[], claimMs = 100): Claimant {
  return { origin, body: bodyOf(...written), reads: reads(1, read, [], claimMs) }
}

function probe (origin: number, keys: string[], ranges: Array<[string, string]> = []): Claimant {
  return { origin, body: bodyOf(), reads: { ...reads(PROBE_POSITION, keys, ranges, 100), writes: rangesOf(keys.map(bytes)) } }
}

/** Whether it passes, as a coordinator decides that. `isStale`: what it has read was written since. */
function decide (claims: KeyClaims, it: Claimant, now: number, isStale = false): boolean {
  const passes = !isStale && !claims.forbids(it, claims.rankOf(it, now), now)
  claims.onDecided(it, !passes, now)
  return passes
}

tape('a claim keeps other transactions from writing what it covers, until it commits or its time is up', { timeout }, async (t) => {
  const claims = new KeyClaims()
  decide(claims, claimant(8, ['a'], ['a'], 0), 0, true)
  t.ok(decide(claims, claimant(9, [], ['a'], 0), 1), 'it has to be asked for')
  t.ok(decide(claims, probe(7, ['a'], [['k', 'm']]), 10))
  t.deepEqual(['a', 'l', 'm'].map(key => decide(claims, claimant(8, [], [key], 0), 50)), [false, false, true])
  t.notOk(decide(claims, claimant(7, [], ['a'], 0), 50), 'also first runs of its own node')
  t.ok(decide(claims, probe(8, ['m']), 60), 'other keys have claims of their own')
  t.ok(decide(claims, claimant(8, [], ['a'], 0), 110), 'for so long')
  t.ok(decide(claims, probe(7, ['a']), 200) && decide(claims, claimant(7, ['a'], ['a']), 210))
  t.ok(decide(claims, claimant(8, [], ['a'], 0), 211), 'or until it has written')
})

tape('the oldest claim is next, and has one turn', { timeout }, async (t) => {
  const claims = new KeyClaims()
  t.deepEqual([7, 9, 8].map(origin => decide(claims, probe(origin, ['a']), 0)), [true, false, false])
  t.ok(decide(claims, claimant(7, ['a'], ['a']), 1))
  t.deepEqual([7, 8, 9].map(origin => decide(claims, probe(origin, ['a']), 2)), [false, false, true])
  decide(claims, claimant(9, ['a'], ['a']), 3, true)
  t.deepEqual([9, 7, 8].map(origin => decide(claims, probe(origin, ['a']), 4)), [false, false, true], 'a plain write has spoilt it')
})

tape('footprints overlap where one writes what the other reads or writes', { timeout }, async (t) => {
  const random = new Random(2)
  const letters = [...'abcdefghijklmnopqrstuvwxyz']
  const some = (max: number): string[] => Array.from({ length: random.below(max + 1) }, () => letters[random.below(25)] as string)
  const make = () => {
    const all = { footprint: new Footprint(), touched: new Set<string>(), written: new Set<string>() }
    for (let parts = 1 + random.below(3); parts > 0; parts--) {
      const [looked, written, firsts] = [some(2), some(1), some(1)]
      const ranges = firsts.map(first => [first, letters[Math.min(25, letters.indexOf(first) + 1 + random.below(3))] as string] as const)
      all.footprint.add(new Footprint(looked.map(key => readHash(bytes(key))), ranges.map(([from, to]) => [bytes(from), bytes(to)]), rangesOf(written.map(bytes))))
      for (const key of written) all.written.add(key)
      for (const key of letters) if (looked.includes(key) || written.includes(key) || ranges.some(([from, to]) => from <= key && key < to)) all.touched.add(key)
    }
    return all
  }
  const counts = [0, 0]
  for (let run = 0; run < 2000; run++) {
    const [a, b] = [make(), make()]
    const meet = letters.some(key => (a.written.has(key) && b.touched.has(key)) || (b.written.has(key) && a.touched.has(key)))
    const covers = letters.every(key => a.footprint.covers(bytes(key)) === a.touched.has(key))
    if (a.footprint.overlaps(b.footprint) !== meet || !covers) return t.fail(`run ${run}`)
    counts[Number(meet)]!++
  }
  t.ok(Math.min(...counts) > 400, counts.join())
})

tape('a put that keeps its deadline gets the time that is left, or becomes a deletion', { timeout }, async (t) => {
  const puts = [5, 5, 5, undefined].map((lasts, i) => ({ type: 'put' as const, key: bytes(`k${i}`), value: bytes('v'), ...lasts === undefined ? {} : { lasts } }))
  const body = withTtls(encodeOperations(puts), new Map([[0, 2 ** 48], [1, 0], [3, 7], [9, 7]]))
  t.deepEqual(body, encodeOperations([{ ...puts[0]!, lasts: 2 ** 48 }, { type: 'del', key: bytes('k1') }, puts[2]!, puts[3]!]))
})

tape('a deadline that a peer gives to a deletion leaves the write unchanged', { timeout }, async (t) => {
  const body = encodeOperations([{ type: 'put', key: bytes('a'), value: bytes('v'), lasts: 5 }, { type: 'del', key: bytes('b') }])
  t.deepEqual(withTtls(body, new Map([[1, 7]])), body)
})
