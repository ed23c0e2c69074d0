import type { SimCluster, SimMachine } from '../../../lib/tools/sim/index.ts'
import { isObserver } from '../harness/observers.ts'
import { partOf } from '../harness/parts.ts'
import type { Request } from '../harness/requests.ts'
import type { SimSettings } from '../harness/settings.ts'
import { excludes, SMALL_LOG } from '../harness/settings.ts'
import type { Workload } from '../harness/workload.ts'

const LOOK_MS = 5
const LIMIT_MS = 120_000
/** Where members are excluded and admitted: there are leases to wait for, and back-offs of up to 30 s. */
const LIMIT_WITH_EXCLUSION_MS = 300_000

/** Asks for progress where nothing is in the way of it. */
export class Progress {
  /** How long each step may take. */
  readonly limitMs: number
  /** Since when nothing is in the way, by the clock of the history. */
  since = Infinity
  readonly #cluster: SimCluster
  readonly #settings: SimSettings
  readonly #workload: Workload
  #puts = 0

  constructor (cluster: SimCluster, settings: SimSettings, workload: Workload) {
    this.#cluster = cluster
    this.#settings = settings
    this.#workload = workload
    this.limitMs = excludes(settings) || settings.optionMoves > 0 ? LIMIT_WITH_EXCLUSION_MS : LIMIT_MS
  }

  /** These get ready, settle, come to rest, and commit something new. Returns what is wrong. */
  async check (machines: readonly SimMachine[]): Promise<string | null> {
    const cluster = this.#cluster
    const settled = (): boolean => machines.every(machine => this.#workload.pendingOn(machine) === 0)
    const ready = (): boolean => machines.every(machine => machine.up && machine.replicator.status === 'ready')
    const failed = (what: string): string => `${what}: ${this.describe(machines)}`

    if (!await this.within(() => settled() && ready())) return failed('liveness')
    const holders = machines.filter(machine => machine.replicator.stats().role !== 'witness')
    if (!await this.within(this.#nowAndThen(() => isAtRest(holders)))) return failed('liveness without new writes')

    // A last write through every node and a read of everything: then all is decided and applied everywhere. With short
    // time-outs, some of these may come to nothing.
    const before = endOf(holders)
    const until = cluster.world.now + this.limitMs
    while (endOf(holders) <= before) {
      if (cluster.world.now > until) return failed('no progress')
      for (const machine of holders) this.write(machine)
      if (!await this.within(() => settled() && ready())) return failed('liveness at the end')
    }
    for (const machine of holders.filter(isObserver)) {
      while (!this.#takesWrites(machine)) {
        if (cluster.world.now > until) return failed(`${machine.name} passes no write on`)
        this.write(machine)
        if (!await this.within(() => settled() && ready())) return failed('liveness at the end')
      }
    }
    for (const machine of holders) {
      const range = {}
      this.#perform(machine, isObserver(machine) ? { kind: 'snapshot', keys: [], range } : { kind: 'range', range })
    }
    const over = this.#nowAndThen(() => settled() && isAtRest(holders))
    return await this.within(over) ? null : failed('liveness at the end')
  }

  /** Runs the world until that is done. Returns whether it is, within the limit. */
  within (done: () => boolean): Promise<boolean> {
    return this.#cluster.run(done, this.limitMs)
  }

  /** To look at all nodes takes longer than most events do. */
  #nowAndThen (done: () => boolean): () => boolean {
    const { world } = this.#cluster
    let next = 0
    return () => {
      if (world.now < next) return false
      next = world.now + LOOK_MS
      return done()
    }
  }

  /** A client of this machine writes something, with so many bytes more than it takes. Resolves when it is settled. */
  async write (machine: SimMachine, bytes = 0): Promise<void> {
    const key = `${partOf(machine)}last-${machine.name}`
    await this.#perform(machine, { kind: 'put', key, value: `done-${++this.#puts}${'.'.repeat(bytes)}` })
  }

  /** Who comes back shall need a copy, where the log is small. */
  async fillLog (machines: readonly SimMachine[]): Promise<void> {
    if (this.#settings.logBytesMax > SMALL_LOG) return
    const value = '.'.repeat(SMALL_LOG / 8)
    for (let i = 0; i < 20; i++) {
      const machine = machines[i % machines.length] as SimMachine
      this.#perform(machine, { kind: 'put', key: `fill-${i % 4}`, value: `${i}${value}` })
      await this.within(() => this.#workload.pendingOn(machine) === 0)
    }
  }

  /** For people: what these wait for. */
  describe (machines: readonly SimMachine[] = this.#cluster.machines): string {
    const pending = machines.reduce((sum, machine) => sum + this.#workload.pendingOn(machine), 0)
    return `${pending} operations are not settled; ${this.#cluster.machines.map(describe).join('; ')}`
  }

  /** An observer has had a write acknowledged since then; where the time-out is long enough for that. */
  #takesWrites ({ name }: SimMachine): boolean {
    const { writeTimeoutMs, delayMaxMs, syncMs } = this.#settings
    return writeTimeoutMs < 20 * (delayMaxMs + syncMs) || this.#workload.observed.some(event =>
      event.kind === 'written' && event.observer === name && event.completed > this.since)
  }

  #perform (machine: SimMachine, request: Request): Promise<void> {
    return this.#workload.perform(machine, `last-${machine.name}`, request)
  }
}

/** Everything that is in any of these logs is decided and applied everywhere. */
function isAtRest (machines: readonly SimMachine[]): boolean {
  if (!machines.every(machine => machine.up)) return false
  const stats = machines.map(machine => machine.replicator.stats())
  const [first] = stats
  return stats.every(({ end, applied, pendingWrites }) => end === applied && end === first?.end && pendingWrites === 0)
}

function endOf (machines: readonly SimMachine[]): number {
  return Math.max(...machines.map(machine => machine.replicator.stats().end))
}

function describe (machine: SimMachine): string {
  if (!machine.up) return `${machine.name} is down`
  const stats = machine.replicator.stats()
  const { status, epoch, live, lease, end, committed, applied, pendingWrites, queuedWrites, peers } = stats
  const why = status === 'failed' ? String(stats.lastError) : stats.waitingFor
  return `${machine.name} ${status} epoch ${epoch} live ${live.length} lease ${lease} ` +
    `end ${end} committed ${committed} applied ${applied} pending ${pendingWrites}+${queuedWrites} ` +
    `peers ${peers.filter(peer => peer.connected).length} ${why}`
}
