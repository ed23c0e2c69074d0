import type { OwnProgram } from '../add-ons/monitor/program.ts'
import type { TermRecord } from '../add-ons/monitor/program-records.ts'
import { noTerm, programKeys, UTF8 } from '../add-ons/monitor/program-records.ts'
import type { AnyLevel } from '../base/any-level.ts'
import type { Environment, Timer } from '../base/env.ts'
import type { Forwarding } from './forward/index.ts'
import type { Exit } from './processes/guard.ts'

/** A program that has run for this long is stable. */
export const STABLE_MS = 60_000
/** A program that opens its directories only at its first request counts as running after this long. */
const LOADING_MS = 10_000
const EVENTS_MAX = 30

export interface Reporting {
  /** The fenced database. */
  readonly db: Pick<AnyLevel, 'put'>
  readonly timers: Pick<Environment, 'setTimer'>
  readonly own: OwnProgram
  readonly forwarding?: Pick<Forwarding, 'forwards' | 'onRecord'> | undefined
  readonly local?: TermRecord['local']
}

/**
 * Reports one term to all machines. It is `starting` until the program opens a replicated directory, then `running`,
 * and `stopping` after a request. It ends as `stopped` or `failed`; the record of a lost term stays as it was.
 */
export class TermReporter {
  readonly #reporting: Reporting
  readonly #timers: Timer[]
  #record: TermRecord
  #hasOpened = false
  #written: Promise<void> = Promise.resolve()

  constructor (reporting: Reporting, last: TermRecord | null, term: Pick<TermRecord, 'id' | 'name' | 'token'>) {
    this.#reporting = reporting
    const { forwarding, local = [] } = reporting
    this.#record = { ...last ?? noTerm, forwards: forwarding?.forwards ?? [], local, isLoopbackOnly: false }
    this.#set({ ...term, state: 'starting', isUnused: false }, describeStart(last, term.name))
    this.#timers = [
      reporting.timers.setTimer(() => { this.#onRunning() }, LOADING_MS),
      reporting.timers.setTimer(() => { this.#set({ failures: 0, exit: '', isUnused: !this.#hasOpened }) }, STABLE_MS)
    ]
  }

  onOpened (): void {
    this.#hasOpened = true
    if (this.#record.isUnused) this.#set({ isUnused: false })
    this.#onRunning()
  }

  onLoopbackOnly (isLoopbackOnly: boolean): void { this.#set({ isLoopbackOnly }) }

  onStopping (): void { this.#set({ state: 'stopping' }) }

  /** `failure` says how the program has ended, unless it was asked to. Resolves when the record has settled. */
  async end (failure: string | null): Promise<void> {
    const { name, failures } = this.#record
    for (const timer of this.#timers) timer.cancel()
    const exit = `${name}: ${failure}`
    if (failure === null) this.#set({ state: 'stopped' }, `The program stopped on ${name}`)
    else this.#set({ state: 'failed', failures: failures + 1, exit }, `The program failed on ${exit}`)
    await this.#written
  }

  #onRunning (): void {
    if (this.#record.state === 'starting') this.#set({ state: 'running' })
  }

  /** The program does not wait for this write. The fence keeps the order, and ends the term if a write fails. */
  #set (changes: Partial<TermRecord>, event?: string): void {
    const { db, own } = this.#reporting
    const events = [...this.#record.events, ...event === undefined ? [] : [{ at: Date.now(), text: event }]]
    this.#record = { ...this.#record, ...changes, events: events.slice(-EVENTS_MAX) }
    own.isRunning = this.#record.state === 'running'
    this.#written = db.put(programKeys.term, JSON.stringify(this.#record), UTF8).catch(() => {})
    this.#reporting.forwarding?.onRecord(this.#record, this.#written)
  }
}

/** How a command has ended, without a message that could name a path. */
export function summaryOf ({ description }: Exit): string { return `it ${description.replace(/ \(.*/s, '')}` }

function describeStart (last: TermRecord | null, name: string): string {
  if (last === null) return `The program started on ${name}`
  if (last.name === name) return `The program started again on ${name}`
  const hasEnded = last.state === 'stopped' || last.state === 'failed'
  return hasEnded ? `The program moved from ${last.name} to ${name}` : `${name} took the program over from ${last.name}`
}
