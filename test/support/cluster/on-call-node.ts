/** A program as an operator finds it: a node with a monitor, a backup and a job, which writes all the time. */
import { createServer } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import type { ReplicatorOptions } from '../../../index.ts'
import { Replicator } from '../../../index.ts'
import { archive } from '../../../lib/add-ons/archive/index.ts'
import { runOnOne } from '../../../lib/add-ons/lock/index.ts'
import { monitor } from '../../../lib/add-ons/monitor/index.ts'

export interface Settings {
  readonly directory: string
  readonly backup: string
  readonly monitorPort: number
  readonly adminToken: string
  readonly options: ReplicatorOptions & { port: number }
}

export type Report = { written: string } | { failed: string }

const { directory, backup, monitorPort, adminToken, options } = JSON.parse(process.argv[2] as string) as Settings
const db = new ClassicLevel(directory)
const replicator = Replicator(db, { ...options, logger: { ...console, debug () {}, info () {} } })
const report = (report: Report): void => { process.send?.(report) }
await replicator.listen({ host: '127.0.0.1', port: options.port })
const server = createServer(monitor(replicator, { adminToken })).listen(monitorPort, '127.0.0.1')
archive(replicator, backup, { delayMs: 2000 })

process.once('disconnect', () => { process.exit() })
process.once('SIGTERM', async () => {
  server.close()
  await db.close()
  process.disconnect?.()
})

await replicator.ready()
runOnOne(replicator, 'nightly', async signal => {
  await new Promise(resolve => { signal.addEventListener('abort', resolve) })
}).catch(({ code }) => { if (code !== 'LEVEL_REPLICATOR_CLOSED') report({ failed: `the job: ${code}` }) })
await replicator.task(async signal => {
  for (let i = 0; !signal.aborted; i++, await delay(Number(process.env.LOAD_PAUSE_MS ?? 60))) {
    const key = `${process.pid}-${i}`
    await db.put(`load/${key}`, 'x').then(() => { report({ written: `load/${key}` }) }, ({ code }) => { report({ failed: code }) })
  }
})
