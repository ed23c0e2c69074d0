import type { Lock } from '../../../lib/add-ons/lock/index.ts'
import { acquire, tryAcquire } from '../../../lib/add-ons/lock/index.ts'
import type { SimCluster, SimMachine } from '../../../lib/tools/sim/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import { isObserver } from './observers.ts'
import type { FaultKind, SimSettings } from './settings.ts'
import { faultKinds } from './settings.ts'

const NAMES = ['nightly', 'invoices']
const THINK_MS = 3000
const HELD_MS = 10_000
/** As long as a majority is up, these take a lock from nobody but those that they hit. */
const harmless: readonly FaultKind[] = ['kill', 'killCoordinator', 'powerCut']
/** For how long the others have to be there again before that. */
const RECOVERY_MS = 20_000

type Process = SimMachine['process']

/** A node, or a process with a client. */
export interface Contender extends Pick<SimMachine, 'name' | 'process'> {
  readonly replicator: Parameters<typeof acquire>[0]
}

interface Holder {
  readonly name: string
  readonly machine: Contender
  readonly process: Process
  readonly lock: Lock
}

/** Callers on all nodes that want the same locks, hold them for a while, and look whether they are alone. */
export class Locks {
  readonly problems: string[] = []
  held = 0
  /** For how long a caller holds a lock, at least and at most. */
  heldMs: readonly [number, number] = [1, HELD_MS]
  readonly #cluster: SimCluster
  readonly #settings: SimSettings
  readonly #random: Random
  #holders: Holder[] = []
  /** Those that have called, and have not released the lock yet. */
  readonly #callers = new Set<{ readonly name: string, readonly machine: Contender, readonly process: Process }>()
  readonly #tokens = new Map<string, number>()
  /** When a process went on that had stood still. */
  readonly #resumed = new Map<Contender, number>()
  /** When there was no majority, for the last time. */
  #stuckAt = 0
  #active = true

  constructor (cluster: SimCluster, settings: SimSettings) {
    this.#cluster = cluster
    this.#settings = settings
    this.#random = new Random(settings.seed ^ 0x10c6)
  }

  /** A process has begun. */
  add (machine: Contender): void {
    for (let i = 0; i < this.#settings.locks; i++) void this.#compete(machine, machine.process)
  }

  stop (): void {
    this.#active = false
  }

  /** Its process acts before it has looked at its clocks, or has heard from anybody. */
  onResume (machine: Contender): void {
    this.#resumed.set(machine, this.#cluster.world.now)
    this.check()
  }

  /** Who waits, or holds something. */
  get busy (): string[] {
    return [...this.#callers].filter(({ process }) => process.alive).map(({ name, machine }) => `${machine.name} for ${name}`)
  }

  isHolder (contender: Contender): boolean {
    return this.#holders.some(({ machine }) => machine === contender)
  }

  /** At most one may act on each lock. */
  check (): void {
    this.#holders = this.#holders.filter(({ process }) => process.alive)
    const up = this.#cluster.machines.filter(machine => machine.up && !isObserver(machine))
    if (2 * up.length <= this.#settings.nodes) this.#stuckAt = this.#cluster.world.now
    const running = this.#holders.filter(({ process }) => process.running)
    for (const name of NAMES) {
      const those = running.filter(holder => holder.name === name)
      this.#assertOne(name, 'looks at the clocks', those.filter(({ lock }) => lock.held))
      this.#assertOne(name, 'has no word that it is over', those.filter(({ lock, machine }) => !lock.signal.aborted && this.runsOnTime(machine)))
    }
  }

  #assertOne (name: string, why: string, holders: readonly Holder[]): void {
    if (holders.length < 2 || this.problems.length > 5) return
    this.problems.push(`locks: at ${this.#cluster.world.now.toFixed(0)} ms, ${holders.map(({ machine, lock }) => `${machine.name} (${lock.token})`).join(' and ')} hold ${name}, and each ${why}`)
  }

  /** It has not stood still a moment ago. */
  runsOnTime (machine: Contender): boolean {
    return this.#cluster.world.now - (this.#resumed.get(machine) ?? -Infinity) > this.#settings.failureTimeoutMs
  }

  get #isCalm (): boolean {
    const { faults } = this.#settings
    return this.#cluster.world.now - this.#stuckAt > RECOVERY_MS && faultKinds.every(kind => faults[kind] === 0 || harmless.includes(kind))
  }

  async #compete (machine: Contender, process: Process): Promise<void> {
    const { replicator } = machine
    const random = this.#random
    const wait = (ms: number): Promise<void> => new Promise(resolve => { process.setTimer(resolve, ms) })
    while (this.#active) {
      await wait(random.skewed(1, THINK_MS))
      const name = random.pick(NAMES)
      const caller = { name, machine, process }
      this.#callers.add(caller)
      try {
        const lock = random.chance(0.2) ? await tryAcquire(replicator, name, { queue: true }) : await acquire(replicator, name, { queue: true })
        if (lock !== null) await this.#hold({ name, machine, process, lock }, wait)
      } catch (error) {
        const { code } = error as { code?: string }
        if (typeof code !== 'string' || code === 'LEVEL_INTERNAL') this.problems.push(`locks: ${machine.name} gets ${(error as Error).stack ?? String(error)}`)
      }
      this.#callers.delete(caller)
    }
  }

  async #hold (holder: Holder, wait: (ms: number) => Promise<void>): Promise<void> {
    const { name, machine, lock } = holder
    this.held++
    this.#cluster.world.say(`${machine.name} holds ${name}`)
    const last = this.#tokens.get(name) ?? 0
    if (lock.token <= last) this.problems.push(`locks: ${machine.name} holds ${name} with ${lock.token}, after ${last}`)
    this.#tokens.set(name, lock.token)
    this.#holders.push(holder)
    this.check()
    const lost = new Promise<void>(resolve => { lock.signal.addEventListener('abort', () => { resolve() }) })
    await Promise.race([wait(this.#active ? this.#random.skewed(...this.heldMs) : this.#random.skewed(1, 10)), lost])
    this.#cluster.world.say(`${machine.name} ${lock.signal.aborted ? 'has lost' : 'releases'} ${name}`)
    if (lock.signal.aborted && this.#isCalm) this.problems.push(`locks: at ${this.#cluster.world.now.toFixed(0)} ms, ${machine.name} loses ${name} for nothing`)
    this.#holders = this.#holders.filter(other => other !== holder)
    await lock.release()
  }
}
