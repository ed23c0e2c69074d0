import tape from 'tape'
import type { Entry, Group } from '../../../lib/core/model/entry.ts'
import { Favour } from '../../../lib/core/commit/favour.ts'
import type { ReadSet } from '../../../lib/core/model/read-set.ts'
import { joinRanges, rangeFinder, readHash } from '../../../lib/core/model/read-set.ts'
import { RecentWrites } from '../../../lib/core/commit/recent-writes.ts'
import { Random } from '../../../lib/sim/random.ts'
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
  recent.take(14, put('x'))
  t.ok(recent.hasChanged(reads(13, ['x'])))
  t.notOk(recent.hasChanged(reads(14, ['x'], [['a', 'z']])))
})

tape('the newest writes are known: for ranges, up to some bytes', { timeout }, async (t) => {
  const recent = new RecentWrites(0, [], 2000, 1000)
  const anywhere: Array<[string, string]> = [['x', 'y']]
  for (let position = 1; position <= 5000; position++) recent.take(position, put(`k${position % 7}`))
  t.notOk(recent.hasChanged(reads(4995, [], anywhere)))
  t.ok(recent.hasChanged(reads(4900, [], anywhere)), 'too long ago')
  t.notOk(recent.hasChanged(reads(1, ['x'])), 'keys take less')
  recent.take(5001, put(...Array.from({ length: 100 }, (_, i) => `large ${i}`)))
  t.ok(recent.hasChanged(reads(5000, [], anywhere)), 'one that is too large counts as a write of everything')
  t.notOk(recent.hasChanged(reads(5001, [], [['a', 'z']])))
  t.deepEqual(['large 1', 'x'].map(key => recent.hasChanged(reads(5000, [key]))), [true, false], 'but not for keys')
  recent.take(5002, put('a'))
  t.deepEqual(['a', 'x'].map(key => recent.hasChanged(reads(5001, [key]))), [true, false], 'and then it goes on')
})

tape('the newest writes are known: for keys, so many of them at least', { timeout }, async (t) => {
  const recent = new RecentWrites(0, [], 2000, 100)
  for (let position = 1; position <= 1050; position++) recent.take(position, put(`k${position}`))
  const looks = [[1049, 'k1050', true], [950, 'k951', true], [950, 'k950', false], [900, 'x', false], [899, 'x', true]] as const
  for (const [position, key, changed] of looks) {
    t.equal(recent.hasChanged(reads(position, [key])), changed, `${key} since ${position}`)
  }
  recent.take(1051, put(...Array.from({ length: 101 }, (_, i) => `large ${i}`)))
  t.ok(recent.hasChanged(reads(1050, ['x'])), 'one with too many counts as a write of everything')
  t.notOk(recent.hasChanged(reads(1051, ['large 1'])))
})

tape('no conflict is missed, whatever has been forgotten', { timeout }, async (t) => {
  const random = new Random(1)
  let [conflicts, known] = [0, 0]
  for (let run = 0; run < 100; run++) {
    const recent = new RecentWrites(0, [], 200 + random.below(3000), 1 + random.below(40))
    const written: string[][] = [[]]
    for (let position = 1; position <= 200; position++) {
      const keys = Array.from({ length: 1 + random.below(random.chance(0.05) ? 60 : 3) }, () => `k${random.below(100)}`)
      written.push(keys)
      recent.take(position, put(...keys))
      const since = position - random.below(Math.min(position, 60))
      const key = `k${random.below(100)}`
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

tape('after conflicts in a row, others leave alone what a transaction reads', { timeout }, async (t) => {
  const favour = new Favour()
  const mine = reads(1, ['a'], [['k', 'm']], 100)
  const others = reads(1, [])
  const conflict: Entry = { kind: 'skip', origin: 7, number: 1, reason: 'conflict' }
  favour.onDecided(others, conflict, 0)
  t.notOk(favour.forbids(bodyOf('a'), others, 8, 1), 'it has to ask for it')
  favour.onDecided(mine, conflict, 10)
  t.deepEqual(['a', 'l', 'm'].map(key => favour.forbids(bodyOf(key), others, 8, 50)), [true, true, false])
  t.notOk(favour.forbids(bodyOf('a'), mine, 7, 50), 'its own')
  favour.onDecided(reads(1, ['m'], [], 100), { ...conflict, origin: 8 }, 60)
  t.notOk(favour.forbids(bodyOf('m'), others, 7, 61), 'one at a time')
  t.notOk(favour.forbids(bodyOf('a'), others, 8, 110), 'for so long')
  favour.onDecided(mine, conflict, 200)
  favour.onDecided(mine, { kind: 'write', origin: 7, number: 2, body: bodyOf() }, 210)
  t.notOk(favour.forbids(bodyOf('a'), others, 8, 211), 'or until it has written')
})
