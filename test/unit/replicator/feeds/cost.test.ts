import * as fc from 'fast-check'
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { compareBytes } from '../../../../lib/base/bytes.ts'
import type { Group } from '../../../../lib/core/model/entry.ts'
import { lastPosition } from '../../../../lib/core/model/entry.ts'
import { Operations } from '../../../../lib/core/model/operations.ts'
import { LogReader } from '../../../../lib/replicator/feeds/log-reader.ts'
import { RangeIndex } from '../../../../lib/replicator/feeds/range-index.ts'
import { CachedLogSpan } from '../../../../lib/replicator/feeds/cached-log-span.ts'
import type { Operation } from '../../../../lib/wire/operations.ts'
import { encodeOperations } from '../../../../lib/wire/operations.ts'
import { oneSeed } from '../../../support/seeds.ts'

const timeout = 120_000
const FEEDS = 1000
const keys = Array.from({ length: FEEDS }, (_, i) => `key ${i}`)

/** Counts the operations that anybody parses, and the turns of the event loop. */
function counters (t: Test): { parsed: number, turn: number } {
  const counts = { parsed: 0, turn: 0 }
  const { next } = Operations.prototype
  Operations.prototype.next = function () {
    counts.parsed++
    return next.call(this)
  }
  let immediate = setImmediate(function again () {
    counts.turn++
    immediate = setImmediate(again)
  })
  t.teardown(() => {
    Operations.prototype.next = next
    clearImmediate(immediate)
  })
  return counts
}

for (const [state, writes] of [['live', 1], ['behind', 1], ['behind', 100]] as const) {
  test(`feeds of one key each cost what they deliver: ${state}, ${writes} writes`, { timeout }, async (t) => {
    const db = new MemoryLevel<string, string>()
    const replicator = Replicator(db)
    t.teardown(() => db.close())
    const ranges = [{}, ...keys.map(key => ({ gte: key, lte: key }))]
    let feeds = ranges.map(range => replicator.changes(range))
    const positions = await Promise.all(feeds.map(async feed => (await feed.next()).value.position))
    const write = async (): Promise<void> => {
      for (let i = 0; i < FEEDS; i += FEEDS / writes) {
        await db.batch(keys.slice(i, i + FEEDS / writes).map(key => ({ type: 'put', key, value: 'v' })))
      }
    }
    if (state === 'behind') {
      // Without a feed, none of the log stays in memory.
      await Promise.all(feeds.map(feed => feed.return!()))
      await write()
      feeds = ranges.map((range, i) => replicator.changes({ ...range, since: positions[i] }))
    }

    const counts = counters(t)
    const perTurn = new Map<number, number>()
    const delivered = Promise.all(feeds.map(async (feed, i) => {
      const got: string[] = []
      for await (const { changes } of feed) {
        if (got.push(...changes!.map(({ key }) => key)) >= (i === 0 ? FEEDS : 1)) break
      }
      perTurn.set(counts.turn, (perTurn.get(counts.turn) ?? 0) + 1)
      return got
    }))
    if (state === 'live') await write()
    t.deepEqual(await delivered, [keys, ...keys.map(key => [key])])
    t.ok(counts.parsed < 20 * FEEDS, `${counts.parsed} operations were parsed`)
    t.ok(Math.max(...perTurn.values()) <= 300, `feeds in each turn: ${[...perTurn.values()].join()}`)
  })
}

const key = fc.uint8Array({ maxLength: 3, max: 2 })
const range = fc.tuple(key, key)
const isIn = (key: Uint8Array, [from, to]: [Uint8Array, Uint8Array]): boolean => compareBytes(key, from) >= 0 && compareBytes(key, to) < 0

function groupOf (first: number, writes: Operation[][]): Group {
  return { epoch: 1, first, stamp: { time: first, age: first }, entries: writes.map(write => ({ kind: 'write', origin: 1, number: 1, body: encodeOperations(write) })) }
}

