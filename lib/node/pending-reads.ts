import type { Environment } from '../base/env.ts'
import { currentMeter } from '../base/meter.ts'
import { nextTurnOf, PositionWaits } from '../base/wait.ts'
import type { Core } from '../core/core.ts'
import { Operations } from '../core/model/operations.ts'
import type { Lookup, RangeLookup } from '../database/gate.ts'
import type { Operation } from '../wire/operations.ts'
import { operationAt } from '../wire/operations.ts'

/** One read searches at most this many operations. Beyond that, it is cheaper to wait for the apply. */
const SEARCHED_MAX = 10_000
/** The search limit for a range read, which must also sort the operations. */
const SORTED_MAX = 500

interface PendingReadsHost {
  readonly core: Core | null
  onWaiting (): void
}

/**
 * Answers point reads and short ranges from the log, so that they force no apply. The answer is fixed at the call: the
 * last operation on each key up to the end of the log. It is returned once that entry is visible. See
 * `spec/protocol.md`, "Reads".
 */
export class PendingReads {
  readonly queue: PositionWaits
  readonly #host: PendingReadsHost
  readonly #env: Environment
  readonly #options: { readonly timeoutMs: number }
  readonly #timeoutError: () => Error
  /** The number of log rollbacks (`core.cuts`) when the waiting reads were called. */
  #cuts = 0
  #nextTurn: Promise<boolean> | null = null

  constructor (host: PendingReadsHost, env: Environment, timeoutMs: number, timeoutError: () => Error) {
    this.#host = host
    this.#env = env
    this.#options = { timeoutMs }
    this.#timeoutError = timeoutError
    this.queue = new PositionWaits(env, () => { host.onWaiting() })
  }

  /** Finds the keys' unapplied operations; null if the read must wait for an apply. `core` must be readable. */
  lookUp (core: Core, keys: readonly Uint8Array[]): Lookup | null {
    const operations: Operation[] = []
    let last = 0
    let searched = 0
    for (const key of keys) {
      const position = core.pending.position(key)
      if (position === 0) continue
      const entry = core.tail.entryAt(position)
      if (entry?.kind !== 'write') return null
      const written = new Operations(entry.body)
      searched += written.count
      const operation = searched > SEARCHED_MAX ? undefined : lastOperationOn(key, written)
      // Pending keys are known by their hashes, so this entry may concern another key.
      if (operation === undefined) return null
      operations.push(operation)
      last = Math.max(last, position)
    }
    // Do not mix sources: the store may execute its read later, and return newer values than the log did.
    if (last > 0 && operations.length < keys.length) return null
    return { operations, confirmed: last === 0 ? null : this.#confirm(core, last) }
  }

  /** Like `lookUp()`, for a range. */
  lookUpRange (core: Core, inRange: (key: Uint8Array) => boolean): RangeLookup | null {
    const operations: Operation[] = []
    let last = 0
    let searched = 0
    for (const { first, entries } of core.tail.after(core.applied)) {
      for (const [i, entry] of entries.entries()) {
        if (entry.kind !== 'write') continue
        const written = new Operations(entry.body)
        searched += written.count
        if (searched > SORTED_MAX) return null
        while (written.next()) {
          if (!inRange(written.key)) continue
          operations.push(operationAt(written))
          last = first + i
        }
      }
    }
    return { operations, confirmed: last === 0 ? null : this.#confirm(core, last) }
  }

  /** Wakes the reads whose entries are visible, or all reads after a log rollback. */
  onChange (): void {
    const { core } = this.#host
    if (this.queue.size > 0 && core !== null) this.queue.advance(core.cuts === this.#cuts ? core.visible : Infinity)
  }

  #confirm (core: Core, position: number): Promise<boolean> {
    if (position <= core.visible) return this.#yield()
    this.onChange()
    const cuts = this.#cuts = core.cuts
    const waiting = this.queue.reach(position, undefined, this.#options)
    currentMeter()?.onWait(waiting)
    return waiting.then(isDue => {
      if (!isDue) throw this.#timeoutError()
      return core.cuts === cuts
    })
  }

  /** Waits one turn, so that a loop that polls a key cannot block the event loop. */
  #yield (): Promise<boolean> {
    this.#nextTurn ??= nextTurnOf(this.#env).then(() => {
      this.#nextTurn = null
      return true
    })
    return this.#nextTurn
  }
}

function lastOperationOn (key: Uint8Array, operations: Operations): Operation | undefined {
  let last: Operation | undefined
  while (operations.next()) if (operations.hasKey(key)) last = operationAt(operations)
  return last
}
