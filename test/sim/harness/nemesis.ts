import type { SimCluster, SimMachine } from '../../../lib/tools/sim/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import { isObserver } from './observers.ts'
import { minConsensusOn } from './option-moves.ts'
import type { FaultKind, SimSettings } from './settings.ts'
import { faultKinds } from './settings.ts'
import type { Slowdown } from './slowdowns.ts'
import { hasSlowDisk, hasSlowLinks } from './slowdowns.ts'
import { TornTails } from './torn-tails.ts'
import type { ChronicSettings } from './trials.ts'

const HOUR_MS = 3_600_000
/**
 * The protocol relies on one of the two clocks of a node: on the wall clock while the machine is suspended, on the other
 * one where somebody sets the wall clock back. So these two keep so much distance: more than any lease lasts.
 */
const CLOCK_PEACE_MS = 5000
/** The same where nodes own locks: longer than that lasts. */
const OWNED_PEACE_MS = 20_000

/** What has become of the clocks of a machine. */
interface Clocks {
  suspended: boolean
  /** When it was last suspended, or resumed. */
  suspendedAt: number
  setBackAt: number
}

/** What the nemesis tells of. */
export interface NemesisEvents {
  /** A machine's process has gone. */
  onDown (machine: SimMachine): void
  /** A machine goes on after a pause, in the middle of what it was about to do. */
  onResume (machine: SimMachine): void
}

/** Whom it may do harm to, and what it mends. */
export interface NemesisScope {
  /** Machines that take part, or try to. */
  readonly targets: readonly SimMachine[]
  mayRun (machine: SimMachine): boolean
  /** It has failed, and a restart is no remedy. */
  isBeyondRepair (machine: SimMachine): boolean
}

/** What happens to observers only. */
export type ObserverFault = 'wipeObserver' | 'wall' | 'putBackObserver'

/** 'demotion' is no fault: it shows that slow members have had an effect. */
type Counted = FaultKind | 'ambush' | 'strike' | 'demotion' | ObserverFault

/** Does harm to a cluster, at random moments, until it is told to stop; then mends everything, or everything but some machines. */
export class Nemesis {
  readonly injected: Partial<Record<Counted, number>> = {}
  readonly #cluster: SimCluster
  readonly #settings: SimSettings
  readonly #random: Random
  readonly #events: NemesisEvents
  readonly #scope: NemesisScope
  readonly #torn: TornTails
  readonly #clocks = new Map<SimMachine, Clocks>()
  /** Whose database was told to close. */
  readonly #closing = new Set<string>()
  /** To whom a machine has no way, whatever else is healed. */
  readonly #walls = new Map<SimMachine, readonly SimMachine[]>()
  /** Ends the slowdown of each machine that has one. */
  readonly #slowed = new Map<SimMachine, () => void>()
  #leftOut: readonly SimMachine[] = []
  /** Nobody mends these. */
  readonly #mayBeDown = new Set<SimMachine>()
  #active = true
  /** By an ambush. */
  #isSplit = false
  #isPartitioned = false

