/** `DIRECTORY PORT SECRET`: a node that serves clients and resumes an exchange. `cluster/large-write.test.ts` gives it a small heap. */
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import { Replicator } from '../../index.ts'
import { exchange } from '../../lib/add-ons/exchange/index.ts'
import { serve } from '../../lib/add-ons/serve/index.ts'

const [directory = '', port, secret = ''] = process.argv.slice(2)

process.on('disconnect', () => process.exit())
const db = new ClassicLevel(join(directory, 'db'))
const replicator = Replicator(db, { secret: `${secret} of members`, readTimeoutMs: 600_000, writeTimeoutMs: 600_000 })
serve(replicator, { clients: [{ secret }] })
await replicator.listen(Number(port), '127.0.0.1')
const sync = exchange(replicator, { db: replicator.db, folder: join(directory, 'shared') })
while (sync.stats().keys === 0) await sleep(50)
await sync.close()
process.send!('exchanged')
