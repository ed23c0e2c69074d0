import { mkdtemp, rm } from 'node:fs/promises'
import { loadavg } from 'node:os'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { Child } from '../child.ts'
import { Cluster } from '../cluster.ts'
import { withEtcd } from '../etcd-cluster.ts'
import { versionOf } from '../installed.ts'
import { latencies, sum } from '../measure-load.ts'
import type { EtcdClientConfig } from '../processes/etcd-client.ts'
import type { LoadMethods } from '../processes/load.ts'
import { median, percentile } from '../report/statistics.ts'
import type { Bench, Row, Scenario } from '../scenario.ts'

const pulse = { concurrency: 1, valueBytes: 100, restMs: 20 }
/** Acknowledged on each survivor before the fault, and after it. */
const beats = 25
const retryMs = 100

type Fault = 'killed' | 'frozen'
/** Starts a cluster, and strikes one member: the first coordinates. Resolves with the pause. */
type Trial = (bench: Bench, victim: number, fault: Fault) => Promise<number>

/** The longest write on any survivor, and how many were acknowledged. */
async function pauseAt (strike: () => unknown, writers: ReadonlyArray<Child<LoadMethods>>): Promise<{ pauseMs: number, written: number }> {
  await Promise.all(writers.map((writer) => writer.call('startLoad', pulse)))
  await Promise.all(writers.map((writer) => writer.call('awaitWrites', beats)))
  // Not always at the same point between two heartbeats.
  await delay(200 * Math.random())
  await Promise.all(writers.map((writer) => writer.call('markLoad')))
  await strike()
  await Promise.all(writers.map((writer) => writer.call('awaitWrites', beats)))
  const windows = await Promise.all(writers.map((writer) => writer.call('takeLoad')))
  const written = sum(await Promise.all(writers.map((writer) => writer.call('stopLoad'))))
  return { pauseMs: latencies(windows.map(({ latenciesMs }) => latenciesMs)).maxMs!, written }
}

const ours: Trial = (bench, index, fault) => Cluster.use(bench, {}, async (cluster) => {
  const victim = cluster.node(index)
  const writers = cluster.nodes.filter((node) => node !== victim).map(({ child }) => child as Child<LoadMethods>)
  let release = async (): Promise<void> => {}
  const strike = fault === 'killed' ? () => victim.kill() : async () => { release = await victim.child.hold() }
  const { pauseMs, written } = await pauseAt(strike, writers).finally(() => release())
  await cluster.drop(victim)
  cluster.wrote(written)
  await cluster.verify()
  return pauseMs
})

const theirs: Trial = ({ folder }, index, fault) => withEtcd(folder, async (members) => {
  const configs = members.filter((_, i) => i !== index).map(({ url }): EtcdClientConfig => ({ url, retryMs }))
  const clients = await Promise.all(configs.map((config) => Child.start<LoadMethods>('etcd-client', config)))
  try {
    const strike = (): void => { members[index]!.server.signal(fault === 'killed' ? 'SIGKILL' : 'SIGSTOP') }
    return (await pauseAt(strike, clients)).pauseMs
  } finally {
    await Promise.all(clients.map((client) => client.kill()))
  }
})

/** The systems take turns, so that each meets the same load of the machine. */
async function compare (bench: Bench, systems: ReadonlyArray<[string, Trial]>, victim: number, fault: Fault): Promise<Row[]> {
  const what = `${victim === 0 ? 'coordinator' : 'follower'} ${fault}`
  const count = fault === 'killed' ? bench.settings.kills : bench.settings.freezes
  const series = systems.map(([prefix, trial]) => ({ name: `${prefix}${what}`, trial, pauses: [] as number[] }))
  const loads: number[] = []
  for (let i = 1; i <= count; i++) {
    for (const { name, trial, pauses } of series) {
      const folder = await mkdtemp(join(bench.folder, 'trial-'))
      pauses.push(await trial({ ...bench, folder }, victim, fault))
      await rm(folder, { recursive: true })
      bench.note(`${name}, ${i} of ${count}: ${Math.round(pauses.at(-1)!)} ms`)
    }
    loads.push(loadavg()[0]!)
  }
  return series.map(({ name, pauses }) => {
    const sorted = pauses.sort((a, b) => a - b)
    return { name, values: { count, medianMs: median(sorted), p95Ms: percentile(sorted, 95), maxMs: sorted.at(-1)!, load: median(loads) } }
  })
}

export const failover: Scenario = {
  name: 'failover',
  title: 'Failover',
  about: `A new cluster of three for each fault, minConsensus 1, default timeouts. Each survivor writes, rests for ${pulse.restMs} ms, and writes again: ` +
    `the pause is the longest write. Killed is SIGKILL, frozen is SIGSTOP. etcd, if installed, has its defaults, and its clients retry every ${retryMs} ms.`,
  columns: [
    { key: 'count', title: 'faults', digits: 0 },
    { key: 'medianMs', title: 'median ms', digits: 0, range: true },
    { key: 'p95Ms', title: '19 of 20 ms', digits: 0 },
    { key: 'maxMs', title: 'max ms', digits: 0 },
    { key: 'load', title: 'load average', digits: 1 }
  ],
  async measure (bench) {
    const systems: Array<[string, Trial]> = [['', ours]]
    if (await versionOf('etcd') !== null) systems.push(['etcd: ', theirs])
    const rows: Row[] = []
    for (const fault of ['killed', 'frozen'] as const) {
      for (const victim of [1, 0]) rows.push(...await compare(bench, systems, victim, fault))
    }
    return rows
  }
}
