import type { Core } from '../core/core.ts'
import type { Environment } from '../base/env.ts'
import { codes, ReplicatorError } from '../base/errors.ts'

/** A read that waits until this node is readable, and then until what touches its keys is applied. */
interface WaitingRead {
  readonly positionOf: (core: Core) => number
  /** That may be later than it has to be. */
  readonly isRough: boolean
  readonly deadline: number
  readonly resolve: () => void
  readonly reject: (error: Error) => void
  /** What it waits for, as the log was when it began; null while that is not known. */
  position: number | null
  /** The log that this position belongs to. */
  cuts: number
}

/** The reads of one node that wait. */
export class Reads {
  readonly #env: Environment
  readonly #timeoutMs: number
  readonly #coreOf: () => Core | null
  #waiting: WaitingRead[] = []
  /** Up to there, and with that log, all that wait were looked at; -1: not all of them. */
  #seenApplied = -1
  #seenCuts = 0

  constructor (env: Environment, timeoutMs: number, coreOf: () => Core | null) {
    this.#env = env
    this.#timeoutMs = timeoutMs
    this.#coreOf = coreOf
  }

  get size (): number {
    return this.#waiting.length
  }

  /**
   * Null if the read may be served now; else resolves in the turn in which it may. `positionOf` tells what it has to
   * wait for.
   */
  wait (positionOf: (core: Core) => number, isRough = false): Promise<void> | null {
    const core = this.#coreOf()
    const position = core !== null && this.#isReadable(core) ? positionOf(core) : null
    if (core !== null && position !== null && position <= core.applied) return null
    if (position === null) this.#seenApplied = -1
    return new Promise((resolve, reject) => {
      const deadline = this.#env.now() + this.#timeoutMs
      this.#waiting.push({ positionOf, isRough, resolve, reject, deadline, position, cuts: core?.cuts ?? 0 })
    })
  }

  /** Something may have been applied, or have become readable. */
  onChange (): void {
    if (this.#waiting.length === 0) return
    const core = this.#coreOf()
    if (core === null || !this.#isReadable(core)) {
      this.#seenApplied = -1
      return
    }
    const { applied, cuts } = core
    if (this.#seenApplied === applied && this.#seenCuts === cuts) return
    this.#seenApplied = applied
    this.#seenCuts = cuts
    this.#take((read) => {
      // After a cut of the log, wait for what came in its place.
      if (read.position === null || read.cuts !== cuts) {
        read.position = read.positionOf(core)
        read.cuts = cuts
      }
      return read.position <= applied
    }, read => { read.resolve() })
  }

  onTick (now: number, waitingFor: string): void {
    this.#lookAgain()
    this.#take(read => read.deadline <= now, (read) => {
      read.reject(
        read.position === null || !this.#isReadable(this.#coreOf())
          ? new ReplicatorError(
            codes.timeout,
              `This node cannot answer consistent reads now${waitingFor === '' ? '' : `: ${waitingFor}`}`
          )
          : new ReplicatorError(
            codes.inDoubt,
            'A write to what this reads is not decided yet: read again when more members are up'
          )
      )
    })
  }

  /** What comes later does not concern a read: so it waits for the first position that it is told. */
  #lookAgain (): void {
    const core = this.#coreOf()
    if (core === null || !this.#isReadable(core) || !this.#waiting.some(({ isRough }) => isRough)) return
    this.#take(read => {
      if (!read.isRough || read.position === null || read.cuts !== core.cuts) return false
      read.position = Math.min(read.position, read.positionOf(core))
      return read.position <= core.applied
    }, read => { read.resolve() })
  }

  rejectAll (error: () => Error): void {
    this.#take(() => true, read => { read.reject(error()) })
  }

  #isReadable (core: Core | null): boolean {
    return core?.readable(this.#env.now(), this.#env.wall()) === true
  }

  #take (isDue: (read: WaitingRead) => boolean, settle: (read: WaitingRead) => void): void {
    if (this.#waiting.length === 0) return
    const due: WaitingRead[] = []
    this.#waiting = this.#waiting.filter((read) => {
      if (!isDue(read)) return true
      due.push(read)
      return false
    })
    due.forEach(settle)
  }
}
