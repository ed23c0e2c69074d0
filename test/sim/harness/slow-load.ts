import { SimCluster } from '../../../lib/tools/sim/index.ts'
import type { MachineOptions, SimMachine } from '../../../lib/tools/sim/cluster.ts'

export interface SlowSetup {
  readonly seed?: number
  readonly nodes?: number
  /** Of each message, one way. */
  readonly delayMs?: number
  readonly options?: MachineOptions
  readonly optionsOf?: Readonly<Record<string, MachineOptions>>
  /** Called before the machines start. */
  readonly prepare?: (cluster: SimCluster) => void
}

export interface SlowCluster {
  readonly cluster: SimCluster
  readonly coordinator: SimMachine
  readonly followers: readonly [SimMachine, SimMachine, ...SimMachine[]]
}

/** A ready cluster with `minConsensus: 1` and default timeouts. */
export async function startCluster (setup: SlowSetup = {}): Promise<SlowCluster> {
  const { seed = 1, nodes = 3, delayMs = 0.25, options, optionsOf = {} } = setup
  const cluster = new SimCluster({
    seed,
    names: [...'abcde'].slice(0, nodes),
    replicator: { minConsensus: 1, ...options },
    replicators: optionsOf,
    network: { delayMinMs: delayMs, delayMaxMs: delayMs }
  })
  setup.prepare?.(cluster)
  cluster.start()
  if (!await cluster.run(() => cluster.ready)) throw new Error(`seed ${seed}: the cluster does not get ready`)
  await cluster.run(() => false, 1000 + 37 * seed % 150)
  const coordinator = cluster.machines.find(({ replicator }) => replicator.stats().isCoordinator) as SimMachine
  const followers = cluster.machines.filter(machine => machine !== coordinator) as [SimMachine, SimMachine]
  return { cluster, coordinator, followers }
}

/** Calls that begin at a fixed rate, whether or not the last one has ended, and how long each took. */
export class Load {
  readonly errors: Error[] = []
  readonly #cluster: SimCluster
  readonly #calls: Array<{ readonly at: number, ms: number | null }> = []
  readonly #began: number
  #isOver = false

  constructor (
    cluster: SimCluster,
    machines: readonly SimMachine[],
    everyMs: number,
    call = (machine: SimMachine): Promise<unknown> => machine.db.put(machine.name, String(cluster.world.now))
  ) {
    const { world } = cluster
    this.#cluster = cluster
    this.#began = world.now
    const next = (machine: SimMachine): void => {
      if (this.#isOver) return
      const timed: { at: number, ms: number | null } = { at: world.now, ms: null }
      this.#calls.push(timed)
      // A paused process makes its calls when it goes on.
      machine.process.schedule(0, 'a call', () => {
        call(machine).then(() => { timed.ms = world.now - timed.at }, (error: Error) => { this.errors.push(error) })
      })
      world.schedule(everyMs, 'the next call', () => { next(machine) })
    }
    for (const [i, machine] of machines.entries()) {
      world.schedule(everyMs * i / machines.length, 'the first call', () => { next(machine) })
    }
  }

  stop (): void { this.#isOver = true }

  /** Of the calls that began at least `afterMs` after the first. One that has not ended counts up to now. */
  quantile (share: number, afterMs = 0): number {
    const sorted = this.#calls
      .filter(({ at }) => at >= this.#began + afterMs)
      .map(({ at, ms }) => ms ?? this.#cluster.world.now - at)
      .sort((a, b) => a - b)
    return Math.round(sorted[Math.ceil(share * sorted.length) - 1] ?? NaN)
  }

  get longestMs (): number { return this.quantile(1) }
}
