import { setTimeout as delay } from 'node:timers/promises'
import { Cluster } from '../cluster.ts'
import { sum } from '../measure-load.ts'
import { median } from '../report/statistics.ts'
import type { Bench, Row, Scenario } from '../scenario.ts'

function takeoverMs (bench: Bench, fault: string): Promise<number> {
  return Cluster.use(bench, {}, async (cluster) => {
    const { coordinator, participant } = cluster
    await coordinator.call('becomeActive')
    const taken = participant.call('becomeActive')
    // The standby queues meanwhile. The fault falls anywhere between two heartbeats.
    await delay(3000 + 200 * Math.random())
    await cluster.untilAllLive()
    const since = performance.now()
    const release = await (fault === 'killed' ? coordinator.kill() : coordinator.child.hold())
    const ms = await taken.then(() => performance.now() - since).finally(() => release?.())
    await cluster.drop(coordinator)
    cluster.wrote(2)
    await cluster.verify()
    return ms
  })
}

async function costOf (cluster: Cluster, rounds: number, concurrency: number, count: number): Promise<Row> {
  const cpuMicros = async (method: 'runLoad' | 'runFencedLoad'): Promise<number> => {
    await cluster.untilAllLive()
    await Promise.all(cluster.nodes.map((node) => node.call('markLoad')))
    cluster.wrote(await cluster.coordinator.call(method, { concurrency, valueBytes: 100 }, count))
    const windows = await Promise.all(cluster.nodes.map((node) => node.call('takeLoad')))
    return sum(windows.map((window) => window.cpuMicros)) / count
  }
  const [plain, fenced]: [number[], number[]] = [[], []]
  for (let round = 0; round < rounds; round++) {
    plain.push(await cpuMicros('runLoad'))
    fenced.push(await cpuMicros('runFencedLoad'))
  }
  const ratio = median(fenced.map((micros, i) => micros / plain[i]!))
  return { name: `puts, ${concurrency} at a time`, values: { plainMicros: median(plain), fencedMicros: median(fenced), ratio } }
}

export const active: Scenario = {
  name: 'active',
  title: 'One active process',
  about: 'Three nodes with default timeouts; the coordinator runs runActive(). A takeover lasts from SIGKILL or SIGSTOP until the standby has ' +
    'committed a write, each on a new, idle cluster. The CPU time of a put is that of all nodes; plain and fenced puts take turns.',
  parts: ['takeover', 'fence'],
  columns: [
    { key: 'medianMs', title: 'median ms', digits: 0, range: true },
    { key: 'maxMs', title: 'max ms', digits: 0 },
    { key: 'plainMicros', title: 'plain CPU µs', digits: 0 },
    { key: 'fencedMicros', title: 'fenced CPU µs', digits: 0 },
    { key: 'ratio', title: 'ratio', digits: 2, range: true }
  ],
  async measure (bench) {
    const { parts, settings: { kills, freezes, rounds, warmUpWrites } } = bench
    const rows: Row[] = []
    for (const [fault, count] of Object.entries(parts.includes('takeover') ? { killed: kills, frozen: freezes } : {})) {
      const times: number[] = []
      while (times.length < count) times.push(await takeoverMs(bench, fault))
      bench.note(`${fault}: ${times.map(Math.round).join(', ')} ms`)
      rows.push({ name: `active process ${fault}`, values: { medianMs: median(times), maxMs: Math.max(...times) } })
    }
    if (!parts.includes('fence')) return rows
    return await Cluster.use(bench, {}, async (cluster) => {
      await cluster.coordinator.call('becomeActive')
      cluster.wrote(1)
      for (const [concurrency, count] of [[1, Math.ceil(warmUpWrites / 10)], [64, 2 * warmUpWrites]] as const) {
        await costOf(cluster, 1, concurrency, Math.max(count, warmUpWrites))
        rows.push(await costOf(cluster, rounds, concurrency, count))
        bench.note(`${concurrency} at a time: ${rows.at(-1)!.values.ratio!.toFixed(2)} times the CPU`)
      }
      await cluster.verify()
      return rows
    })
  }
}
