import { mkdtemp, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../index.ts'
import { realEnvironment } from '../../../lib/base/env.ts'
import { SyncReader, syncReaderOf } from '../../../lib/database/sync-reader.ts'

const timeout = 20_000

function manual () {
  const clock = { ms: 0, turns: [] as Array<() => void> }
  const reader = new SyncReader({ now: () => clock.ms, nextTurn: fn => { clock.turns.push(fn) } })
  const endTurn = (): void => { for (const fn of clock.turns.splice(0)) fn() }
  return { clock, reader, endTurn }
}

async function folder (t: test.Test): Promise<string> {
  const path = await mkdtemp(join(tmpdir(), 'sync-reader-'))
  t.teardown(() => rm(path, { recursive: true, force: true }))
  return path
}

class Shouting extends ClassicLevel {
  async _getMany (keys: unknown[], options: object): Promise<unknown[]> {
    const values = await (ClassicLevel.prototype as any)._getMany.call(this, keys, options)
    return values.map((value: unknown) => typeof value === 'string' ? value.toUpperCase() : value)
  }
}

test('each turn of the event loop reads at most eight keys synchronously', { timeout }, async t => {
  const { reader, endTurn } = manual()
  t.deepEqual([9, 5, 4, 3, 1].map(count => reader.attempt(count, () => count)), [null, 5, null, 3, null])
  endTurn()
  t.equal(reader.attempt(8, () => 8), 8)
})

test('a slow synchronous read is followed by a pause of a hundred times its length, and at most a minute', { timeout }, async t => {
  for (const [readMs, pauseMs] of [[5, 500], [30_000, 60_000]] as const) {
    const { clock, reader } = manual()
    t.equal(reader.attempt(1, () => (clock.ms += readMs)), readMs)
    clock.ms += pauseMs - 1
    t.equal(reader.attempt(1, () => 'value'), null)
    clock.ms++
    t.equal(reader.attempt(1, () => 'value'), 'value')
  }
})

test('a synchronous read that throws is left to the asynchronous one', { timeout }, async t => {
  t.equal(manual().reader.attempt(1, () => { throw new Error('a bad sector') }), null)
})

test('only LevelDB with its own reads is read synchronously', { timeout }, async t => {
  const path = await folder(t)
  class Named extends ClassicLevel {}
  const patched = Object.assign(new ClassicLevel(join(path, 'patched')), { _get: async () => undefined })
  const plain = new ClassicLevel(join(path, 'plain'))
  const all = [plain, new Named(join(path, 'named')), new Shouting(join(path, 'shouting')), patched, new MemoryLevel()]
  await Promise.all(all.map(db => db.open()))
  const reads = [...all, plain.sublevel('part')].map(db => syncReaderOf(db, realEnvironment) !== null)
  t.deepEqual(reads, [true, true, false, false, false, false])
  await Promise.all(all.map(db => db.close()))
})

test('transactions read through the methods of a subclass, and one that polls lets timers run', { timeout }, async t => {
  const path = await folder(t)
  for (const [db, value] of [[new ClassicLevel(join(path, 'a')), 'v'], [new Shouting(join(path, 'b')), 'V']] as const) {
    const replicator = Replicator(db, { minConsensus: 0 })
    await db.put('k', 'v')
    t.deepEqual(await replicator.transaction(tx => tx.getMany(['k', 'absent'])), [value, undefined])
    const timer = { hasFired: false }
    setTimeout(() => { timer.hasFired = true }, 1)
    let reads = 0
    for (; !timer.hasFired && reads < 100_000; reads++) await replicator.transaction(tx => tx.get('k'))
    t.ok(timer.hasFired, `after ${reads} reads`)
    await db.close()
  }
})
