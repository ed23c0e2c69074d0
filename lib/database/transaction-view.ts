import type { ReplicatedPrefix } from '../core/model/replicated-prefix.ts'
import { isInPrefix, isRangeInPrefix } from '../core/model/replicated-prefix.ts'
import type { KeyRange } from '../core/model/read-set.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import type { Operation } from '../wire/operations.ts'
import { operationBytes } from '../wire/operations.ts'
import { toHex } from '../wire/hex.ts'
import { Overlay } from './overlay.ts'
import type { Data, Format } from './private-api.ts'
import type { RangeRead, ReadTracker } from './read-tracker.ts'

interface StoredSnapshot {
  /** Only on a client: the error of a read that the node is to blame for. No run that has read here counts then. */
  readonly failure?: unknown
  ref (): void
  unref (): void
}

/** The TTL of a key in a transaction. */
export interface Ttl {
  /** 0 if its time is up. */
  readonly leftMs: number
  /** The age of the log at which it expires; absent if the TTL starts with the commit. */
  readonly deadline?: number
}

export function withTtl (put: Operation & { type: 'put' }, { leftMs, deadline }: Ttl): Operation {
  return { ...put, lasts: Math.max(1, leftMs), ...deadline === undefined ? {} : { deadline } }
}

/**
 * What one run of a transaction sees: the database in some state, with the writes of this run, which are in no store
 * yet.
 */
export class TransactionView {
  /** Of the store; null if it has none, and its newest state is read. */
  readonly snapshot: StoredSnapshot | null
  readonly reads: ReadTracker
  readonly writes: Overlay
  /** Settles with the transaction: what was written happens then. */
  readonly settled: Promise<void>
  settle: (ending: { readonly value: unknown } | { readonly error: unknown }) => void = () => {}
  readonly bytesMax: number
  /** The run has called a write that depends on what it reads, and so may have written nothing. */
  isWrite = false
  /**
   * Like `isWrite`, for the calls with which a program ensures at its start that something exists: `schedule()` and
   * `ifAbsent`. An observer that starts offline answers from its own data that these have nothing to do.
   */
  isEnsuring = false
  readonly #replicatedPrefix: ReplicatedPrefix | null
  /** What `timeLeft()` has last said of a key, by its hex digits; null before the first. */
  #reportedTtls: Map<string, Ttl> | null = null
  #bytes = 0
  #ended = false

  /** `part`: what an observer holds of the data; null: all. */
  constructor (
    snapshot: StoredSnapshot | null,
    reads: ReadTracker,
    below: Overlay | null,
    bytesMax: number,
    part: ReplicatedPrefix | null
  ) {
    this.snapshot = snapshot
    this.#replicatedPrefix = part
    this.reads = reads
    this.writes = new Overlay(below)
    this.bytesMax = bytesMax
    this.settled = new Promise((resolve, reject) => {
      this.settle = ending => {
        if ('error' in ending) reject(ending.error)
        else resolve()
      }
    })
    this.settled.catch(() => {})
  }

  /** Of what it has written. */
  get bytes (): number {
    return this.#bytes
  }