  constructor (cluster: SimCluster, settings: SimSettings, events: NemesisEvents, scope: NemesisScope) {
    this.#cluster = cluster
    this.#settings = settings
    this.#random = new Random(settings.seed ^ 0xbad)
    this.#events = events
    this.#scope = scope
    this.#torn = new TornTails(cluster, (machine) => {
      this.#down(machine, () => {
        machine.kill()
        machine.disk.mend()
      })
      this.#start(machine)
    })
  }

  get problems (): readonly string[] {
    return this.#torn.problems
  }

  start (): void {
    for (const kind of faultKinds) {
      const rate = this.#settings.faults[kind]
      if (rate > 0) this.#next(kind, rate)
    }
  }

  /**
   * Ends all faults: what is down starts, what is cut is mended, what has failed is restarted. Only the machines that are
   * left out stay dead, or cut off from all others, until `letIn()`.
   */
  stop (leftOut: readonly SimMachine[] = []): void {
    this.#active = false
    this.#walls.clear()
    for (const end of this.#slowed.values()) end()
    // What was sent last may be lost with its session, and nothing comes after it.
    if (this.#random.chance(0.5)) {
      for (const a of this.#cluster.names) for (const b of this.#cluster.names) if (a < b) this.#cluster.reset(a, b)
    }
    this.#heal()
    for (const machine of this.#cluster.machines) {
      Object.assign(machine.behaviour, { full: false, hangs: false, failedWrites: 0, failedReads: 0 })
      this.#resume(machine)
    }
    this.leaveOut(leftOut)
    this.#mend()
  }

  /** Without any fault, these stay dead, or cut off from all others, until `letIn()`. */
  leaveOut (leftOut: readonly SimMachine[]): void {
    this.#leftOut = leftOut
    for (const machine of leftOut) {
      if (this.#settings.leftOutHow === 'dead') this.#down(machine, () => { machine.kill() })
      else this.#cutOff(machine, this.#cluster.machines.filter(other => !leftOut.includes(other)))
    }
  }

  /** A machine has no way to these any more, until `raze()`, or until all is mended. */
  wall (machine: SimMachine, others: readonly SimMachine[]): void {
    this.count('wall')
    this.#walls.set(machine, others)
    this.#cutOff(machine, others)
  }

  raze (machine: SimMachine): void {
    if (this.#walls.delete(machine)) this.#heal()
  }

  /** After all faults, a machine is cut off, or its process stands still or is gone; or that ends. */
  trouble (machine: SimMachine, kind: ChronicSettings['kind'], begins: boolean): void {
    if (kind === 'flap') {
      if (begins) this.#cutOff(machine, this.#cluster.machines.filter(other => other !== machine))
      else this.#heal()
    } else if (kind === 'stutter') {
      if (begins) machine.pause()
      else this.#resume(machine)
    } else if (begins) {
      this.#mayBeDown.add(machine)
      if (kind === 'close' && machine.up) void machine.db.close().catch(() => {})
      else this.kill(machine)
    } else {
      this.#mayBeDown.delete(machine)
      this.kill(machine)
      this.#start(machine)
    }
  }

  /** A machine goes down, unless it is. */
  kill (machine: SimMachine): void {
    this.#resume(machine)
    this.#down(machine, () => { machine.kill() })
  }

  /** A person stops a machine, changes something, and starts it soon. */
  restart (machine: SimMachine, change: () => void): void {
    this.kill(machine)
    change()
    this.#cluster.world.schedule(this.#random.skewed(0.5, 50), `start of ${machine.name}`, () => { this.#start(machine) })
  }

  /** A machine has promised, or accepted a view: a bad moment for the network to split. */
  onVote (): void {
    if (this.#settings.ambush === 0 || this.#isSplit || !this.#active || !this.#random.chance(this.#settings.ambush)) return
    this.#isSplit = true
    const { world } = this.#cluster
    // While the answers, and what follows from them, are on their way.
    world.schedule(2 * this.#random.next() * this.#settings.delayMaxMs, 'an ambush', () => {
      if (!this.#active) return
      this.count('ambush')
      this.#split()
      world.schedule(this.#random.skewed(0.5, this.#random.pick([50, 500, 1500])), 'end of the ambush', () => {
        this.#isSplit = false
        if (this.#active) this.#heal()
      })
    })
  }

  /** Those that were left out come back. */
  letIn (): void {
    this.#leftOut = []
    this.#heal()
  }

  #heal (): void {
    this.#cluster.heal()
    for (const [machine, others] of this.#walls) this.#cutOff(machine, others)
  }

  /** A node whose disk has failed, or that was closed, comes back by a restart. What was begun on a bad disk may fail yet. */
  #mend (): void {
    for (const machine of this.#cluster.machines) {
      if (this.#mayBeDown.has(machine) || (this.#leftOut.includes(machine) && this.#settings.leftOutHow === 'dead')) continue
      if (!this.#scope.mayRun(machine) || (machine.up && this.#scope.isBeyondRepair(machine))) continue
      const isOver = machine.up && (this.#closing.delete(machine.name) || ['failed', 'closed'].includes(machine.replicator.status))
      if (isOver) this.#down(machine, () => { machine.kill() })
      this.#start(machine)
    }
    this.#cluster.world.schedule(500, 'mends', () => { this.#mend() })
  }

  #next (kind: FaultKind, rate: number): void {
    const pause = this.#random.skewed(1, 3000 / rate)
    this.#cluster.world.schedule(pause, `fault ${kind}`, () => {
      if (!this.#active) return
      this.count(kind)
      this.#inject(kind)
      this.#next(kind, rate)
    })
  }

  count (kind: Counted): void {
    this.injected[kind] = (this.injected[kind] ?? 0) + 1
  }

  /** Where nodes own locks, long enough for them to lose some. */
  #duration (): number {
    const random = this.#random
    if (this.#settings.locks > 0) return random.pick([50, 5000, 15_000, 20_000]) * (0.5 + random.next())
    return random.skewed(0.5, random.pick(this.#settings.brief ? [50, 500, 1500] : [5, 500, 10_000]))
  }

  #inject (kind: FaultKind): void {
    const random = this.#random
    const { world } = this.#cluster
    const machines = this.#scope.targets
    if (machines.length === 0) return
    const machine = random.pick(machines)
    const other = random.pick(machines).name
    const later = (fn: () => void): void => {
      world.schedule(this.#duration(), `end of ${kind}`, () => { if (this.#active) fn() })
    }

    switch (kind) {
      case 'kill':
        this.#down(machine, () => { machine.kill() })
        later(() => { this.#start(machine) })
        break
      case 'killCoordinator': {
        const coordinator = machines.find(each => each.up && each.replicator.stats().isCoordinator)
        if (coordinator === undefined) break
        this.#down(coordinator, () => { coordinator.kill() })
        later(() => { this.#start(coordinator) })
        break
      }
      case 'powerCut':
        this.#cutPower(machine, false, later)
        break
      case 'tornTail': {
        const tearable = machines.filter(each => each.up && each.disk.unsynced > 0)
        this.#cutPower(tearable.length > 0 ? random.pick(tearable) : machine, true, later)
        break
      }
      case 'killAll':
      case 'powerCutAll':
        for (const each of machines) {
          this.#down(each, () => { kind === 'killAll' ? each.kill() : each.cutPower(this.#settings.faults.tornTail > 0 && random.chance(0.3)) })
          later(() => { this.#start(each) })
        }
        break
      case 'pause':
        machine.pause()
        later(() => { this.#resume(machine) })
        break
      case 'suspend':
        this.#suspend(machine)
        later(() => { this.#resume(machine) })
        break
      case 'clockJump':
        this.#jumpClock(machine)
        break
      case 'isolate':
        this.#cutOff(machine, machines.filter(each => each !== machine))
        later(() => { this.#heal() })
        break
      case 'oneWay':
        if (other !== machine.name) this.#cluster.cut(machine.name, other)
        later(() => { this.#heal() })
        break
      case 'cutLink':
        if (other !== machine.name) this.#cutOff(machine, machines.filter(each => each.name === other))
        later(() => { this.#heal() })
        break
      case 'partialPartition':
        this.#partitionPartially(machines.find(each => each.up && each.replicator.stats().isCoordinator) ?? machine)
        break
      case 'split':
        this.#split()
        later(() => { this.#heal() })
        break
      case 'reset':
        if (other !== machine.name) this.#cluster.reset(machine.name, other)
        break
      case 'slow':
        if (other !== machine.name) this.#cluster.slow(machine.name, other, random.pick([3, 30]))
        break
      case 'diskFull':
        this.#spoil(machine, later, { full: true }, { full: false })
        break
      case 'hangDisk':
        world.say(`the disk of ${machine.name} hangs`)
        machine.behaviour.hangs = true
        later(() => { machine.behaviour.hangs = false })
        break
      case 'failedWrite':
        this.#spoil(machine, later, { failedWrites: 0.3 }, { failedWrites: 0 })
        break
      case 'failedRead':
        this.#spoil(machine, later, { failedReads: 0.3 }, { failedReads: 0 })
        break
      case 'close':
        if (machine.up) {
          this.#closing.add(machine.name)
          void machine.db.close().catch(() => {})
        }
        later(() => {
          this.#down(machine, () => { machine.kill() })
          this.#start(machine)
        })
        break
      case 'reopen':
        this.#reopen(machine, later)
        break
      case 'slowMember':
        this.#slowDown(machine)
        break
      default:
        kind satisfies never
    }
  }

  /** For some seconds, a machine stutters, or has a slow disk or slow links. No more than a minority is, at a time. */
  #slowDown (machine: SimMachine): void {
    const random = this.#random
    const { world } = this.#cluster
    if (this.#slowed.has(machine) || 2 * (this.#slowed.size + 1) >= this.#scope.targets.length) return
    const { delayMaxMs, syncMs } = this.#settings
    const slowdown = random.pick([
      this.#stutters(random.pick([150, 300, 700, 2000]), random.pick([100, 800])),
      hasSlowDisk(10 * syncMs + random.pick([200, 1000])),
      hasSlowLinks(2 + random.pick([200, 600]) / delayMaxMs)
    ])
    world.say(`${machine.name} is slow`)
    const endSlowdown = slowdown(machine, this.#cluster)
    const end = (): void => {
      if (!this.#slowed.delete(machine)) return
      world.say(`${machine.name} is no longer slow`)
      endSlowdown()
    }
    this.#slowed.set(machine, end)
    world.schedule(1000 + 7000 * random.next(), 'end of slowMember', end)
  }

  #stutters (forMs: number, restMs: number): Slowdown {
    return (machine, { world }) => {
      let isOver = false
      const turn = (pauses: boolean): void => {
        if (isOver) return
        if (pauses) machine.pause()
        else this.#resume(machine)
        world.schedule(pauses ? forMs : restMs, 'a stutter', () => { turn(!pauses) })
      }
      turn(true)
      return () => {
        isOver = true
        this.#resume(machine)
      }
    }
  }

  /** The database is closed, and opened again by the same process. */
  #reopen (machine: SimMachine, later: (fn: () => void) => void): void {
    if (!machine.up || machine.db.status !== 'open') return
    const { db } = machine
    this.#cluster.world.say(`the database of ${machine.name} is closed, and opened again`)
    const isSame = (): boolean => machine.up && machine.db === db
    const restart = (): void => {
      if (!isSame()) return
      this.#down(machine, () => { machine.kill() })
      this.#start(machine)
    }
    db.close().then(() => {
      later(() => { if (isSame()) db.open().catch(restart) })
    }, restart)
  }

  #cutPower (machine: SimMachine, tear: boolean, later: (fn: () => void) => void): void {
    if (!this.#mayLosePower(machine)) return
    this.#down(machine, () => { machine.cutPower(tear) })
    later(() => { this.#start(machine) })
  }

  /** For a while, a machine's disk is bad; afterwards its process is restarted, as a person would. */
  #spoil (machine: SimMachine, later: (fn: () => void) => void, bad: object, good: object): void {
    this.#cluster.world.say(`the disk of ${machine.name} goes bad: ${Object.keys(bad).join()}`)
    Object.assign(machine.behaviour, bad)
    later(() => {
      Object.assign(machine.behaviour, good)
      this.#down(machine, () => { machine.kill() })
      this.#start(machine)
    })
  }

  #cutOff (machine: SimMachine, others: readonly SimMachine[]): void {
    for (const other of others) {
      this.#cluster.cut(machine.name, other.name)
      this.#cluster.cut(other.name, machine.name)
    }
  }

  /** A machine loses some of the others but not all, for long enough that one of these takes over. One at a time. */
  #partitionPartially (machine: SimMachine): void {
    if (this.#isPartitioned) return
    this.#isPartitioned = true
    const random = this.#random
    const others = this.#scope.targets.filter(each => each !== machine)
    // In a random rotation, the first is lost and the last is kept.
    others.push(...others.splice(0, random.below(others.length + 1)))
    const apart = others.slice(0, -1).filter((_, i) => i === 0 || random.chance(0.5))
    this.#walls.set(machine, apart)
    this.#cutOff(machine, apart)
    if (random.chance(0.3)) for (const other of apart) this.#cluster.reset(machine.name, other.name)
    this.#cluster.world.schedule(500 + 2500 * random.next(), 'end of partialPartition', () => {
      this.#isPartitioned = false
      this.raze(machine)
    })
  }

  #split (): void {
    const machines = this.#scope.targets
    const side = machines.filter(() => this.#random.chance(0.5))
    for (const one of side) this.#cutOff(one, machines.filter(each => !side.includes(each)))
  }

  #suspend (machine: SimMachine): void {
    const clocks = this.#clocksOf(machine)
    if (this.#isRecent(clocks.setBackAt) || !machine.up) return machine.pause()
    clocks.suspended = true
    clocks.suspendedAt = this.#cluster.world.now
    machine.suspend()
  }

  #resume (machine: SimMachine): void {
    const clocks = this.#clocksOf(machine)
    if (clocks.suspended) clocks.suspendedAt = this.#cluster.world.now
    clocks.suspended = false
    if (!machine.up || machine.process.running) return
    machine.resume()
    this.#events.onResume(machine)
  }

  #jumpClock (machine: SimMachine): void {
    const clocks = this.#clocksOf(machine)
    const ms = Math.ceil(this.#random.next() * this.#random.pick([10, 1000, 10_000, HOUR_MS, 5 * HOUR_MS]))
    const back = this.#random.chance(0.5) && !clocks.suspended && !this.#isRecent(clocks.suspendedAt)
    if (back) clocks.setBackAt = this.#cluster.world.now
    machine.jumpClock(back ? -ms : ms)
  }

  #clocksOf (machine: SimMachine): Clocks {
    const clocks = this.#clocks.get(machine) ?? { suspended: false, suspendedAt: -Infinity, setBackAt: -Infinity }
    this.#clocks.set(machine, clocks)
    return clocks
  }

  #isRecent (at: number): boolean {
    return this.#cluster.world.now - at < (this.#settings.locks > 0 ? OWNED_PEACE_MS : CLOCK_PEACE_MS)
  }

  /** In memory, a write survives the power cut of one machine at a time, if it is on another. */
  #mayLosePower (machine: SimMachine): boolean {
    const machines = this.#cluster.machines.filter(each => !isObserver(each))
    if (this.#settings.durability === 'disk' || isObserver(machine)) return true
    const others = machines.filter(other => other !== machine)
    return others.length > 0 && machines.every(each => minConsensusOn(each, machines.length) > 0) &&
      others.every(other => other.up && other.replicator.status === 'ready')
  }

  #start (machine: SimMachine): void {
    if (!this.#scope.mayRun(machine)) return
    const wasDown = !machine.up
    this.#torn.start(machine)
    if (wasDown) this.#strike(machine)
  }

  /** Where a start may have to move the log: it ends in the middle of that. */
  #strike (machine: SimMachine): void {
    const { logMoves, syncMs } = this.#settings
    if (logMoves === 0 || !this.#active || !this.#random.chance(0.2)) return
    const { world } = this.#cluster
    world.schedule(this.#random.next() * (3 + 5 * syncMs), 'a strike', () => {
      if (!this.#active || !machine.up) return
      this.count('strike')
      this.#down(machine, () => { this.#random.chance(0.5) ? machine.kill() : machine.cutPower() })
      world.schedule(this.#random.skewed(0.5, 50), 'end of the strike', () => { if (this.#active) this.#start(machine) })
    })
  }

  #down (machine: SimMachine, end: () => void): void {
    this.#closing.delete(machine.name)
    if (!machine.up) return
    end()
    this.#clocksOf(machine).suspended = false
    this.#events.onDown(machine)
  }
}
