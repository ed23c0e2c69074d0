/** A simulated cluster in which every member calls `runActive()`. */
import { once } from 'node:events'
import type { AnyLevel } from '../../../lib/base/any-level.ts'
import type { Lockable, RunOnOneOptions, Term } from '../../../lib/add-ons/lock/index.ts'
import { runActive } from '../../../lib/add-ons/lock/index.ts'
import type { SimCluster, SimClusterOptions, SimMachine } from '../../../lib/tools/sim/index.ts'
import { readyCluster } from './client-sockets.ts'

export interface SeenTerm {
  readonly name: string
  readonly signal: AbortSignal
  readonly term: Term
  readonly db: AnyLevel
}

export interface ActiveSceneOptions extends Partial<SimClusterOptions> {
  /** Whether the first active member is the coordinator. */
  leads?: boolean
  /** What the library does when its signal has aborted. */
  onAbort?: (db: AnyLevel) => Promise<unknown>
}

export function isolate (cluster: SimCluster, { name }: SimMachine): void {
  for (const other of cluster.names.filter(other => other !== name)) {
    cluster.cut(name, other)
    cluster.cut(other, name)
  }
}

/** Lets the machine's links work for only `upMs` in every `periodMs`. Returns a function that ends this. */
export function flap (cluster: SimCluster, machine: SimMachine, upMs: number, periodMs: number): () => void {
  let isOver = false
  const cycle = (): void => {
    if (isOver) return
    isolate(cluster, machine)
    cluster.world.schedule(periodMs - upMs, 'the link is up', () => { if (!isOver) cluster.heal() })
    cluster.world.schedule(periodMs, 'the link is down', cycle)
  }
  cycle()
  return () => {
    isOver = true
    cluster.heal()
  }
}

/** The cluster before any call of `runActive()`. */
export async function emptyScene ({ leads = false, onAbort, ...options }: ActiveSceneOptions = {}) {
  const warnings: string[] = []
  const infos: string[] = []
  const logger = { debug () {}, info (line: string) { infos.push(line) }, error () {}, warn (...args: unknown[]) { warnings.push(args.join(' ')) } }
  const replicator = { minConsensus: 1, logger, ...options.replicator } as const
  const { cluster, sockets } = await readyCluster({ seed: 1, ...options, replicator })
  const pass = async (ms: number): Promise<void> => { await cluster.run(() => false, ms) }
  await pass(500)
  const holder = cluster.machines.find(({ replicator }) => replicator.stats().isCoordinator === leads)!
  const others = cluster.machines.filter(machine => machine !== holder) as [SimMachine, SimMachine]
  const terms: SeenTerm[] = []
  const call = (name: string, host: Lockable, options?: RunOnOneOptions) => runActive(host, 'library', async (signal, term) => {
    const db = term.open()
    terms.push({ name, signal, term, db })
    await once(signal, 'abort')
    await onAbort?.(db)
  }, { onClose: 'resolve', ...options })
  return {
    cluster,
    sockets,
    logger,
    holder,
    others,
    terms,
    warnings,
    infos,
    pass,
    call,
    until: <T>(promise: Promise<T>): Promise<T> => cluster.until(promise),
    async queue (...machines: SimMachine[]): Promise<void> {
      for (const { name, replicator } of machines) {
        void call(name, replicator)
        await pass(200)
      }
    },
    /** Members are demoted only while writes wait. */
    keepWriting (machine: SimMachine, db: AnyLevel = machine.db): void {
      const write = (): void => {
        void Promise.allSettled([db.put('~load', '')])
        machine.process!.schedule(200, 'writes', write)
      }
      write()
    },
    /** The time until the next term has committed a write. */
    async takeoverMs (): Promise<number> {
      const [since, count] = [cluster.world.now, terms.length]
      if (!await cluster.run(() => terms.length > count, 40_000)) return Infinity
      await cluster.until(terms[count]!.db.put('taken', 'over'))
      return Math.round(cluster.world.now - since)
    }
  }
}

/** `holder` is active, and the `others` wait in their order. */
export async function activeScene (options?: ActiveSceneOptions) {
  const scene = await emptyScene(options)
  await scene.queue(scene.holder, ...scene.others)
  return { ...scene, ...scene.terms[0]! }
}
