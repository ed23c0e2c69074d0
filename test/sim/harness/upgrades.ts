import { NEWEST_LEVEL } from '../../../lib/core/model/level.ts'
import type { View } from '../../../lib/core/model/view.ts'
import type { DiskChange } from '../../../lib/tools/sim/disk.ts'
import { toText } from '../../../lib/tools/sim/disk.ts'
import type { SimCluster, SimMachine } from '../../../lib/tools/sim/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import { HIDDEN, RESERVED } from '../../../lib/store/keys.ts'
import { acceptedKey, decodeView, decodePromise, lineageEnd, logEnd, viewKey, promiseKey } from '../../../lib/store/layout.ts'
import type { LogRecord } from '../checkers/log-view.ts'
import { logOf } from '../checkers/log-view.ts'
import type { Nemesis } from './nemesis.ts'
import { isObserver } from './observers.ts'
import { idOf } from './population.ts'
import type { Progress } from '../checkers/progress.ts'
import type { SimSettings } from './settings.ts'

type Terms = Pick<View, 'level' | 'schema'>
/**
 * What runs on a machine: always this code, held by its options to level 1 (as 0.1.0), to level 2 (as 0.2.0), with data of
 * another shape and the default level, or with the newest level named. The released code itself runs in `test/cluster/upgrade.test.ts`.
 */
const options = [{ level: 1, schema: 1 }, { level: 2, schema: 1 }, { level: undefined, schema: 2 }, { level: NEWEST_LEVEL, schema: 2 }]
const programs: readonly Terms[] = options.map(({ level = NEWEST_LEVEL, schema }) => ({ level, schema }))
const newest = programs.length - 1

const [accepted, installed, vow, reserved, end, hidden] = [acceptedKey, viewKey, promiseKey, RESERVED, lineageEnd, HIDDEN].map(toText) as [string, string, string, string, string, string]
const unknownAtLevel1 = toText(logEnd)

/** Machines run old and new programs, and are upgraded one after the other; sometimes one goes back. */
export class Upgrades {
  readonly problems: string[] = []
  readonly #cluster: SimCluster
  readonly #settings: SimSettings
  readonly #random: Random
  /** What was first accepted, and installed, in each epoch. */
  readonly #accepted = new Map<number, Terms>()
  readonly #installed = new Map<number, Terms>()
  #nemesis: Nemesis | null = null

  constructor (cluster: SimCluster, settings: SimSettings) {
    this.#cluster = cluster
    this.#settings = settings
    this.#random = new Random(settings.seed ^ 0x1e7e1)
    if (this.#isOn) for (const machine of cluster.machines) this.#install(machine, this.#random.pick([0, 0, 0, 1, 1, 2]))
  }

  get #isOn (): boolean {
    return this.#settings.upgrades > 0
  }

  /** Of any view that somebody has accepted: who cannot work like that may be refused. */
  get #needed (): Terms {
    const all = [...this.#accepted.values()]
    return { level: Math.max(1, ...all.map(({ level }) => level)), schema: Math.max(1, ...all.map(({ schema }) => schema)) }
  }

