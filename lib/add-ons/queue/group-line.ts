/**
 * Makes the adds without `tx` that one process makes to one group commit in their order. A group has one transaction
 * in flight. The adds that arrive meanwhile share the next one, because taking turns would cost each a commit.
 */
import type { Context } from '../../base/context.ts'
import { captureContext } from '../../base/context.ts'
import type { ReplicatorError } from '../../base/errors.ts'
import { codes } from '../../base/errors.ts'
import { mergeWatcher } from '../../base/merge-watcher.ts'
import type { Call, TransactionOptions } from '../../replicator/transactions/call.ts'
import { DEADLINE_SHARE } from '../../replicator/transactions/call.ts'
import { withoutConflictKey } from '../../replicator/transactions/conflict-key.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import { callLineOf } from './call-line.ts'
import type { Storage } from './storage.ts'
import type { Added } from './types.ts'

const BATCH_JOBS_MAX = 256
/** The most characters of payloads in one transaction. A larger job is added alone. */
const BATCH_CHARS_MAX = 128 * 1024

/** Errors that concern every add of a transaction, so that none would fare better alone. */
const outageCodes = new Set<unknown>([codes.timeout, codes.conflict, codes.unreachable, codes.closed])

/** An add whose payload is valid, and whose earlier calls on the same id have finished. */
export interface Addition {
  readonly storage: Storage
  readonly chars: number
  /** May run several times. */
  add (tx: Transaction): Promise<Added>
}

/** The position of one add in its group's line. */
export interface Position {
  /** Commits the add after all earlier ones have settled. The wait counts towards its timeout. */
  submit (addition: Addition, options: TransactionOptions | undefined): Promise<Added>
  /** Must be called when the add has settled, even if it was never submitted. */
  leave (): void
}

interface Submitted extends Addition {
  readonly call: Call
  readonly context: Context
  /** Ends the wait in the line. */
  readonly onTaken: () => void
  readonly result: PromiseWithResolvers<Added>
}

interface Slot {
  submitted: Submitted | null
}

const linesByOwner = new WeakMap<object, Map<string, GroupLine>>()

/** Reserves the next position in a group's line, which all queue objects of a replicator or client share. */
export function joinGroupLine (storage: Storage, group: string): Position {
  const lines = linesByOwner.get(storage.owner) ?? new Map<string, GroupLine>()
  const key = storage.tailKey(group)
  const line = lines.get(key) ?? new GroupLine(() => lines.delete(key))
  linesByOwner.set(storage.owner, lines.set(key, line))
  return line.join(storage)
}

class GroupLine {
  /** The adds that no transaction has taken yet, in call order. */
  readonly #slots = new Set<Slot>()
  readonly #onEmpty: () => void
  #isCommitting = false
  /** Null until an add has had to wait. A graceful shutdown waits for it, as it would for each add's transaction. */
  #emptied: PromiseWithResolvers<void> | null = null

  constructor (onEmpty: () => void) {
    this.#onEmpty = onEmpty
  }

  join ({ owner }: Storage): Position {
    if (this.#emptied === null && (this.#isCommitting || this.#slots.size > 0)) {
      const { promise } = this.#emptied = Promise.withResolvers()
      // A task is refused once a shutdown has begun. Then each add that comes too late gets its own error.
      void Promise.allSettled([owner.task(() => promise)])
    }
    const slot: Slot = { submitted: null }
    this.#slots.add(slot)
    return {
      submit: (addition, options) => this.#submit(slot, addition, options),
      leave: () => { if (this.#slots.delete(slot)) this.#advance() }
    }
  }

  async #submit (slot: Slot, addition: Addition, options: TransactionOptions | undefined): Promise<Added> {
    const line = callLineOf(addition.storage.handle)
    const call = line.beginWait('an earlier add() to the same group', options)
    const taken = Promise.withResolvers<void>()
    const result = Promise.withResolvers<Added>()
    slot.submitted = { ...addition, call, result, context: captureContext(), onTaken: taken.resolve }
    try {
      const waiting = call.waitInBacklog(line, taken.promise)
      this.#advance()
      await waiting
    } finally {
      call.close()
    }
    return await result.promise
  }

  #advance (): void {
    if (this.#isCommitting) return
    if (this.#slots.size === 0) {
      this.#onEmpty()
      this.#emptied?.resolve()
      return
    }
    const batch = this.#takeBatch()
    if (batch.length === 0) return
    this.#isCommitting = true
    void commit(batch).then(() => {
      this.#isCommitting = false
      this.#advance()
    })
  }

  /** Takes the first adds, as far as they are submitted, fit into one transaction, and can share its deadline. */
  #takeBatch (): Submitted[] {
    const batch: Submitted[] = []
    let chars = 0
    for (const slot of this.#slots) {
      const { submitted } = slot
      // An add that has timed out is about to leave.
      if (submitted === null || submitted.call.isOver) break
      const [first] = batch
      chars += submitted.chars
      const isFull = batch.length === BATCH_JOBS_MAX || chars > BATCH_CHARS_MAX
      if (first !== undefined && (isFull || !canShare(first, submitted))) break
      this.#slots.delete(slot)
      submitted.onTaken()
      batch.push(submitted)
    }
    return batch
  }
}

function canShare (first: Submitted, other: Submitted): boolean {
  const shiftMs = Math.abs(other.call.deadline - first.call.deadline)
  return shiftMs <= DEADLINE_SHARE * first.storage.handle.writeTimeoutMs
}

/** Settles each add, and never rejects. Bisects a refused batch until the offending add fails alone. */
async function commit (batch: readonly Submitted[]): Promise<void> {
  const { storage, call, context } = batch[0] as Submitted
  const thrown = new Set<unknown>()
  const addAll = (tx: Transaction): Promise<Added[]> =>
    Promise.all(batch.map(({ add, context }) => context(() => add(tx)))).catch((error: unknown) => {
      thrown.add(error)
      throw error
    })
  try {
    const options = callLineOf(storage.handle).optionsAfter(call)
    const results = await context(() => storage.transaction(addAll, options))
    for (const [i, { result }] of batch.entries()) result.resolve(results[i] as Added)
  } catch (error) {
    const { code, outcome } = (error ?? {}) as Partial<ReplicatorError>
    const isRefusal = (thrown.has(error) || outcome === 'aborted') && !outageCodes.has(code)
    if (batch.length === 1 || !isRefusal) {
      const shared = batch.length === 1 ? error : withoutConflictKey(error)
      for (const submitted of batch) {
        mergeWatcher()?.onFailed(shared, submitted)
        submitted.result.reject(shared)
      }
      return
    }
    mergeWatcher()?.onDropped(error, batch)
    const half = batch.length >> 1
    await commit(batch.slice(0, half))
    await commit(batch.slice(half))
  }
}
