import { setTimeout as delay } from 'node:timers/promises'
import { Cluster } from '../cluster.ts'
import { orderOf } from '../compare/rounds.ts'
import { sum } from '../measure-load.ts'
import { median, medianRatio } from '../report/statistics.ts'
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

/** The first is the baseline. Each has its own cluster, since a lock might affect all writes of its nodes. */
const contenders = [
  { name: 'plain puts, no lock', isLocked: false, method: 'runLoad' },
  { name: 'plain puts beside a lock', isLocked: true, method: 'runLoad' },
  { name: 'fenced puts', isLocked: true, method: 'runFencedLoad' }
] as const

type Contender = typeof contenders[number] & { cluster: Cluster }

/** Starts the clusters of the remaining contenders. In those with a lock, one node is active, and two wait. */
function withContenders (bench: Bench, use: (started: Contender[]) => Promise<Row[]>, started: Contender[] = []): Promise<Row[]> {
  const next = contenders[started.length]
  if (next === undefined) return use(started)
  return Cluster.use(bench, {}, async (cluster) => {
    if (next.isLocked) {
      await cluster.coordinator.call('becomeActive')
      cluster.wrote(1)
      for (const node of cluster.nodes.slice(1)) await node.call('standBy')
    }
    const rows = await withContenders(bench, use, [...started, { ...next, cluster }])
    await cluster.verify()
    return rows
  })
}

async function cpuMicros ({ cluster, method }: Contender, concurrency: number, count: number): Promise<number> {
  await cluster.untilAllLive()
  await Promise.all(cluster.nodes.map((node) => node.call('markLoad')))
  cluster.wrote(await cluster.coordinator.call(method, { concurrency, valueBytes: 100 }, count))
  const windows = await Promise.all(cluster.nodes.map((node) => node.call('takeLoad')))
  return sum(windows.map((window) => window.cpuMicros)) / count
}

async function costsOf ({ settings: { rounds, warmUpWrites }, note }: Bench, started: readonly Contender[]): Promise<Row[]> {
  const rows: Row[] = []
  for (const [concurrency, count] of [[1, Math.ceil(warmUpWrites / 10)], [64, 2 * warmUpWrites]] as const) {
    for (const contender of started) await cpuMicros(contender, concurrency, Math.max(count, warmUpWrites))
    const series = started.map((contender) => ({ contender, micros: [] as number[] }))
    for (let round = 0; round < rounds; round++) {
      for (const { contender, micros } of orderOf(series, round)) micros.push(await cpuMicros(contender, concurrency, count))
    }
    for (const { contender, micros } of series) {
      const [name, ratio] = [`${contender.name}, ${concurrency} at a time`, medianRatio(micros, series[0]!.micros)]
      rows.push({ name, values: { cpuMicros: median(micros), ratio } })
      note(`${name}: ${ratio.toFixed(2)} times the CPU`)
    }
  }
  return rows
}

export const active: Scenario = {
  name: 'active',
  title: 'One active process',
  about: 'Three nodes with default timeouts; the coordinator runs runActive(). A takeover lasts from SIGKILL or SIGSTOP until the standby has ' +
    'committed a write, each on a new, idle cluster. The CPU time of a put is that of all nodes. Three clusters take turns, and ' +
    'each ratio is to the one where nobody holds a lock.',
  parts: ['takeover', 'fence'],
  columns: [
    { key: 'medianMs', title: 'median ms', digits: 0, range: true },
    { key: 'maxMs', title: 'max ms', digits: 0 },
    { key: 'cpuMicros', title: 'CPU µs', digits: 0 },
    { key: 'ratio', title: 'ratio', digits: 2, range: true }
  ],
  async measure (bench) {
    const { parts, settings: { kills, freezes } } = bench
    const rows: Row[] = []
    for (const [fault, count] of Object.entries(parts.includes('takeover') ? { killed: kills, frozen: freezes } : {})) {
      const times: number[] = []
      while (times.length < count) times.push(await takeoverMs(bench, fault))
      bench.note(`${fault}: ${times.map(Math.round).join(', ')} ms`)
      rows.push({ name: `active process ${fault}`, values: { medianMs: median(times), maxMs: Math.max(...times) } })
    }
    return parts.includes('fence') ? [...rows, ...await withContenders(bench, (started) => costsOf(bench, started))] : rows
  }
}
