import type { DiskChange } from '../../../lib/tools/sim/disk.ts'
import type { SimCluster, SimMachine } from '../../../lib/tools/sim/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import type { SimSettings } from '../harness/settings.ts'

const THINK_MS = 5000
export const TTL_MAX_MS = 8000
/** Of a timer, and of the way to the log. */
const SLACK_MS = 5

interface Going {
  readonly key: string
  readonly machine: SimMachine
  readonly process: SimMachine['process']
  /** Null: it goes with its node. */
  readonly ttlMs: number | null
  /** Before it can be in the log. */
  readonly called: number
  /** Aborts when the node may own it no more; null: that was not told yet. */
  owning: AbortSignal | null
  gone: boolean
}

/** Clients that put keys that go by themselves: none may be gone too early, or before its owner can know. */
export class GoingKeys {
  readonly problems: string[] = []
  readonly #cluster: SimCluster
  readonly #settings: SimSettings
  readonly #runsOnTime: (machine: SimMachine) => boolean
  readonly #random: Random
  readonly #keys = new Map<string, Going>()
  #active = true

  constructor (cluster: SimCluster, settings: SimSettings, runsOnTime: (machine: SimMachine) => boolean) {
    this.#cluster = cluster
    this.#settings = settings
    this.#runsOnTime = runsOnTime
    this.#random = new Random(settings.seed ^ 0x60e5)
  }

  /** A process has begun. */
  add (machine: SimMachine): void {
    void this.#act(machine, machine.process)
  }

  stop (): void {
    this.#active = false
  }

  onBatch (changes: readonly DiskChange[]): void {
    for (const { key, value } of changes) {
      const going = value === null ? this.#keys.get(key) : undefined
      if (going === undefined || going.gone) continue
      going.gone = true
      if (going.ttlMs === null) this.#checkOwner(going)
      else this.#checkTime(going, going.ttlMs)
    }
  }

  /** What is still there and should not be, as long after all is well as the last of them may take. */
  get late (): string[] {
    const isDue = ({ ttlMs, process }: Going): boolean => ttlMs !== null || !process.alive
    return [...this.#keys.values()].filter(isDue).flatMap(({ key }) => this.#cluster.machines.filter(({ disk }) => disk.get(key) !== undefined).map(({ name }) => `${key} on ${name}`))
  }

  async #act (machine: SimMachine, process: SimMachine['process']): Promise<void> {
    const random = this.#random
    const { db, replicator } = machine
    const value = 'here'.padEnd(this.#settings.goingBytes, '.')
    while (this.#active) {
      await new Promise<void>(resolve => { process.setTimer(resolve, random.skewed(10, THINK_MS)) })
      const ttlMs = random.chance(0.5) ? Math.ceil(random.skewed(1, TTL_MAX_MS)) : null
      const going: Going = { key: `going/${this.#keys.size}`, machine, process, ttlMs, called: this.#cluster.world.now, owning: null, gone: false }
      this.#keys.set(going.key, going)
      try {
        await db.put(going.key, value, ttlMs === null ? { ephemeral: true } : { ttlMs })
        if (ttlMs === null) going.owning = await replicator.owning()
      } catch (error) {
        const { code } = error as { code?: string }
        if (typeof code !== 'string' || code === 'LEVEL_INTERNAL') this.problems.push(`going keys: ${machine.name} gets ${(error as Error).stack ?? String(error)}`)
      }
    }
  }

  #checkTime ({ key, called }: Going, ttlMs: number): void {
    const { driftMax, delayMaxMs, faults } = this.#settings
    const { now } = this.#cluster.world
    // After a stop of all, what has passed is known by the walls only; those of others are known as of a moment ago.
    const least = ttlMs * (1 - 2 * driftMax) - 2 * driftMax * now - delayMaxMs - SLACK_MS
    if (faults.clockJump === 0 && now - called < least) this.problems.push(`going keys: ${key} was to last ${ttlMs} ms, and is gone after ${(now - called).toFixed(0)}`)
  }

  #checkOwner ({ key, machine, process, owning }: Going): void {
    if (owning === null || owning.aborted || !process.running || !this.#runsOnTime(machine)) return
    this.problems.push(`going keys: at ${this.#cluster.world.now.toFixed(0)} ms, ${key} is gone, and ${machine.name} has no word of that`)
  }
}
