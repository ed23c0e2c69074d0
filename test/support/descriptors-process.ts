/** Writes while no file descriptor is free, and prints the outcome. `cluster/descriptors.test.ts` runs it. */
import { closeSync, openSync } from 'node:fs'
import { devNull } from 'node:os'
import { ClassicLevel } from 'classic-level'
import { Replicator } from '../../index.ts'

const [location = '', free] = process.argv.slice(2)
const warnings: string[] = []
const logger = { debug () {}, info () {}, error () {}, warn (message: string) { warnings.push(message) } }
const db = new ClassicLevel(location, { writeBufferSize: 65_536 })
const replicator = Replicator(db, { log: 'store', logger })
await replicator.ready()
await db.put('before', 'kept')
const { id } = replicator.stats()
const iterator = db.iterator()
db.snapshot()

const held: number[] = []
try {
  for (;;) held.push(openSync(devNull, 'r'))
} catch (error) {
  if ((error as NodeJS.ErrnoException).code !== 'EMFILE') throw error
}
for (const fd of held.splice(0, Number(free))) closeSync(fd)
const value = 'x'.repeat(30_000)
const acknowledged: string[] = []
// With one free descriptor, LevelDB can begin a write-ahead log, and fails in the background at a table.
for (let i = 0; i < 200 && replicator.status === 'ready'; i++) {
  await db.put(`key ${i}`, value).then(() => acknowledged.push(`key ${i}`), () => {})
}
const during = replicator.status
for (const fd of held) closeSync(fd)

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
