/** A node with a monitor, and no work of its own. */
import { createServer } from 'node:http'
import { ClassicLevel } from 'classic-level'
import type { ReplicatorOptions } from '../../../index.ts'
import { Replicator } from '../../../index.ts'
import { monitor } from '../../../lib/add-ons/monitor/index.ts'

export interface Settings {
  readonly directory: string
  readonly monitorPort: number
  readonly adminToken: string
  readonly options: ReplicatorOptions & { port: number }
}

const { directory, monitorPort, adminToken, options } = JSON.parse(process.argv[2] as string) as Settings
const db = new ClassicLevel(directory)
const replicator = Replicator(db, options)
process.once('disconnect', () => { process.exit() })
process.once('SIGTERM', async () => {
  await db.close()
  process.exit()
})
await replicator.listen({ host: '127.0.0.1', port: options.port })
createServer(monitor(replicator, { adminToken })).listen(monitorPort, '127.0.0.1')
