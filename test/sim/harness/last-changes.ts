import type { SimCluster, SimMachine } from '../../../lib/tools/sim/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import type { Nemesis } from './nemesis.ts'
import type { Observers } from './observers.ts'
import { isObserver } from './observers.ts'
import type { Operator } from './operator.ts'
import type { Population } from './population.ts'
import { idOf, identityOf } from './population.ts'
import type { Progress } from '../checkers/progress.ts'
import type { ChangeSettings, SimSettings } from './settings.ts'

export interface LastChangesParts {
  readonly progress: Progress
  readonly population: Population
  readonly operator: Operator
  readonly observers: Observers
  readonly nemesis: Nemesis
}

/** Where the members change: what is asked for when all faults are over. */
export class LastChanges {
  /** With disks that were lost, something has gone without which nobody can go on. */
  isLost = false
  readonly #cluster: SimCluster
  readonly #settings: SimSettings
  readonly #parts: LastChangesParts
  readonly #random: Random

  constructor (cluster: SimCluster, settings: SimSettings, parts: LastChangesParts) {
    this.#cluster = cluster
    this.#settings = settings
    this.#parts = parts
    this.#random = new Random(settings.seed ^ 0xe4d)
  }

  /** First all that was begun is finished, then some changes are to succeed. Returns what is wrong. */
  async check (): Promise<string | null> {
    const { progress, population, operator, nemesis } = this.#parts
    operator.stop()
    nemesis.stop()
    const settled = await progress.within(() => operator.idle && population.isSettled)
    // A disk may have been lost in the very moment in which a view was chosen that nobody else can go on from.
    this.isLost = !settled && !population.canGoOn
    if (this.isLost) return null
    if (!settled) return `the members do not settle: ${progress.describe()}`
    return await this.#progressOfMembers() ??
      await this.#withoutOne() ??
      await this.#join() ??
      await this.#putBack() ??
      await this.#leave() ??
      await this.#recover()
  }

  /** All members, and all that follow, get on. */
  progressOfAll (): Promise<string | null> {
    const { progress, population, observers } = this.#parts
    return progress.check([...population.members, ...observers.machines])
  }

  async #progressOfMembers (): Promise<string | null> {
    const { progress, population, observers } = this.#parts
    const { members } = population
    const problem = await progress.check([...members, ...observers.machines])
    // One that was leaving when it was killed may be told only now that it has left.
    const hasLeft = members.some(machine => population.standing(machine) === 'out')
    return problem !== null && hasLeft ? await this.progressOfAll() : problem
  }

  /** All are members and live: the others go on without one. */
  async #withoutOne (): Promise<string | null> {
    const { progress, population, observers, nemesis } = this.#parts
    const { leftOut, changes } = this.#settings
    const { members } = population
    const holdersMin = 1 + (changes?.minConsensus ?? Infinity)
    const candidates = members.filter(machine => population.mayLose(machine, holdersMin))
    const [out] = candidates.sort(() => this.#random.next() - 0.5)
    const isFree = members.some(machine => machine.replicator.stats().lease === 'free')
    if (leftOut === 0 || out === undefined || isFree) return null
    const rest = members.filter(machine => machine !== out)
    nemesis.leaveOut([out])
    const problem = await progress.check([...rest, ...observers.machines])
    if (problem !== null) return `without ${out.name}: ${problem}`
    await progress.fillLog(population.holders.filter(machine => machine !== out))
    this.#cluster.world.say('it comes back')
    nemesis.letIn()
    return await this.progressOfAll()
  }

  async #join (): Promise<string | null> {
    const joins = this.#random.chance(0.5) && this.#parts.operator.join() !== null
    return joins ? await this.#settle('a node does not get in') : null
  }

  /** An old image is refused. */
  async #putBack (): Promise<string | null> {
    if (!this.#random.chance(0.3)) return null
    const { progress, population, operator, nemesis } = this.#parts
    const machine = this.#random.pick(population.holders)
    const image = machine.image()
    nemesis.kill(machine)
    machine.start()
    const isSeen = (): boolean => machine.replicator.status === 'ready' &&
      population.allHaveSeen(idOf(machine.disk), identityOf(image).start, machine, false)
    if (!await progress.within(isSeen)) return `a restarted node is not ready, or not seen: ${progress.describe()}`
    return operator.putBack(machine, image)
      ? await this.#settle('a disk that was put back is not refused, or not replaced')
      : null
  }

  async #leave (): Promise<string | null> {
    const { progress, population, operator } = this.#parts
    if (!this.#random.chance(0.5) || population.members.length < 2) return null
    const { minConsensus } = this.#settings.changes as ChangeSettings
    const { holders, members } = population
    const machine = this.#random.pick(members)
    const isHolder = holders.includes(machine)
    const isNeeded = isHolder && (holders.length === 1 || (minConsensus !== null && holders.length - 2 < minConsensus))
    let left: boolean | null = null
    void operator.leave(machine).then(done => { left = done })
    await progress.within(() => left !== null)
    if (left !== !isNeeded) return `${machine.name} is told ${String(left)} when it is to leave: ${progress.describe()}`
    return await this.#settle('a member does not leave')
  }

  /** A majority is gone for good, and the rest is declared to be the cluster. */
  async #recover (): Promise<string | null> {
    const { progress, population, operator, observers, nemesis } = this.#parts
    const { minConsensus, recover } = this.#settings.changes as ChangeSettings
    const { members, newest } = population
    const holders = population.holders.slice(0, 1 + (minConsensus ?? 0))
    const survivors = members.filter(machine => holders.includes(machine) ||
      (newest?.witnesses.includes(idOf(machine.disk)) === true && this.#random.chance(0.5)))
    if (!recover || 2 * survivors.length > members.length) return await this.progressOfAll()
    for (const machine of members) if (!survivors.includes(machine)) nemesis.kill(machine)
    for (const machine of this.#cluster.machines) {
      if (!survivors.includes(machine) && !isObserver(machine)) population.set(machine, 'out')
    }
    // Whoever is no member follows: those that are there, those that join too late to get in, and those that are away.
    observers.onRecovery(survivors)
    const late = this.#random.chance(0.5) ? operator.join() : null
    let recovered: boolean | null = null
    const ids = survivors.map(({ disk }) => idOf(disk))
    const isAlone = ({ replicator }: SimMachine): boolean => {
      const { peers, role } = replicator.stats()
      return peers.every(({ id, connected }) => !connected || ids.includes(id) || !population.isMember(id)) &&
        (replicator.status !== 'ready' || role === 'witness')
    }
    await progress.within(() => survivors.every(isAlone))
    if (late !== null && this.#random.chance(0.3)) nemesis.kill(late)
    void operator.recover(survivors).then(done => { recovered = done })
    await progress.within(() => recovered !== null)
    if (recovered !== true) return `the survivors do not recover: ${progress.describe()}`
    for (const machine of [...observers.machines, ...late === null ? [] : [late]]) machine.start()
    return await this.#settle('the survivors do not go on')
  }

  /** What was asked for is done, and all get on. */
  async #settle (what: string): Promise<string | null> {
    const { progress, population, operator } = this.#parts
    if (!await progress.within(() => operator.idle && population.isSettled)) return `${what}: ${progress.describe()}`
    return await this.progressOfAll()
  }
}
