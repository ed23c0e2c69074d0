import type { SimCluster, SimMachine } from '../../../lib/tools/sim/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import type { Transaction } from '../../../lib/replicator/transactions/transaction.ts'
import type { LogEntry, Operation } from '../../support/check/history.ts'
import { Declined, Errand, run, runsIn } from './errands.ts'
import { isObserver } from './observers.ts'
import { keysOf, partOf } from './parts.ts'
import type { SimSettings } from './settings.ts'
import type { Workload } from './workload.ts'

/** So that no write of another client has the same id. */
const FIRST_ID = 1_000_000
const RETRY_MS = 10
/** So often at most one is called under one key. */
const CALLS_MAX = 3

type Outcome = 'ok' | 'declined' | 'aborted' | 'unknown'
export type TransactionCounts = Partial<Record<Outcome | 'runs', number>>

interface Told {
  readonly id: number
  readonly client: string
  /** Where it was called last. */
  machine: SimMachine
  readonly invoked: number
  completed: number
  outcome: Outcome | null
  /** Every run of the function, on whichever node. */
  readonly runs: Errand[]
  /** The run whose result the client has got. */
  result: string | undefined
}

/** Clients on every node that read, decide and write, and what they were told. */
export class Transactions {
  readonly problems: string[] = []
  readonly #cluster: SimCluster
  readonly #settings: SimSettings
  readonly #workload: Workload
  readonly #random: Random
  readonly #all: Told[] = []
  readonly #pending = new Set<Told>()
  #active = true

  constructor (cluster: SimCluster, settings: SimSettings, workload: Workload) {
    this.#cluster = cluster
    this.#settings = settings
    this.#workload = workload
    this.#random = new Random(settings.seed ^ 0x7ac7)
  }

