import type { SimCluster, SimMachine } from '../../../lib/tools/sim/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import { isObserver } from './observers.ts'
import type { SimSettings } from './settings.ts'
import { mayExclude, SMALL_LOG } from './settings.ts'

/** What a person changes in the options of a machine while it is down. */
export class OptionMoves {
  /** Somebody relies on the options that the machines have. */
  rests = false
  readonly #cluster: SimCluster
  readonly #settings: SimSettings
  readonly #places: Random
  readonly #others: Random

  constructor (cluster: SimCluster, settings: SimSettings) {
    this.#cluster = cluster
    this.#settings = settings
    this.#places = new Random(settings.seed ^ 0x30e5)
    this.#others = new Random(settings.seed ^ 0x0975)
  }

  /** Its next start may have others. */
  onDown (machine: SimMachine): void {
    if (this.rests) return
    const { logMoves, optionMoves } = this.#settings
    const log = machine.options.log === 'files' ? 'store' : 'files'
    if (logMoves > 0 && this.#places.chance(logMoves)) this.#change(machine, { log })
    if (optionMoves > 0 && this.#others.chance(optionMoves)) this.#change(machine, this.#draw(machine))
  }

  #draw (machine: SimMachine): SimMachine['options'] {
    const random = this.#others
    const { failureTimeoutMs, writeTimeoutMs, changes, nodes } = this.#settings
    switch (random.below(5)) {
      case 0: return { failureTimeoutMs: failureTimeoutMs * random.pick([1, 2, 4]) }
      case 1: return { writeTimeoutMs: writeTimeoutMs * random.pick([1, 2, 5]) }
      case 2: return { logBytesMax: random.pick([SMALL_LOG, 2 ** 19, 2 ** 28]) }
      case 3: return random.pick([{ coordinator: 'auto' }, { coordinator: 'fixed' }, { demotion: 'auto' }, { demotion: 'off' }] as const)
    }
    // The operator, where there is one, relies on it.
    const isFixed = changes !== null || isObserver(machine) || !mayExclude(this.#settings)
    return isFixed ? {} : { minConsensus: random.below(nodes) }
  }

  #change (machine: SimMachine, options: SimMachine['options']): void {
    this.#cluster.world.say(`the next start of ${machine.name} has ${JSON.stringify(options)}`)
    machine.options = { ...machine.options, ...options }
  }
}

/** How many peers must hold what is written on this founder, of so many. */
export function minConsensusOn ({ options }: SimMachine, founders: number): number {
  return Math.min(options.minConsensus ?? founders - 1, founders - 1)
}

/** Without more than so many of these founders, the others could not all be ready. */
export function leftOutMax (founders: readonly SimMachine[]): number {
  const { length } = founders
  return length - Math.max(Math.floor(length / 2) + 1, ...founders.map(machine => minConsensusOn(machine, length) + 1))
}
