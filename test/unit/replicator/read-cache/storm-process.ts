/** One member of the storm with kills, and its callers. Its argument is a `StormSetup`. It ends with its parent. */
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import { Replicator } from '../../../../index.ts'
import { Random } from '../../../support/check/random.ts'
import { ACCOUNTS, Callers, Storm } from './storm-callers.ts'

export interface StormSetup {
  readonly folder: string
  readonly ports: readonly number[]
  readonly index: number
  readonly cacheBytes: number
  readonly seed: number
  /** The number of processes that were started before this one. */
  readonly start: number
}

export type StormOrder = { type: 'acknowledge', owner: number, count: number } | { type: 'stop' | 'check' }

export interface StormReport {
  readonly phase: 'starting' | 'running' | 'stopped' | 'checked'
  readonly checks: number
  readonly hits: number
  /** The last acknowledged value of this member's counter. */
  readonly acknowledged: number
  /** Those since the last report. */
  readonly faults: string[]
}

const host = '127.0.0.1'
const { folder, ports, index, cacheBytes, seed, start } = JSON.parse(process.argv[2]!) as StormSetup
const db = new ClassicLevel(join(folder, `${index}`))
const replicator = Replicator(db, {
  peers: ports.filter((_, i) => i !== index).map(port => ({ host, port })),
  secret: 'the-members-secret-of-the-cache-storm',
  minConsensus: 1,
  failureTimeoutMs: 1000,
  writeTimeoutMs: 2000,
  readTimeoutMs: 2000,
  cacheBytes,
  logger: { debug () {}, info () {}, warn () {}, error () {} }
})
const storm = new Storm()
// Values must be unique across all processes.
storm.serial = 1e6 * start
const callers = new Callers(storm, new Random(seed), { db, replicator } as never, index)
let phase: StormReport['phase'] = 'starting'

async function retry (call: () => Promise<unknown>): Promise<void> {
  while (await call().then(() => false, () => true)) await delay(50)
}

async function obey (order: StormOrder): Promise<void> {
  if (order.type === 'acknowledge') return storm.acknowledge(order.owner, order.count)
  if (order.type === 'stop') {
    await callers.stop()
    phase = 'stopped'
    return
  }
  // The last TTLs end.
  await delay(1000)
  await retry(() => replicator.sync())
  await retry(() => callers.checkAtRest())
  phase = 'checked'
}

process.on('disconnect', () => process.exit(1))
process.on('message', (order: StormOrder) => { void obey(order) })
setInterval(() => {
  const { checks, acknowledged, faults } = storm
  const hits = replicator.stats().cache?.hits ?? 0
  const report: StormReport = { phase, checks, hits, acknowledged: acknowledged[index]!, faults: faults.splice(0) }
  // If the parent has gone, `disconnect` ends this process.
  process.send!(report, undefined, undefined, () => {})
}, 50)

await replicator.listen(ports[index]!, host)
await retry(() => replicator.transaction(async tx => {
  if (await tx.get(ACCOUNTS[0]!) === undefined) await tx.batch(ACCOUNTS.map(key => ({ type: 'put', key, value: '100' })))
}))
await retry(() => callers.rows.ready())
callers.start()
phase = 'running'
