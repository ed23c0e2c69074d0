import type { Core } from '../core/core.ts'
import type { Input } from '../core/model/effects.ts'
import type { Environment } from '../base/env.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import { PositionWaits } from '../base/wait.ts'
import { fixedLimits } from '../config/limits.ts'
import { LearnerReads } from './learner-reads.ts'

interface Read {
  /** The log position that has to be applied before it. */
  readonly positionOf: (core: Core) => number
  /** That may be later than it has to be. */
  readonly isUpperBound: boolean
  /** See `LearnerReads`. */
  readonly number: number
}

interface ReadsHost {
  readonly core: Core | null
  readonly waitingFor: string
  onWaiting (): void
  input (input: Input): void
}

/** The position of a read is not known until the node is readable. */
const UNKNOWN = Infinity

/** Reads that wait until this node is readable, and then until the writes to their keys are applied. */
export class WaitingReads {
  readonly queue: PositionWaits<Read>
  readonly #host: ReadsHost
  readonly #learner: LearnerReads<Read>
  readonly #env: Environment
  readonly #options: { readonly timeoutMs: number }
  /** How often the log had been cut when the positions were computed; null while some are not known. */
  #cuts: number | null = null
  #quietTicks = Infinity

  constructor (host: ReadsHost, env: Environment, timeoutMs: number) {
    this.#host = host
    this.#env = env
    this.#options = { timeoutMs }
    this.queue = new PositionWaits(env, () => { host.onWaiting() })
    this.#learner = new LearnerReads(host, this.queue)
  }

  /** A transaction, a snapshot or `sync()` has lately needed all writes in the store. */
  get areRecent (): boolean { return this.#quietTicks < fixedLimits.readTicks.value }

  onRead (): void {
    const isFirst = !this.areRecent
    this.#quietTicks = 0
    if (isFirst) this.#host.onWaiting()
  }

  /** Null if the read may be served now; else resolves in the turn in which it may. */
  wait (positionOf: (core: Core) => number, isUpperBound = false): Promise<void> | null {
    const core = this.#readableCore
    const position = core === null ? UNKNOWN : positionOf(core)
    if (core !== null && position <= core.applied) return null
    if (core === null) this.#cuts = null
    else if (this.queue.size === 0) this.#cuts = core.cuts
    const number = this.#learner.nextNumber()
    const waiting = this.queue.reach(position, { positionOf, isUpperBound, number }, this.#options)
    this.#learner.requestReadIndex()
    return waiting.then(isDue => {
      if (!isDue) throw this.timeoutError()
    })
  }

  /** See `LearnerReads.watchCalled()`. */
  watchWaiting (): () => boolean { return this.#learner.watchWaiting() }

  /** Something may have been applied, or have become readable. */
  onChange (): void {
    if (this.queue.size === 0) return
    const core = this.#readableCore
    if (core === null) {
      if (this.#learner.wake()) this.#cuts = null
      return this.#learner.requestReadIndex()
    }
    // After a cut of the log, wait for what came in its place.
    if (this.#cuts !== core.cuts) this.queue.reposition(read => read.positionOf(core))
    this.#cuts = core.cuts
    this.queue.advance(core.applied)
  }

  /** Later writes do not concern a read, so a rough position can only come closer. */
  onTick (): void {
    if (this.areRecent) this.#quietTicks++
    const core = this.queue.size === 0 ? null : this.#readableCore
    if (core === null || this.#cuts !== core.cuts) return
    this.queue.reposition((read, position) => read.isUpperBound ? Math.min(position, read.positionOf(core)) : position)
  }

  get #readableCore (): Core | null {
    const { core } = this.#host
    return core?.readable(this.#env.now(), this.#env.wall()) === true ? core : null
  }

  timeoutError (): ReplicatorError {
    if (this.#readableCore !== null) {
      const message = 'The read waits for a write whose outcome is not known yet: try again when more members are up'
      return new ReplicatorError(codes.inDoubt, message)
    }
    const { waitingFor } = this.#host
    const message = `This node cannot answer consistent reads now${waitingFor === '' ? '' : `: ${waitingFor}`}`
    return new ReplicatorError(codes.timeout, message)
  }
}
