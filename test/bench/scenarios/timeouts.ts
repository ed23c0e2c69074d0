import { loadavg } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { Child } from '../child.ts'
import { Cluster } from '../cluster.ts'
import { latencies } from '../measure-load.ts'
import type { Troubles } from '../processes/troubles.ts'
import { median } from '../report/statistics.ts'
import type { Row, Scenario } from '../scenario.ts'

const candidatesMs = [100, 200, 500, 1000]
const pulse = { concurrency: 1, valueBytes: 100, restMs: 100 }
const sampleMs = 5000

/** Resolves with the median of the load average meanwhile. */
async function watchLoad (forMs: number): Promise<number> {
  const loads: number[] = []
  for (let leftMs = forMs; leftMs > 0; leftMs -= sampleMs) {
    await delay(Math.min(leftMs, sampleMs))
    loads.push(loadavg()[0]!)
  }
  return median(loads)
}

async function watch (cluster: Cluster, forMs: number): Promise<Row['values']> {
  const { coordinator, nodes } = cluster
  await coordinator.call('startLoad', pulse)
  await Promise.all(nodes.map((node) => node.call('watchTroubles')))
  const load = await watchLoad(forMs)
  const troubles = await Promise.all(nodes.map((node) => node.call('troubles')))
  const { latenciesMs } = await coordinator.call('takeLoad')
  await cluster.stopLoad([coordinator])
  await Promise.all(nodes.map((node) => node.call('ready')))
  await cluster.verify()
  const most = (key: keyof Troubles): number => Math.max(...troubles.map((one) => one[key]))
  return { exclusions: most('exclusions'), disconnects: most('disconnects'), stallMs: most('stallMs'), maxMs: latencies([latenciesMs]).maxMs!, load }
}

export const timeouts: Scenario = {
  name: 'timeouts',
  title: 'Short failure timeouts',
  about: 'A cluster of three for each failureTimeoutMs, on a busy machine; minConsensus 1, ten writes a second. ' +
    'No node fails, so each exclusion is false. Counts are of the node that saw the most.',
  columns: [
    { key: 'exclusions', title: 'exclusions', digits: 0, range: true },
    { key: 'disconnects', title: 'disconnects', digits: 0 },
    { key: 'stallMs', title: 'longest event loop delay ms', digits: 0 },
    { key: 'maxMs', title: 'longest write ms', digits: 0 },
    { key: 'load', title: 'load average', digits: 1 }
  ],
  async measure (bench) {
    const { loadAverage, timeoutsMs } = bench.settings
    const lacking = Math.max(0, Math.round(loadAverage - loadavg()[0]!))
    const busy = await Promise.all(Array.from({ length: lacking }, () => Child.start('busy', {})))
    try {
      const rows: Row[] = []
      for (const failureTimeoutMs of candidatesMs) {
        const name = `failureTimeoutMs ${failureTimeoutMs}`
        bench.note(name)
        rows.push({ name, values: await Cluster.use(bench, { replicator: { failureTimeoutMs, demotion: 'off' } }, (cluster) => watch(cluster, timeoutsMs)) })
      }
      return rows
    } finally {
      await Promise.all(busy.map((child) => child.kill()))
    }
  }
}
