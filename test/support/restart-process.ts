/** Imports small keys and ends, or counts them. `cluster/restart-heap.test.ts` runs it under a heap limit. */
import { writeSync } from 'node:fs'
import { ClassicLevel } from 'classic-level'
import { Replicator } from '../../index.ts'

const [directory, task, count, ending] = process.argv.slice(2) as [string, string, string?, string?]
const AT_ONCE = 500

const db = new ClassicLevel(directory)
await Replicator(db, { writeTimeoutMs: 600_000, readTimeoutMs: 600_000 }).ready()

for (let first = 0; first < Number(count ?? 0); first += AT_ONCE) {
  const keys = Array.from({ length: AT_ONCE }, (_, i) => `id:${first + i}`)
  if (task === 'puts') await Promise.all(keys.map(key => db.put(key, '1')))
  else await db.batch(keys.map(key => ({ type: 'put', key, value: '1', ttlMs: 3_600_000 })))
}

let found = 0
const iterator = db.keys()
for (let keys: string[]; (keys = await iterator.nextv(AT_ONCE)).length > 0;) found += keys.length
if (ending !== 'kill') await db.close()
writeSync(1, `${found} keys`)
if (ending === 'kill') process.kill(process.pid, 'SIGKILL')
