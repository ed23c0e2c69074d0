import { mkdtemp, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { Child } from '../child.ts'
import { Cluster } from '../cluster.ts'
import { withEtcd } from '../etcd-cluster.ts'
import { versionOf } from '../installed.ts'
import { sum } from '../measure-load.ts'
import type { EtcdClientConfig } from '../processes/etcd-client.ts'
import type { LoadMethods, LoadWindow } from '../processes/load.ts'
import { percentile } from '../report/statistics.ts'
import type { Bench, Row, Scenario } from '../scenario.ts'

/** Writes begin at this rate, whether or not the earlier ones have ended. */
const steady = { concurrency: 25, perSecond: 50, valueBytes: 100 }
const lone = { concurrency: 1, restMs: 20, valueBytes: 100 }
const DELAY_MS = 50
const FROZEN_MS = 3000
/** The time that a system gets to react. */
const SETTLE_MS = 5000

type Fault = 'frozen' | 'network' | 'disk' | { readonly forMs: number, readonly everyMs: number }

export interface SlowCase {
  readonly name: string
  readonly leads: boolean
  readonly fault: Fault
  /** The figure that has a target. */
  readonly judged: 'maxMs' | 'p90Ms'
}

const stutter = { forMs: 200, everyMs: 1000 }

export const slowCases: readonly SlowCase[] = [
  { name: 'a follower is frozen', leads: false, fault: 'frozen', judged: 'maxMs' },
  { name: 'the coordinator is frozen', leads: true, fault: 'frozen', judged: 'maxMs' },
  { name: 'a follower blocks 2 s in 10', leads: false, fault: { forMs: 2000, everyMs: 10_000 }, judged: 'maxMs' },
  { name: 'a follower blocks 200 ms a second', leads: false, fault: stutter, judged: 'p90Ms' },
  { name: 'the coordinator blocks 200 ms a second', leads: true, fault: stutter, judged: 'p90Ms' },
  { name: `a follower has ${DELAY_MS} ms more delay`, leads: false, fault: 'network', judged: 'p90Ms' },
  { name: `a follower has fsyncs of ${DELAY_MS} ms`, leads: false, fault: 'disk', judged: 'p90Ms' }
]

type Client = Pick<Child<LoadMethods>, 'call'>

/** One member of a running cluster, and a client for each member. */
interface Victim {
  readonly pid: number
  readonly own: Client
  readonly others: readonly Client[]
  slowDown (what: 'network' | 'disk'): unknown
}

/** Returns a function that ends the fault, as far as that can be done. */
async function inflict (victim: Victim, fault: Fault): Promise<() => void> {
  if (fault === 'network' || fault === 'disk') {
    await victim.slowDown(fault)
    return () => {}
  }
  let timer: NodeJS.Timeout | undefined
  const turn = (stops: boolean): void => {
    process.kill(victim.pid, stops ? 'SIGSTOP' : 'SIGCONT')
    if (fault !== 'frozen') timer = setTimeout(turn, stops ? fault.forMs : fault.everyMs - fault.forMs, !stops)
  }
  turn(true)
  return () => {
    clearTimeout(timer)
    process.kill(victim.pid, 'SIGCONT')
  }
}

function quantile (windows: readonly LoadWindow[], percent: number): number {
  return percentile(Float64Array.from(windows.flatMap(({ latenciesMs }) => [...latenciesMs])).sort(), percent)
}

async function measure (
  { settings }: Bench, victim: Victim, fault: Fault
): Promise<{ values: Row['values'], written: number }> {
  const { own, others } = victim
  const all = fault === 'frozen' ? others : [...others, own]
  const take = (): Promise<LoadWindow[]> => Promise.all(others.map(client => client.call('takeLoad')))
  await Promise.all(all.map(client => client.call('startLoad', client === own ? lone : steady)))
  await delay(1000)
  await Promise.all(all.map(client => client.call('markLoad')))
  const end = await inflict(victim, fault)
  const values: Row['values'] = {}
  try {
    await delay(fault === 'frozen' ? FROZEN_MS : SETTLE_MS)
    // A write counts once it has ended.
    await Promise.all(others.map(client => client.call('awaitWrites', 25)))
    const first = await take()
    values.maxMs = quantile(first, 100)
    if (fault !== 'frozen') {
      await Promise.all(others.map(client => client.call('markLoad')))
      await delay(settings.slowMs)
      const later = await take()
      Object.assign(values, { maxMs: quantile([...first, ...later], 100), p90Ms: quantile(later, 90) })
    }
  } finally {
    end()
  }
  if (fault !== 'frozen') values.ownMs = quantile([await own.call('takeLoad')], 50)
  return { values, written: sum(await Promise.all(all.map(client => client.call('stopLoad')))) }
}

function ours (bench: Bench, { leads, fault }: SlowCase): Promise<Row['values']> {
  return Cluster.use(bench, { replicator: { coordinator: 'auto' } }, async cluster => {
    const { child } = cluster.node(leads ? 0 : 1)
    const { values, written } = await measure(bench, {
      pid: child.pid,
      own: child,
      others: cluster.nodes.map(node => node.child).filter(other => other !== child),
      slowDown: what => child.call(what === 'network' ? 'delayNetwork' : 'delayDisk', DELAY_MS)
    }, fault)
    cluster.wrote(written)
    await cluster.verify()
    return values
  })
}

function theirs (bench: Bench, { leads, fault }: SlowCase): Promise<Row['values']> {
  return withEtcd(bench.folder, async members => {
    const configs = members.map(({ url }): EtcdClientConfig => ({ url, retryMs: 100 }))
    const clients = await Promise.all(configs.map(config => Child.start<LoadMethods>('etcd-client', config)))
    const index = leads ? 0 : 1
    const { server, proxy } = members[index]!
    try {
      const others = clients.filter((_, i) => i !== index)
      const slowDown = (): void => { proxy!.delayMs = DELAY_MS }
      return (await measure(bench, { pid: server.pid, own: clients[index]!, others, slowDown }, fault)).values
    } finally {
      await Promise.all(clients.map(client => client.kill()))
    }
  }, { proxies: fault === 'network' })
}

export const slowMember: Scenario = {
  name: 'slow-member',
  title: 'One slow member',
  about: 'A new cluster of three for each row, minConsensus 1, default timeouts. Each healthy node begins ' +
    `${steady.perSecond} writes a second; p90 is of those after ${SETTLE_MS / 1000} s. The slow member makes one write ` +
    'after the other. Blocking is SIGSTOP, and the delay is on what the member sends. etcd, if installed, has its ' +
    'defaults, and its clients retry every 100 ms; its fsyncs cannot be slowed down here.',
  columns: [
    { key: 'maxMs', title: 'longest write ms', digits: 0, range: true },
    { key: 'p90Ms', title: 'p90 ms', digits: 0, range: true },
    { key: 'ownMs', title: 'its own median ms', digits: 0 }
  ],
  async measure (bench) {
    const hasEtcd = await versionOf('etcd') !== null
    const rows: Row[] = []
    for (const each of slowCases) {
      for (const trial of hasEtcd && each.fault !== 'disk' ? [ours, theirs] : [ours]) {
        const name = `${trial === ours ? '' : 'etcd: '}${each.name}`
        const folder = await mkdtemp(join(bench.folder, 'trial-'))
        bench.note(name)
        rows.push({ name, values: await trial({ ...bench, folder }, each) })
        await rm(folder, { recursive: true })
      }
    }
    return rows
  }
}
