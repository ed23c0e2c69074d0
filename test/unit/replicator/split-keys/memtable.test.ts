import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { defer, errorCode, eventually, tempDirectory } from '../../../support/toolkit.ts'

const MIB = 2 ** 20

class Small extends ClassicLevel {
  _open (options: object): Promise<void> {
    return (ClassicLevel.prototype as any)._open.call(this, { writeBufferSize: MIB, ...options })
  }
}

const cases: Array<[string, number, (location: string) => ClassicLevel]> = [
  ['by default', 32, location => new ClassicLevel(location)],
  ['if the program says so', 1, location => new ClassicLevel(location, { writeBufferSize: MIB })],
  ["if that is a subclass's default", 1, location => new Small(location) as unknown as ClassicLevel]
]

for (const [when, mebibytes, open] of cases) {
  test(`the memtable holds ${mebibytes} MiB ${when}`, { timeout: 120_000 }, async t => {
    const location = await tempDirectory(t)
    const db = open(location)
    await Replicator(db, { name: 'a', peers: [], minConsensus: 0, consistency: 'strong', durability: 'memory', writeTimeoutMs: 60_000 }).ready()
    // Each write-ahead log of LevelDB holds one memtable.
    const logSizes = (): number[] => readdirSync(location).filter(name => /^\d+\.log$/.test(name))
      .map(name => statSync(join(location, name), { throwIfNoEntry: false })?.size ?? 0)
    let largest = 0
    for (let i = 0; i < 40 + 10 * mebibytes; i++) {
      await db.put(String(i), 'x'.repeat(100_000))
      await db.keys().all()
      largest = Math.max(largest, ...logSizes())
    }
    await db.close()
    t.equal(Math.round(largest / MIB), mebibytes)
  })
}

const memtableMib = (db: ClassicLevel): number => Number(db.getProperty('leveldb.approximate-memory-usage')) / MIB

/** Resolves with the most that the memtables have held, in MiB, while `mebibytes` were written. */
async function fill (db: ClassicLevel, mebibytes: number): Promise<number> {
  let largest = 0
  for (let i = 0; i < mebibytes; i++) {
    await db.put('key', 'x'.repeat(MIB))
    // A range read makes the node apply its log.
    await db.keys().all()
    largest = Math.max(largest, memtableMib(db))
  }
  return largest
}

for (const durability of ['disk', 'memory'] as const) {
  test(`the databases of a process share the room for unflushed writes, with durability '${durability}'`, { timeout: 120_000 }, async t => {
    async function open (location?: string): Promise<ClassicLevel> {
      const db = new ClassicLevel(location ?? await tempDirectory(t), { errorIfExists: true })
      defer(t, () => db.close())
      await Replicator(db, { name: 'a', peers: [], minConsensus: 0, consistency: 'strong', durability, writeTimeoutMs: 60_000 }).ready()
      return db
    }
    const all: ClassicLevel[] = []
    while (all.length < 8) all.push(await open())
    t.ok(await fill(all[0]!, 15) >= 15, 'the first database keeps 15 MiB')
    await fill(all[7]!, 15)
    // Without fsync, a node never flushes, and LevelDB's memtable is twice as large as the share.
    const mibMax = durability === 'disk' ? 5 : 9
    await eventually(() => memtableMib(all[7]!) < mibMax)
    t.pass(`the eighth keeps less than ${mibMax} MiB`)

    for (const db of all.slice(1)) await db.close()
    for (const { location } of all.slice(1, 3)) t.equal(await errorCode(open(location)), 'LEVEL_STORE_FAILED')
    t.ok(await fill(await open(), 15) >= 15, 'a database that has closed, or failed to open, has no share')
  })
}
