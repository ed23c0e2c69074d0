/**
 * Three real nodes and a client in one process, whose events happen in one fixed order. So a build does the same work on any machine and
 * under any load. The nodes have classic-level, log files, the wire format and its HMAC, but neither TCP nor fsyncs of the log.
 */
import { join } from 'node:path'
import { GCProfiler, getHeapStatistics, promiseHooks } from 'node:v8'
import { ClassicLevel } from 'classic-level'
import type * as Main from '../../../../index.ts'
import type * as Client from '../../../../lib/add-ons/client/index.ts'
import type * as Serve from '../../../../lib/add-ons/serve/index.ts'
import { addOnOf, clientSecret } from '../remote.ts'
import { connectTo, instrument, ioCounts } from './instruments.ts'
import type { RequestName, Requests } from './requests.ts'
import { requestsOn } from './requests.ts'
import { Scheduler } from './scheduler.ts'

export interface MeterConfig {
  /** The URL of a build's index.js. */
  library: string
  folder: string
  products: number
}

export interface MeteredLoad {
  request: RequestName
  /** Embedded requests go to the three members in turn. The client calls the coordinator. */
  place: 'embedded' | 'client'
  callers: number
}

export type Counts = typeof ioCounts & { promises: number }

/** Each method makes `count` requests, and returns figures for one request, of all nodes and the client together. */
export interface Meter {
  cost (load: MeteredLoad, count: number): Promise<{ cpuUs: number, allocatedBytes: number }>
  /** The hook on promises slows the process for good, so call `cost()` first. */
  count (load: MeteredLoad, count: number): Promise<Counts>
}

/** Long enough for the nodes to apply their logs, which belongs to the cost of a write. */
const settleMs = 300
/** These addresses are only names: no socket is opened. */
const peers = [1, 2, 3].map(port => ({ host: '127.0.0.1', port }))

/** A process can have one meter, and must end by `process.exit()`. */
export async function startMeter (config: MeterConfig): Promise<Meter> {
  const scheduler = new Scheduler()
  const places = await startShop(scheduler, config)

  async function run ({ request, place, callers }: MeteredLoad, count: number): Promise<void> {
    const all = places[place]
    let [begun, ended] = [0, 0]
    scheduler.hasJitter = callers > 1
    await scheduler.drive(new Promise<void>((resolve, reject) => {
      const begin = (): void => { if (begun < count) all[begun++ % all.length]![request]().then(end, reject) }
      const end = (): void => { if (++ended === count) resolve(); else scheduler.later(begin) }
      for (let i = 0; i < callers; i++) scheduler.later(begin)
    }))
    await scheduler.drive(Promise.all(all.map(each => each.rest())))
    await scheduler.pass(settleMs)
  }

  return {
    async cost (load, count) {
      const profiler = new GCProfiler()
      profiler.start()
      const [used, cpu] = [getHeapStatistics().used_heap_size, process.cpuUsage()]
      await run(load, count)
      const { user, system } = process.cpuUsage(cpu)
      let bytes = getHeapStatistics().used_heap_size - used
      for (const { beforeGC, afterGC } of profiler.stop().statistics) bytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize
      return { cpuUs: (user + system) / count, allocatedBytes: bytes / count }
    },
    async count (load, count) {
      let promises = 0
      const totals = (): Counts => ({ ...ioCounts, promises: promises - scheduler.ownPromises })
      const before = totals()
      const stop = promiseHooks.onInit(() => { promises++ })
      await run(load, count)
      stop()
      const counts = totals()
      for (const name of Object.keys(counts) as Array<keyof Counts>) counts[name] = (counts[name] - before[name]) / count
      return counts
    }
  }
}

async function startShop (scheduler: Scheduler, { library, folder, products }: MeterConfig): Promise<Record<MeteredLoad['place'], Requests[]>> {
  const { Replicator } = await import(library) as typeof Main
  const { connect } = await import(addOnOf('client', library)) as typeof Client
  const { serve } = await import(addOnOf('serve', library)) as typeof Serve
  // Loading a module takes real time, during which the virtual clock must stand still.
  await Promise.all([import(addOnOf('table', library)), import(addOnOf('queue', library))])
  await instrument(scheduler, library)

  const nodes: Array<Main.Replicator<any>> = []
  let onAllOpen = (): void => {}
  const allOpen = new Promise<void>(resolve => { onAllOpen = resolve })
  const transport = (port: number) => allOpen.then(() => connectTo(scheduler, nodes[port - 1]!.createServer()))
  // The nodes open one after another, because the order of their file calls is not scheduled.
  for (const peer of peers) {
    const db = new ClassicLevel(join(folder, String(peer.port)), { cacheSize: 2 ** 28 })
    const node = Replicator(db, {
      ...peer, peers, transport, minConsensus: 1, coordinator: 'fixed', secret: 'the secret of the members', scrubIntervalMs: Infinity
    })
    nodes.push(node)
    await scheduler.pass(settleMs)
  }
  onAllOpen()
  await scheduler.until(() => nodes.every(node => node.stats().live.length === peers.length))
  const coordinator = nodes.findIndex(node => node.stats().isCoordinator)
  serve(nodes[coordinator]!, { clients: [{ secret: clientSecret }] })
  const client = connect({ peers: [peers[coordinator]!], secret: clientSecret, transport })
  const all: Requests[] = []
  for (const [i, owner] of [...nodes, client].entries()) all.push(await scheduler.drive(requestsOn(owner, String(i), library, products)))
  await scheduler.drive(all[0]!.fill())
  await scheduler.pass(settleMs)
  scheduler.awaitsFiles = false
  return { embedded: all.slice(0, -1), client: all.slice(-1) }
}
