/** Writes while no file descriptor is free, and prints the outcome. `cluster/descriptors.test.ts` runs it. */
import { closeSync, openSync } from 'node:fs'
import { devNull } from 'node:os'
import { ClassicLevel } from 'classic-level'
import { Replicator } from '../../index.ts'

const [location = '', fault] = process.argv.slice(2)
const warnings: string[] = []
const logger = { debug () {}, info () {}, error () {}, warn (message: string) { warnings.push(message) } }
const db = new ClassicLevel(location, { writeBufferSize: 65_536 })
const replicator = Replicator(db, { log: 'store', logger })
await replicator.ready()
await db.put('before', 'kept')
const { id } = replicator.stats()
const iterator = db.iterator()
db.snapshot()

const value = 'x'.repeat(30_000)
const acknowledged: string[] = []
async function writeWhileReady (count: number, before = () => {}): Promise<void> {
  for (let i = 0; i < count && replicator.status === 'ready'; i++) {
    before()
    await db.put(`key ${i}`, value).then(() => acknowledged.push(`key ${i}`), () => {})
  }
}

const held: number[] = []
/** Call it often: work that was under way gives descriptors back. */
function takeAll (): void {
  try {
    for (;;) held.push(openSync(devNull, 'r'))
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'EMFILE') throw error
  }
}
function releaseAll (): void {
  for (const fd of held.splice(0)) closeSync(fd)
}

if (fault === 'write-ahead log') await writeWhileReady(200, takeAll)
else {
  const beyond = Buffer.alloc(64, 0xff)
  // A compaction that is under way may take the place of the one that is to fail, so this can need several rounds.
  for (let round = 0; round < 50 && replicator.status === 'ready'; round++) {
    // Two tables that overlap. A range behind all keys only writes the memtable.
    for (let i = 0; i < 2; i++) {
      await writeWhileReady(1)
      await db.compactRange(beyond, beyond, { keyEncoding: 'buffer' })
    }
    takeAll()
    await db.compactRange('a', 'z')
    // LevelDB keeps the error, so a write fails although descriptors are free again.
    releaseAll()
    await writeWhileReady(1)
  }
}
const during = replicator.status
releaseAll()

await db.put('after', 'written')
console.log(JSON.stringify({
  during,
  warned: warnings.some(warning => warning.includes('Too many open files')),
  isSameNode: replicator.stats().id === id,
  values: await db.getMany(['before', 'after']),
  lost: (await db.getMany(acknowledged)).filter(found => found !== value).length,
  iterator: await iterator.next().then(() => 'open', error => error.code)
}))
await db.close()
