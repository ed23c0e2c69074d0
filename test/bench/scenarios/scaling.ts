import { Cluster } from '../cluster.ts'
import type { ClusterNode } from '../cluster.ts'
import type { Settings } from '../options.ts'
import type { Cost } from '../processes/scaling.ts'
import type { Row, Scenario } from '../scenario.ts'

interface Workload {
  name: string
  nodes: number
  size (settings: Settings): number
  /** Calls `weigh` when most memory is in use. */
  run (nodes: readonly ClusterNode[], size: number, weigh: () => Promise<unknown>): Promise<void>
}

const DURATION_MS = 3
const SLOW_CALLERS = 30
let counters = 0

async function contend (nodes: readonly ClusterNode[], callers: number, durationMs: number, weigh: () => Promise<unknown>): Promise<void> {
  const key = `counter ${++counters}`
  await Promise.all(nodes.map((node, i) => node.call('contend', key, Math.floor((callers + i) / nodes.length), durationMs)))
  await weigh()
  await Promise.all(nodes.map((node) => node.call('finish')))
  const counted = await nodes[0]!.call('counted', key)
  if (counted !== callers) throw new Error(`${callers} transactions have counted to ${counted}`)
}

function lockUses (name: string, names: 'one' | 'fresh'): Workload {
  return {
    name,
    nodes: 1,
    size: (settings) => settings.scalingUses,
    async run ([node], size, weigh) {
      await node!.call('useLocks', size, names)
      await weigh()
    }
  }
}

const workloads: readonly Workload[] = [
  {
    name: 'feeds that one batch touches',
    nodes: 1,
    size: (settings) => settings.scalingFeeds,
    async run ([node], size, weigh) {
      await node!.call('openFeeds', size)
      await weigh()
      await node!.call('touchFeeds', size)
    }
  },
  {
    name: 'waiters for one lock',
    nodes: 1,
    size: (settings) => settings.scalingWaiters,
    async run ([node], size, weigh) {
      await node!.call('queueForLock', size)
      await weigh()
      await node!.call('finish')
    }
  },
  lockUses('uses of one lock', 'one'),
  lockUses('uses of locks with fresh names', 'fresh'),
  {
    name: 'callers of transactions on one key',
    nodes: 3,
    size: (settings) => settings.scalingCallers,
    run: (nodes, size, weigh) => contend(nodes, size, 0, weigh)
  },
  {
    name: `milliseconds in each of ${SLOW_CALLERS} such transactions`,
    nodes: 3,
    size: () => DURATION_MS,
    run: (nodes, size, weigh) => contend(nodes, SLOW_CALLERS, size, weigh)
  }
]

/** Of all nodes together. */
async function costOf (workload: Workload, nodes: readonly ClusterNode[], size: number): Promise<Cost> {
  await Promise.all(nodes.map((node) => node.call('beginCost')))
  await workload.run(nodes, size, () => Promise.all(nodes.map((node) => node.call('weigh'))))
  const costs = await Promise.all(nodes.map((node) => node.call('endCost')))
  return costs.reduce((a, b) => ({ cpuMs: a.cpuMs + b.cpuMs, bytes: a.bytes + b.bytes }))
}

/** Less memory than this is noise, of which a ratio says nothing. */
const BYTES_MIN = 64 * 1024

export const scaling: Scenario = {
  name: 'scaling',
  title: 'Ten times the work',
  about: 'Each workload runs once to warm up, then at its size, then at ten times that; transactions on three nodes, the others on one. ' +
    'A ratio of up to 10 means that the cost grows no faster than the work. CPU is that of all nodes. Memory is what is in use after a ' +
    'garbage collection while all wait, or after all uses of locks; below 64 KiB it has no ratio. ' +
    'After uses of locks it is mostly the recent writes that a coordinator keeps for transactions, which are bounded.',
  columns: [
    { key: 'size', title: 'size', digits: 0 },
    { key: 'cpuMs', title: 'CPU ms', digits: 0 },
    { key: 'largeCpuMs', title: 'at ten times', digits: 0 },
    { key: 'cpuRatio', title: 'ratio', digits: 1, range: true },
    { key: 'kib', title: 'memory KiB', digits: 0 },
    { key: 'largeKib', title: 'at ten times', digits: 0 },
    { key: 'memoryRatio', title: 'ratio', digits: 1, range: true }
  ],
  async measure (bench) {
    const rows: Row[] = []
    for (const count of new Set(workloads.map(({ nodes }) => nodes))) {
      const replicator = { minConsensus: count === 1 ? 0 : 1, writeTimeoutMs: 120_000 }
      await Cluster.use(bench, { count, replicator }, async ({ nodes }) => {
        for (const workload of workloads.filter(({ nodes }) => nodes === count)) {
          bench.note(workload.name)
          const size = workload.size(bench.settings)
          await costOf(workload, nodes, size)
          const [usual, large] = [await costOf(workload, nodes, size), await costOf(workload, nodes, 10 * size)]
          const cpu = { cpuMs: usual.cpuMs, largeCpuMs: large.cpuMs, cpuRatio: large.cpuMs / usual.cpuMs }
          const memory = { kib: usual.bytes / 1024, largeKib: large.bytes / 1024, ...usual.bytes < BYTES_MIN ? {} : { memoryRatio: large.bytes / usual.bytes } }
          rows.push({ name: workload.name, values: { size, ...cpu, ...memory } })
        }
      })
    }
    return rows
  }
}