  /** Clients on this machine. */
  add (machine: SimMachine): void {
    for (let i = 0; i < this.#settings.transactions; i++) this.#think(machine, `${machine.name}-t${i}`)
  }

  stop (): void {
    this.#active = false
  }

  pendingOn (machine: SimMachine): number {
    let pending = 0
    for (const told of this.#pending) if (told.machine === machine) pending++
    return pending
  }

  get counts (): TransactionCounts {
    const counts: TransactionCounts = {}
    for (const { outcome, runs } of this.#all) {
      if (outcome !== null) counts[outcome] = (counts[outcome] ?? 0) + 1
      counts.runs = (counts.runs ?? 0) + runs.length
    }
    return counts
  }

  /** Its clients will never be told. */
  onDown (machine: SimMachine): void {
    for (const told of [...this.#pending]) if (told.machine === machine) this.#end(told, 'unknown')
  }

  /** What the log says of them: which run has taken effect. */
  operations (log: readonly LogEntry[]): Operation[] {
    const logged = new Set(log.flatMap(runsIn))
    return this.#all.flatMap(({ id, client, machine, invoked, completed, outcome, runs, result }): Operation[] => {
      if (outcome === null) this.problems.push(`transaction ${id} was called on ${machine.name}, and has never ended`)
      const done = runs.filter(({ mark }) => logged.has(mark))
      if (done.length > 1) this.problems.push(`transaction ${id} has taken effect ${done.length} times`)
      const last = done[0] ?? runs[runs.length - 1]
      if (last === undefined) return []
      // It was repeated: under its key, a run that writes nothing was first, and the log does not say which.
      const isRepeated = outcome === 'ok' && result === undefined && last.changes.length > 0 && done.length === 0
      if (isRepeated && runs.some(({ changes }) => changes.length === 0)) return []
      if (result !== undefined && last.mark !== result) this.problems.push(`transaction ${id} was told the result of ${result}, and ${last.mark} is in the log`)
      const { reads, changes } = last
      const common = { id, client, node: machine.name, invoked, completed }
      if (outcome === 'ok' && changes.length > 0) return [{ ...common, kind: 'batch', changes, reads, outcome }]
      if ((outcome === 'ok' || outcome === 'declined') && !isObserver(machine)) return [{ ...common, kind: 'view', reads, outcome: 'ok' }]
      return outcome === 'unknown' || outcome === 'aborted' ? [{ ...common, kind: 'batch', changes, reads, outcome }] : []
    })
  }

  /** Who was refused, waits longer: perhaps others get on. */
  #think (machine: SimMachine, client: string, leastMs = 0.01): void {
    this.#cluster.world.schedule(leastMs + this.#random.skewed(0, this.#settings.thinkMs), `${client} acts`, () => {
      if (!this.#active) return
      if (!this.#workload.canAct(machine)) return this.#think(machine, client, RETRY_MS)
      void this.perform(machine, client).then((outcome) => { this.#think(machine, client, outcome === 'ok' ? undefined : RETRY_MS) })
    })
  }

  async perform (machine: SimMachine, client: string): Promise<Outcome | null> {
    const { world } = this.#cluster
    const told: Told = { id: FIRST_ID + this.#all.length, client, machine, invoked: world.stamp(), completed: Infinity, outcome: null, runs: [], result: undefined }
    this.#all.push(told)
    this.#pending.add(told)
    world.say(`${client} transaction ${told.id} begins`)
    await this.#call(told, machine, this.#random.chance(this.#settings.repeats) ? { idempotencyKey: `transaction ${told.id}` } : {}, CALLS_MAX)
    return told.outcome
  }

  async #call (told: Told, on: SimMachine, options: { idempotencyKey?: string }, calls: number): Promise<void> {
    let outcome: Outcome = 'ok'
    try {
      const result = await on.replicator.transaction(tx => this.#run(told, on, tx as Transaction), options)
      if (told.outcome === null) told.result = result
    } catch (error) {
      outcome = this.#judge(error)
    }
    if (told.outcome !== null) return
    const other = outcome === 'unknown' && calls > 1 && 'idempotencyKey' in options ? this.#cluster.machines.find(machine => machine !== on && this.#workload.canAct(machine) && partOf(machine) === '') : undefined
    if (other !== undefined) {
      told.machine = other
      return await this.#call(told, other, options, calls - 1)
    }
    // That the last call came to nothing says nothing of those before.
    this.#end(told, outcome !== 'ok' && calls < CALLS_MAX ? 'unknown' : outcome)
  }

  async #run (told: Told, on: SimMachine, tx: Transaction): Promise<string | undefined> {
    const pause = (ms: number): Promise<void> => new Promise(resolve => { on.process.setTimer(resolve, ms) })
    // Whoever holds a part is asked for the rest now and then, and has to refuse that.
    const isOutside = partOf(on) !== '' && this.#random.chance(0.1)
    const keys = keysOf(this.#settings).filter(key => isOutside || key.startsWith(partOf(on)))
    const errand = new Errand(tx, `${told.id}.${told.runs.length}`, { random: this.#random, keys, pause })
    told.runs.push(errand)
    await run(errand, partOf(on))
    return errand.changes.length > 0 ? errand.mark : undefined
  }

  #end (told: Told, outcome: Outcome): void {
    const { world } = this.#cluster
    const { machine, id, invoked, runs } = told
    told.outcome = outcome
    this.#pending.delete(told)
    told.completed = world.stamp()
    world.say(`${told.client} transaction ${id}: ${outcome} after ${runs.length} runs`)
    const { reads = [], changes = [] } = runs[runs.length - 1] ?? {}
    if (outcome === 'ok' && changes.length > 0) {
      if (told.result !== undefined) this.#workload.onAcknowledged(machine, changes.slice(-1), invoked)
      this.#workload.observed.push({ kind: 'written', observer: machine.name, completed: told.completed, write: id })
    } else if ((outcome === 'ok' || outcome === 'declined') && isObserver(machine)) {
      this.#workload.observed.push({ kind: 'read', observer: machine.name, invoked, completed: told.completed, reads, part: partOf(machine), waits: true })
    }
  }

  #judge (error: unknown): Outcome {
    if (error instanceof Declined) return 'declined'
    const { outcome, code } = error as { outcome?: 'aborted' | 'unknown', code?: string }
    if (typeof code !== 'string' || code === 'LEVEL_INTERNAL') this.problems.push(`a transaction is rejected with ${(error as Error).stack ?? String(error)}`)
    // Each has a key of its own, under which it may be called again.
    if (code === 'LEVEL_KEY_REUSED') this.problems.push('a transaction is told that its key belongs to another')
    // A read may fail, or the database may be closed: then nothing was submitted.
    return outcome ?? 'aborted'
  }
}