test('a stretch gives the same writes whether it is sorted or not, while it grows', { timeout }, async (t) => {
  const operation = fc.oneof(fc.record({ type: fc.constant('del' as const), key }), fc.record({ type: fc.constant('put' as const), key, value: key }))
  const writes = fc.array(fc.array(operation, { minLength: 1, maxLength: 5 }), { minLength: 1, maxLength: 3 })
  const reads = fc.array(fc.tuple(fc.nat(), fc.nat(), range), { maxLength: 20, size: 'max' })
  const text = (changes: Iterable<Operation>): string => [...changes].map(op => `${op.key.join()}=${op.type === 'put' ? op.value.join() : '-'}`).join(' ')
  await fc.assert(fc.property(fc.array(fc.tuple(writes, reads)), async (steps) => {
    const stretch = new CachedLogSpan([], async () => {})
    const log: Array<{ group: Group, writes: Operation[][] }> = []
    for (const [writes, reads] of steps) {
      log.push({ group: groupOf(log.length === 0 ? 1 : stretch.last + 1, writes), writes })
      stretch.add(log.at(-1)!.group)
      for (const [a, b, range] of reads) {
        const part = log.slice(Math.min(a % log.length, b % log.length), Math.max(a % log.length, b % log.length) + 1)
        const expected = part.flatMap(({ group, writes }) => writes.map((write, i) => [group.first + i, text(write.filter(op => isIn(op.key, range)))]))
        await stretch.prepare()
        const end = lastPosition(part.at(-1)!.group)
        const { touches, last } = stretch.touches(part[0]!.group.first, end, range)
        const got = touches.map(({ group, index, changes }) => [group.first + index, text(changes)])
        if (last !== end || String(got) !== String(expected.filter(([, changes]) => changes !== ''))) return false
      }
    }
    return true
  }), { seed: oneSeed(1), numRuns: 100 })
  t.pass('in all runs')
})

test('a large write is sorted over several turns, and stays one write', { timeout }, async (t) => {
  const write = Array.from({ length: 20_000 }, (_, i): Operation => ({ type: 'del', key: Uint8Array.of(i % 200, i / 200) }))
  let turns = 0
  const stretch = new CachedLogSpan([groupOf(1, [write])], async () => { turns++ })
  const read = (): number[][] => stretch.touches(1, 1, [Uint8Array.of(7), Uint8Array.of(8)]).touches.map(({ changes }) => changes.map(({ key }) => key[1]!))
  for (let i = 0; i < 5; i++) read()
  await stretch.prepare()
  t.equal(turns, 2)
  t.deepEqual(read(), [Array.from({ length: 100 }, (_, i) => i)])
})

test('feeds that are behind at different positions share the reads of the disk', { timeout }, async (t) => {
  const log = Array.from({ length: 100 }, (_, i) => groupOf(i + 1, [[{ type: 'del', key: Uint8Array.of(i) }]]))
  const reads: number[] = []
  const reader = new LogReader(async (first) => {
    reads.push(first)
    return log.slice(first - 1, first + 49)
  }, 0, async () => {})
  const found = await Promise.all([...log].reverse().map(async group => (await reader.spanAt(group.first)).group(group.first) === group))
  t.ok(found.every(Boolean))
  t.deepEqual(reads, [100, 1, 51])
})

test('the range index finds exactly the ranges that hold a key', { timeout }, async (t) => {
  await fc.assert(fc.property(fc.array(fc.tuple(range, fc.nat(60), key), { maxLength: 60, size: 'max' }), (steps) => {
    const index = new RangeIndex<number>()
    const model = new Map<number, [Uint8Array, Uint8Array]>()
    return steps.every(([range, removed, key], i) => {
      index.add(range, i)
      model.set(i, range)
      index.remove(removed)
      model.delete(removed)
      const found: number[] = []
      index.visit(key, value => found.push(value))
      return String(found.sort((a, b) => a - b)) === String([...model.keys()].filter(value => isIn(key, model.get(value)!)))
    })
  }), { seed: oneSeed(1), numRuns: 100 })
  t.pass('in all runs')
})
