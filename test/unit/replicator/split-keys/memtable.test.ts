import { readdirSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { tempDirectory } from '../../../support/toolkit.ts'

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
