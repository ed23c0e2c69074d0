import { acquire } from '../../../lib/add-ons/lock/index.ts'
import { DatabaseReplicator } from '../../../lib/replicator/replicator.ts'
import type { SimMachine } from '../../../lib/tools/sim/index.ts'
import { SimCluster } from '../../../lib/tools/sim/index.ts'
import type { DiskLimits, Link } from './bottlenecks.ts'
import { shapeDisk, shapeLinks } from './bottlenecks.ts'
import type { SlowMemberPlan } from './slow-member-plan.ts'
import { stutters } from './slowdowns.ts'

/** What docs/troubleshooting.md promises of a write on a healthy node. */
function waitMaxMs ({ roundTripMs, who, trouble }: SlowMemberPlan): number {
  // Nobody has seen a joiner any nearer, so its delay is its distance, unless that is too far for a lease.
  const extraMs = who === 'joiner' && trouble.of === 'link' ? trouble.extraMs * (trouble.way === 'both' ? 2 : 1) : 0
  const distanceMs = roundTripMs + extraMs < 570 ? roundTripMs + extraMs : roundTripMs
  return distanceMs <= 10 ? 2000 : 2000 + 40 * distanceMs
}

/** Whether a node that starts with this trouble has to get ready: it does not count as failed, and has little to fetch. */
function mustJoin ({ who, trouble, burst }: SlowMemberPlan): boolean {
  const delayMs = trouble.of === 'disk' ? trouble.fsyncMs : trouble.of === 'link' ? 2 * trouble.extraMs : trouble.pauseMs
  return (who === 'joiner' || who === 'restarter') && delayMs <= 2000 && burst.bytes <= 1e4
}

const JOIN_MS = 120_000
/** The longest hold of a learner, and some time to catch up. */
const RETURN_MS = 80_000

export interface Program {
  readonly DatabaseReplicator: typeof DatabaseReplicator
  readonly acquire: typeof acquire
}

export const thisProgram: Program = { DatabaseReplicator, acquire }

export interface Violation {
  /** 'progress': of writes, locks and joins beside the slow member. 'end': the healed cluster is not whole. */
  readonly of: 'progress' | 'end'
  readonly text: string
}

/** Plays one plan, and judges it by what the callers on the healthy nodes see. */
export class SlowMemberRun {
  readonly cluster: SimCluster
  longestMs = 0
  readonly #plan: SlowMemberPlan
  readonly #programOf: (name: string) => Program
  readonly #violations: Violation[] = []
  readonly #writes: Array<Promise<void>> = []
  readonly #acknowledged: string[] = []
  #slow: SimMachine | null = null
  #isSlow = false
  #hasJoined = false
  #endStutter = (): void => {}

