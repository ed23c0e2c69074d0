import type { Core } from '../core/core.ts'
import type { Input } from '../core/model/effects.ts'
import { lineAt } from '../core/model/lineage.ts'
import type { SubmittedWrite } from '../core/model/messages.ts'
import type { ReadSet } from '../core/model/read-set.ts'
import { readBytes } from '../core/model/read-set.ts'
import type { Environment } from '../base/env.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import type { Settings } from '../options/options.ts'
import type { ByteRange } from '../store/keys.ts'
import { rangeFilter } from '../store/keys.ts'
import { Callers } from './callers.ts'
import { witnessError } from './changes.ts'
import type { WriteOutcome } from './outcomes.ts'
import type { Refusing } from './refusal.ts'
import { closedError, fullError, nextTurnOf, refusalOf, refuseClosed, unreachableError } from './refusal.ts'
import type { Standing } from './standing.ts'
import { Waiters } from './waiters.ts'

/** A node that owns keys is missed for at least so long before they go. */
const SESSION_MS_MIN = 10_000

interface RequestHost extends Refusing {
  readonly standing: Standing
  /** Nothing is decided here any more. */
  readonly stopped: boolean
  /** The peers without which nothing commits, if these have failed for good. */
  readonly hopeless: readonly string[] | null
  input (input: Input): void
  /** A caller waits from now on. */
  onWaiting (): void
}

/**
 * Takes what callers ask for, and wait for: writes, reads, outcomes, `sync()`. Refuses at once what is impossible, or
 * too much.
 */
export class Requests {
  readonly callers: Callers
  readonly waiters: Waiters
  readonly #host: RequestHost
  readonly #env: Environment
  readonly #settings: Settings

  constructor (host: RequestHost, env: Environment, settings: Settings, onRejected: (error: ReplicatorError) => void) {
    this.#host = host
    this.#env = env
    this.#settings = settings
    this.callers = new Callers(() => env.now(), onRejected)
    this.waiters = new Waiters(env, settings.readTimeoutMs, () => host.standing.core, input => { host.input(input) })
  }

  get size (): number { return this.callers.size + this.waiters.size }

  /** `owns`: some of its keys go with this node. */
  write (body: Uint8Array, key: string, owns = false): Promise<void> {
    // No caller asks whether it had happened before.
    return this.submit(
      { body, kind: 'write', key, ...this.#session(owns) },
      this.#env.now() + this.#settings.writeTimeoutMs
    ) as Promise<unknown> as Promise<void>
  }

  /**
   * A write on the condition that what was read still holds. Resolves with true if it had happened before, under the
   * same key.
   */
  transact (body: Uint8Array, key: string, owns: boolean, reads: ReadSet, deadline: number): Promise<boolean> {
    return this.submit({ body, kind: 'write', key, reads, ...this.#session(owns) }, deadline)
  }

  /** `deadline`: null for a founder's own data. */
  submit (write: SubmittedWrite, deadline: number | null): Promise<boolean> {
    const bytes = write.body.length + readBytes(write.reads)
    const seed = deadline === null
    const refusal = refusalOf(this.#host, write, this.#settings) ?? (seed ? null : this.#fullError(bytes))
    if (refusal !== null) return nextTurnOf(this.#env).then(() => this.callers.refuse(refusal))
    const settled = this.callers.add(bytes, ticket => {
      this.#host.input({ type: 'write', ticket, write, seed, deadline: deadline ?? Number.MAX_SAFE_INTEGER })
    })
    this.#host.onWaiting()
    return settled
  }

  /** What became of a write: after all that was acknowledged anywhere before is applied here. */
  async outcome (origin: number, number: number): Promise<WriteOutcome> {
    // Skips, too, which touch no key.
    await (this.#host.standing.isObserver ? this.sync() : this.waitForAll())
    const { failure, stopped } = this.#host
    if (failure !== null || stopped) throw failure ?? closedError()
    const outcome = this.waiters.outcomes.ask(origin, number)
    this.#host.onWaiting()
    return await outcome
  }

  /** A read that begins afterwards sees all that was acknowledged before the call, on any node. */
  sync (): Promise<void> {
    const { standing, failure, stopping } = this.#host
    if (!standing.isObserver) return this.waitForRange({}) ?? Promise.resolve()
    if (failure !== null) return Promise.reject(failure)
    if (stopping) return refuseClosed(this.#env)
    const synced = this.waiters.syncs.wait()
    this.#host.onWaiting()
    return synced
  }

  /** Null if they may be read now; else resolves in the turn in which they may. */
  waitForKeys (keys: readonly Uint8Array[]): Promise<void> | null {
    return this.#waitFor(core => core.pending.positionOf(keys))
  }

  waitForRange (range: ByteRange): Promise<void> | null {
    const inRange = rangeFilter(range)
    return this.#waitFor(core => core.positionOfRange(inRange), true)
  }

  /** The same for the whole log, also what touches no key; and until the log has a name, if it is to get one. */
  waitForAll (): Promise<void> | null {
    return this.#waitFor(core => {
      const isNamed =
        lineAt(core.lineageApplied, core.applied) !== null ||
        core.knownView?.level === 1 ||
        lineAt(core.lineage, core.end) !== null
      return isNamed ? core.end : core.end + 1
    })
  }

  #waitFor (positionOf: (core: Core) => number, isRough = false): Promise<void> | null {
    const { failure, standing, stopping } = this.#host
    const { reads } = this.waiters
    if (failure !== null) return nextTurnOf(this.#env).then(() => { throw failure })
    if (standing.isWitness) return Promise.reject(witnessError())
    if (stopping && !standing.readable) return refuseClosed(this.#env)
    if (reads.size >= this.#settings.queueMax) {
      const error = new ReplicatorError(
        codes.queueFull,
        `${reads.size} reads wait on this node: wait for some of them first, or raise queueMax`
      )
      return nextTurnOf(this.#env).then(() => { throw error })
    }
    const wait = reads.wait(positionOf, isRough)
    this.#host.onWaiting()
    return wait
  }

  /** For how long the cluster waits for a node that owns keys. */
  #session (owns: boolean): { sessionMs?: number } {
    return owns ? { sessionMs: Math.max(SESSION_MS_MIN, 3 * this.#settings.failureTimeoutMs) } : {}
  }

  #fullError (bytes: number): ReplicatorError | null {
    const { hopeless } = this.#host
    return fullError(this.callers, bytes, this.#settings) ?? (hopeless === null ? null : unreachableError(hopeless))
  }
}
