import { mergeWatcher } from '../../base/merge-watcher.ts'
import { captureContext } from '../../base/context.ts'
import { readHash } from '../../core/model/read-set.ts'
import type { Call } from '../../replicator/transactions/call.ts'
import { BACKLOG_MIN, DEADLINE_SHARE, QueueProgress } from '../../replicator/transactions/call.ts'
import type { CallResult, TransactionRun } from '../../replicator/transactions/run.ts'
import type { Operation } from '../../wire/operations.ts'
import type { ReadList } from './read-cache.ts'
import { CACHE_BYTES_MAX } from './read-cache.ts'

/** The maximum number of calls per chain. */
const CHAIN_MAX = 256
/** When chains are slow, a call's deadline may move by up to this fraction of its timeout to match the chain's. */
export const DEADLINE_SHARE_MAX = 0.25
/** A commit with more operations claims no keys for its lane. */
const OWNED_KEYS_MAX = 4096

export class ClientCall {
  readonly call: Call
  /** See `RENEWAL`. */
  readonly isRenewal: boolean
  /** The reads of the last attempt, for prefetching. */
  reads: ReadList | null = null
  /** The last attempt's duration, excluding waits for reads. */
  workMs = 0
  /** The keys that the last attempt wrote, if it was slow. */
  writtenKeys: readonly Uint8Array[] = []
  /** The hash of the key that diverted this call into a lane. */
  contendedKey: number | null = null
  isEnded = false
  readonly #resolve: (ending: CallResult) => void

  constructor (call: Call, resolve: (ending: CallResult) => void, isRenewal: boolean) {
    this.call = call
    this.isRenewal = isRenewal
    this.#resolve = resolve
    // A node's transaction has only one idempotency key, so keyed calls cannot share one.
    call.mayGroup = call.idempotencyKey === '' && !call.isOnce
    call.context = captureContext()
  }

  /** Returns the latest chain deadline that this call accepts. `wantedMs` is the extension that the chain asks for. */
  deadlineMax (wantedMs: number): number {
    const { deadline, timeoutMs } = this.call
    return deadline + Math.max(DEADLINE_SHARE * timeoutMs, Math.min(wantedMs, DEADLINE_SHARE_MAX * timeoutMs))
  }

  end (ending: CallResult): void {
    if ('error' in ending) mergeWatcher()?.onFailed(ending.error, this)
    this.isEnded = true
    this.#resolve(ending)
  }

  /** Marks the call as waiting, with no commit in flight, so a timeout or abort ends it immediately. */
  wait (lane: ClientLane | null = null): void {
    if (!this.isEnded) this.call.waitBehind(lane?.progress ?? null)
    this.call.onInterrupt(error => { this.end({ error }) })
  }
}

/**
 * A queue of transaction calls. A call moves to another lane if it has read a key that the lane is writing. Lanes only
 * avoid conflicts: the node still checks every commit.
 */
export class ClientLane {
  readonly progress = new QueueProgress()
  /** The lane that owns a key, by its hash. All lanes of a client share this map. */
  readonly #owners: Map<number, ClientLane>
  #owned: number[] = []
  #queue: ClientCall[] = []
  #takenAt: number | null = null

  constructor (owners: Map<number, ClientLane>) {
    this.#owners = owners
  }

  unshift (callers: readonly ClientCall[]): void {
    for (const caller of callers) caller.wait(this)
    if (callers.length > 0) this.#queue = [...callers, ...this.#queue]
  }

  /**
   * Dequeues the next chain, and releases the keys for which no call waits. It takes the first call and others with a
   * similar deadline, because only the node can abort a commit, and it has one deadline per chain.
   */
  take (now: number): ClientCall[] {
    // To catch up, a chain must cover arrivals from a longer period than it takes to run.
    const wantedMs = 2 * (now - (this.#takenAt ?? now))
    this.#takenAt = now
    const queue = this.#queue = this.#queue.filter(({ isEnded }) => !isEnded)
    for (const hash of this.#owned) this.#owners.delete(hash)
    this.#owned = []
    for (const { contendedKey, call } of queue) if (contendedKey !== null && call.mayGroup) this.#own(contendedKey)
    const callers: ClientCall[] = []
    let bytes = 0
    let deadline = -Infinity
    let deadlineMax = Infinity
    this.#queue = []
    for (const caller of queue) {
      const size = caller.reads?.bytes ?? 0
      const hasRoom = callers.length === 0 || (callers.length < CHAIN_MAX && bytes + size <= CACHE_BYTES_MAX)
      // `wait()` updates the call's deadline.
      if (hasRoom) caller.wait(this)
      const ownMax = caller.deadlineMax(wantedMs)
      if (!hasRoom || Math.max(deadline, caller.call.deadline) > Math.min(deadlineMax, ownMax)) {
        this.#queue.push(caller)
        continue
      }
      caller.wait()
      callers.push(caller)
      bytes += size
      deadline = Math.max(deadline, caller.call.deadline)
      deadlineMax = Math.min(deadlineMax, ownMax)
    }
    return callers
  }

  /** `first`: the committed chain's first call. */
  onCommit (first: ClientCall, now: number): void {
    if (this.#queue.length > BACKLOG_MIN) this.progress.onCommit(first.call.calledAt, now)
    else this.progress.endBacklog()
  }

  /** Claims the keys of a commit in flight, so that calls that read them can wait in this lane. */
  onSubmit (operations: readonly Operation[]): void {
    if (operations.length <= OWNED_KEYS_MAX) for (const { key } of operations) this.#own(readHash(key))
  }

  /** Offers keys that a committed write has changed to the calls that wait here because of one of them. */
  onWritten (keys: Iterable<Uint8Array>): void {
    if (this.#queue.length === 0) return
    const byHash = new Map(Array.from(keys, key => [readHash(key), key]))
    for (const { contendedKey, call: { conflict } } of this.#queue) {
      const key = contendedKey === null || conflict?.key !== undefined ? undefined : byHash.get(contendedKey)
      if (key !== undefined) conflict?.offer([key])
    }
  }

  /** Moves a call to another lane that owns a key read by this attempt. Returns whether it moved. */
  divert (caller: ClientCall, { view: { reads, writes } }: TransactionRun): boolean {
    if (this.#owners.size === 0) return false
    const hashes = [...reads.hashes]
    // A function that iterates has probably read the keys that it writes.
    if (reads.size > hashes.length) for (const { key } of writes.operations) hashes.push(readHash(key))
    for (const hash of hashes) {
      const owner = this.#owners.get(hash) ?? this
      if (owner === this) continue
      caller.contendedKey = hash
      const written = Array.from(writes.operations, ({ key }) => key)
      caller.call.keepReads(reads).offer(written.filter(key => readHash(key) === hash))
      caller.wait(owner)
      owner.#queue.push(caller)
      return true
    }
    return false
  }

  #own (hash: number): void {
    if (this.#owners.has(hash)) return
    this.#owners.set(hash, this)
    this.#owned.push(hash)
  }
}