  start (nemesis: Nemesis): void {
    if (!this.#isOn) return
    this.#nemesis = nemesis
    this.#next()
  }

  /** A machine that comes later runs what is new. */
  add (machine: SimMachine): void {
    if (this.#isOn) this.#install(machine, newest)
  }

  /** Faults are over. Members get on as they are, unless some are too old for the others; where they change, all are upgraded. */
  stop (): void {
    const nemesis = this.#nemesis
    this.#nemesis = null
    if (nemesis === null) return
    const members = this.#cluster.machines.filter(machine => !isObserver(machine))
    const upgrade = (machine: SimMachine): void => { nemesis.restart(machine, () => { this.#install(machine, newest) }) }
    for (const machine of members) if (this.#settings.changes !== null || isTooOld(this.#programOf(machine), this.#needed)) upgrade(machine)
    const oldest = Math.min(...members.map(machine => this.#programOf(machine)))
    for (const machine of this.#cluster.machines) if (isObserver(machine) && this.#programOf(machine) < oldest) upgrade(machine)
  }

  /** All is well, and the last ones are upgraded. Returns what is wrong. */
  async finish (machines: readonly SimMachine[], nemesis: Nemesis, progress: Progress): Promise<string | null> {
    if (!this.#isOn) return null
    for (const machine of machines) {
      if (this.#programOf(machine) === newest) continue
      nemesis.restart(machine, () => { this.#install(machine, newest) })
      await progress.within(() => machine.up && machine.replicator.status === 'ready')
    }
    const { level, schema } = programs[newest] as Terms
    const isRisen = (machine: SimMachine): boolean => {
      if (!machine.up) return false
      const stats = machine.replicator.stats()
      return stats.level === level && stats.schema === schema
    }
    return await progress.within(() => machines.every(isRisen)) ? null : `the level does not rise: ${progress.describe(machines)}`
  }

  onBatch (machine: SimMachine, changes: readonly DiskChange[]): void {
    if (!this.#isOn) return
    for (const { key, value } of changes) {
      if (value === null || !key.startsWith(reserved) || key.startsWith(hidden)) continue
      this.#checkFormat(machine, value)
      if (key >= unknownAtLevel1 && this.#programOf(machine) === 0) {
        this.problems.push(`${machine.name} knows level 1, and writes a record that 0.1.0 refuses`)
      }
      if (key === accepted) this.#onAccepted(machine, decodeView(value))
      if (key === installed) this.#onInstalled(machine, decodeView(value))
    }
  }

  /** Of a log that is in files. */
  onRecords (machine: SimMachine, records: readonly LogRecord[]): void {
    if (this.#isOn) for (const [, record] of records) this.#checkFormat(machine, record)
  }

  #next (): void {
    const { world } = this.#cluster
    world.schedule(this.#random.skewed(1, 3000 / this.#settings.upgrades), 'an upgrade', () => {
      if (this.#nemesis === null) return
      const machine = this.#random.pick(this.#cluster.machines)
      const program = this.#programOf(machine)
      // Once the others may have gone on, there is no way back.
      const mayGoBack = program > 0 && !isTooOld(program - 1, this.#needed)
      const next = mayGoBack && this.#random.chance(0.3) ? program - 1 : Math.min(program + 1, newest)
      if (next !== program) this.#nemesis.restart(machine, () => { this.#install(machine, next) })
      this.#next()
    })
  }

  #programOf (machine: SimMachine): number {
    const { level, schema } = machine.options
    const program = options.findIndex(known => known.level === level && known.schema === schema)
    return program === -1 ? newest : program
  }

  #install (machine: SimMachine, program: number): void {
    this.#cluster.world.say(`the next start of ${machine.name} runs program ${program}`)
    machine.options = { ...machine.options, ...options[program] }
    // It may go back, and reads what a newer one has left.
    const records = machine.disk.range(reserved, end).map(([, record]) => record)
    for (const record of [...records, ...logOf(machine.disk).range(0, Infinity).map(([, record]) => record)]) this.#checkFormat(machine, record)
  }

  /** The first byte of each record is its format, which is the level that brought it. */
  #checkFormat (machine: SimMachine, record: Uint8Array): void {
    const { level } = programs[this.#programOf(machine)] as Terms
    if ((record[0] ?? 0) > level) this.problems.push(`${machine.name} knows level ${level}, and has a record of format ${record[0]}`)
  }

  #onAccepted (machine: SimMachine, view: View): void {
    if (isTooOld(this.#programOf(machine), view)) this.problems.push(`${machine.name} accepts a view that its program does not know`)
    if (this.#accepted.has(view.epoch)) return
    const before = this.#needed
    this.#accepted.set(view.epoch, view)
    if (view.level <= before.level && view.schema <= before.schema) return
    this.#cluster.world.say(`a view of level ${view.level} and version ${view.schema} is accepted`)
    // Where disks are put back, nobody can tell what they had promised.
    const judged = this.#settings.changes === null ? this.#cluster.machines : []
    const missing = judged.filter(({ disk }) => {
      const promise = disk.get(vow)
      return view.members.includes(idOf(disk)) && (promise === undefined || decodePromise(promise).epoch < view.epoch)
    })
    if (missing.length > 0) this.problems.push(`the level rises, and ${missing.map(({ name }) => name).join(', ')} has not promised that`)
    this.#strike()
  }

  /** Somebody goes down while the others hear of it. */
  #strike (): void {
    const { world, machines } = this.#cluster
    world.schedule(this.#random.next() * 3 * this.#settings.delayMaxMs, 'a strike', () => {
      if (this.#random.chance(0.7)) this.#nemesis?.restart(this.#random.pick(machines), () => {})
    })
  }

  /** Only what was chosen is installed: that never falls. */
  #onInstalled (machine: SimMachine, view: View): void {
    if (this.#installed.has(view.epoch)) return
    this.#installed.set(view.epoch, view)
    for (const [epoch, other] of this.#installed) {
      const [older, newer] = epoch < view.epoch ? [other, view] : [view, other]
      if (newer.level >= older.level && newer.schema >= older.schema) continue
      this.problems.push(`the level falls between epochs ${epoch} and ${view.epoch}, as ${machine.name} has it`)
    }
  }
}

function isTooOld (program: number, needed: Terms): boolean {
  const { level, schema } = programs[program] as Terms
  return level < needed.level || schema < needed.schema
}