  constructor (plan: SlowMemberPlan, programOf: (name: string) => Program = () => thisProgram) {
    const { seed, nodes, hasAutopilot } = plan
    this.#plan = plan
    this.#programOf = programOf
    const replicator = hasAutopilot ? { autopilot: { members: nodes } } : { minConsensus: 1 }
    this.cluster = new SimCluster({ seed, names: [...'abcde'].slice(0, nodes), replicator })
    shapeLinks(this.cluster, (from, to) => this.#link(from, to))
    for (const machine of this.cluster.machines) this.#equip(machine)
  }

  async play (): Promise<Violation[]> {
    const { cluster } = this
    const { world } = cluster
    const { who, slowMs, hasOwners } = this.#plan
    if (!await cluster.start().run(() => cluster.ready)) throw new Error('The cluster does not start')
    await cluster.run(() => false, 1500)
    const slow = this.#slow = this.#chooseSlow()
    const healthy = cluster.machines.filter(machine => machine !== slow)
    const owners = hasOwners ? healthy : []
    const locks = await cluster.until(Promise.all(owners.map(async ({ name, db, replicator }) => {
      await db.put(`owned by ${name}`, '', { ephemeral: true })
      this.#acknowledged.push(`owned by ${name}`)
      return await this.#programOf(name).acquire(replicator, name)
    })))

    if (who === 'restarter') {
      slow.kill()
      await cluster.until((healthy[0] as SimMachine).db.put('without it', ''))
    }

    let isOver = false
    const endsAt = world.now + 1000 + slowMs
    this.#load(healthy, slow, () => world.now < endsAt, () => !isOver)
    await cluster.run(() => false, 1000)
    if (!slow.up) world.schedule(world.random.below(3000), 'a start', () => { this.#start(slow) })
    while (world.now < endsAt) {
      this.#setSlow(!this.#isSlow)
      await world.run(() => false, Math.min(endsAt, world.now + (this.#plan.flapMs || slowMs)))
    }
    if (mustJoin(this.#plan) && !await cluster.run(() => this.#hasJoined, JOIN_MS)) this.#report('progress', 'the slow node does not join')
    this.#setSlow(false)

    const isWhole = await this.#untilAllAreLive()
    isOver = true
    await cluster.until(Promise.all(this.#writes))
    if (locks.some(({ held }) => !held)) this.#report('progress', 'a healthy node has lost its lock')
    if (isWhole) await this.#checkKeys()
    else this.#report('end', 'the healed member is not live')
    for (const machine of cluster.machines) machine.kill()
    return this.#violations
  }

  #equip (machine: SimMachine): SimMachine {
    machine.program = this.#programOf(machine.name).DatabaseReplicator
    shapeDisk(this.cluster, machine, () => this.#diskLimits(machine))
    return machine
  }

  #chooseSlow (): SimMachine {
    const { cluster } = this
    const { who } = this.#plan
    if (who === 'joiner') return this.#equip(cluster.addMachine('z', cluster.names))
    return cluster.world.random.pick(cluster.machines.filter(({ replicator }) => replicator.stats().isCoordinator === (who === 'coordinator')))
  }

  #link (from: string, to: string): Link {
    const { trouble, roundTripMs } = this.#plan
    const healthy = { mbit: 1000, oneWayMs: roundTripMs / 2, queue: `${from}>${to}` }
    const way = to === this.#slow?.name ? 'in' : from === this.#slow?.name ? 'out' : null
    if (!this.#isSlow || trouble.of !== 'link' || way === null || ![way, 'both'].includes(trouble.way)) return healthy
    return { mbit: trouble.mbit, oneWayMs: healthy.oneWayMs + trouble.extraMs, queue: trouble.isShared ? way : healthy.queue }
  }

  #diskLimits (machine: SimMachine): DiskLimits | null {
    const { trouble } = this.#plan
    if (!this.#isSlow || trouble.of !== 'disk' || machine !== this.#slow) return null
    return trouble.isUneven ? { ...trouble, fsyncMs: this.cluster.world.random.skewed(0, trouble.fsyncMs) } : trouble
  }

  #setSlow (isSlow: boolean): void {
    const { trouble } = this.#plan
    const slow = this.#slow as SimMachine
    this.cluster.world.say(`${slow.name} is ${isSlow ? 'slow' : 'healed'}`)
    this.#isSlow = isSlow
    this.#endStutter()
    if (isSlow && trouble.of === 'process') this.#endStutter = stutters(trouble.pauseMs, trouble.pauseMs + trouble.runMs)(slow, this.cluster)
  }

  #start (slow: SimMachine): void {
    slow.start()
    slow.replicator.once('ready', () => { this.#hasJoined = true })
  }

  #load (healthy: readonly SimMachine[], slow: SimMachine, hasBursts: () => boolean, isOn: () => boolean): void {
    const { smallEveryMs, burst: { bytes, count, everyMs, isAtOnce }, ownBytes, slowMs } = this.#plan
    const writer = this.cluster.world.random.pick(healthy)
    const [value, ownValue] = ['x'.repeat(bytes), 'x'.repeat(ownBytes)]
    for (const machine of healthy) this.#repeat(smallEveryMs, isOn, () => this.#put(machine, `small ${this.#writes.length}`, ''))
    this.#repeat(everyMs, hasBursts, async () => {
      for (let i = 0; i < count && hasBursts(); i++) {
        const written = this.#put(writer, `large ${i}`, value)
        if (!isAtOnce) await written
      }
    })
    if (ownBytes === 0) return
    this.#repeat(Math.max(500, ownBytes * slowMs / 5e6), hasBursts, () => {
      if (!slow.up) return
      // Nothing is promised of the slow member's own writes.
      slow.process.schedule(0, 'a call', () => {
        slow.db.put('own', ownValue).catch(({ code }) => { this.cluster.world.say(`a write of ${slow.name} fails with ${code}`) })
      })
    })
  }

  /** Calls begin at a fixed rate, whether or not the last one has ended. */
  #repeat (everyMs: number, isOn: () => boolean, call: () => unknown): void {
    const { world } = this.cluster
    const next = (): void => {
      if (!isOn()) return
      call()
      world.schedule(everyMs, 'the next call', next)
    }
    world.schedule(world.random.below(Math.min(everyMs, 4000)), 'the first call', next)
  }

  #put ({ name, db }: SimMachine, key: string, value: string): Promise<void> {
    const { world } = this.cluster
    const calledAt = world.now
    const subject = `a write of ${value.length} bytes on ${name} at ${Math.round(calledAt)}`
    const written = db.put(key, value).then(() => {
      const ms = Math.round(world.now - calledAt)
      this.#acknowledged.push(key)
      this.longestMs = Math.max(this.longestMs, ms)
      if (ms > waitMaxMs(this.#plan)) this.#report('progress', `${subject} took ${ms} ms`)
    }, ({ code }) => { this.#report('progress', `${subject} failed with ${code}`) })
    this.#writes.push(written)
    return written
  }

  async #untilAllAreLive (): Promise<boolean> {
    const { cluster } = this
    const { machines } = cluster
    for (let ms = 0; ms < RETURN_MS; ms += 500) {
      await cluster.run(() => false, 500)
      if (cluster.ready && machines.every(({ replicator }) => replicator.stats().live.length === machines.length)) return true
    }
    return false
  }

  async #checkKeys (): Promise<void> {
    for (const { name, db } of this.cluster.machines) {
      const keys = new Set(await this.cluster.until(db.keys().all()))
      for (const key of this.#acknowledged.filter(key => !keys.has(key))) {
        this.#report(key.startsWith('owned') ? 'progress' : 'end', `${name} lacks the key '${key}'`)
      }
    }
  }

  #report (of: Violation['of'], text: string): void {
    this.cluster.world.say(text)
    this.#violations.push({ of, text })
  }
}