  /** A view on top of this one, with reads and writes of its own. */
  nested (reads: ReadTracker): TransactionView {
    return new TransactionView(this.snapshot, reads, this.writes, this.bytesMax, this.#replicatedPrefix)
  }

  /** The function has returned: nothing more belongs to it. */
  end (): void {
    this.#ended = true
  }

  /** Why nothing more belongs to it; null if something may. */
  get ending (): ReplicatorError | null {
    return this.#ended
      ? new ReplicatorError(
        codes.transactionEnded,
        'The transaction has ended: await each call on tx before its function returns',
        { outcome: 'aborted' }
      )
      : null
  }

  assertOpen (): void {
    const { ending } = this
    if (ending !== null) throw ending
  }

  /** The value that this run has written, null if it has deleted the key; undefined if the store is to tell. */
  written (key: Uint8Array): Uint8Array | null | undefined {
    this.assertOpen()
    if (!isInPrefix(this.#replicatedPrefix, key)) throw notHeldError()
    this.reads.onKey(key)
    const operation = this.writes.get(key)
    return operation?.type === 'put' ? operation.value : operation === undefined ? undefined : null
  }

  /** Why it reads nothing in this range; null if it may. */
  refusalOf (range: KeyRange): ReplicatorError | null {
    return this.ending ?? (isRangeInPrefix(this.#replicatedPrefix, range) ? null : notHeldError())
  }

  /** An iterator begins. */
  range (range: KeyRange, reverse: boolean): RangeRead {
    const refusal = this.refusalOf(range)
    if (refusal !== null) throw refusal
    return this.reads.onRange(range, reverse)
  }

  /** They must have memory of their own. `call`, `overtakes`: see `Overlay.set()`. */
  write (operations: Iterable<Operation>, call: number, overtakes: boolean): void {
    this.assertOpen()
    for (const operation of operations) {
      this.#bytes += operationBytes(operation)
      if (this.#bytes > this.bytesMax) {
        throw new ReplicatorError(
          codes.tooLarge,
          `A transaction that writes more than ${this.bytesMax} bytes exceeds the limit: split it, ` +
            'or raise writeBytesMax (an observer writes at most 1 MiB)',
          { outcome: 'aborted' }
        )
      }
      this.writes.set(this.#reportedTtls === null ? operation : this.#keepDeadline(operation), call, overtakes)
    }
  }

  /** The function was told the TTL of this key. */
  tell (key: Uint8Array, ttl: Ttl): void {
    (this.#reportedTtls ??= new Map()).set(toHex(key), ttl)
  }

  /** A put with just the time that was left means the same deadline, not one that is later by the commit latency. */
  #keepDeadline (operation: Operation): Operation {
    if (operation.type === 'del' || operation.deadline !== undefined) return operation
    const ttl = this.#reportedTtls?.get(toHex(operation.key))
    return ttl !== undefined && ttl.leftMs === operation.lasts ? withTtl(operation, ttl) : operation
  }
}

/** Outside of the part, a missing key would prove nothing. */
function notHeldError (): ReplicatorError {
  return new ReplicatorError(
    codes.notSupported,
    'This observer does not hold these keys: run the transaction on a member',
    { outcome: 'aborted' }
  )
}

/**
 * One call of a transaction on the database. It takes the place of a snapshot among the options, which abstract-level
 * hands on through all sublevels, so that encodings, hooks and events are as ever.
 */
export class TransactionStep {
  readonly view: TransactionView
  /** Null, or resolves when all writes that were called before have arrived: until then, it reads nothing. */
  readonly after: Promise<void> | null
  /** Reads that were called before wait for that, too, and must not see what this writes. */
  readonly isBehindReads: boolean
  readonly #callNumber: number
  /** The call has arrived here, and what it writes can be read. */
  hasEntered = false
  onEnter: (() => void) | null = null
  #carriers: Array<{ snapshot?: unknown }> | null = null
  #refs = 0

  /** `number`: of the call. */
  constructor (view: TransactionView, number: number, after: Promise<void> | null, isBehindReads = false) {
    this.view = view
    this.#callNumber = number
    this.after = after
    this.isBehindReads = isBehindReads
  }

  write (operations: Iterable<Operation>): void {
    this.view.write(operations, this.#callNumber, this.after !== null)
  }

  /** These options have carried the step, and will be emitted: it leaves them when it has arrived. */
  hideIn (options: { snapshot?: unknown }): void {
    (this.#carriers ??= []).push(options)
  }

  /**
   * The call reads nothing more, so it releases the snapshot. Its promise settles only with the transaction, which may
   * first wait for that snapshot to close.
   */
  enter (): void {
    while (this.#refs > 0) this.unref()
    for (const options of this.#carriers ?? []) delete options.snapshot
    this.hasEntered = true
    this.onEnter?.()
  }

  // What abstract-level does with snapshots. Where a sublevel is still opening, it does so later, and would never end
  // an iterator if that threw.

  ref (): void {
    if (this.view.ending !== null) return
    this.view.snapshot?.ref()
    this.#refs++
  }

  unref (): void {
    if (this.#refs === 0) return
    this.#refs--
    this.view.snapshot?.unref()
  }
}

/** The step that these options belong to; null if to none. */
export function stepOf (options: { readonly snapshot?: object | null }): TransactionStep | null {
  return options.snapshot instanceof TransactionStep ? options.snapshot : null
}

/** Turns bytes into what the store would have given in this format. */
export type ToData = (bytes: Data, format: Format | undefined) => Data
