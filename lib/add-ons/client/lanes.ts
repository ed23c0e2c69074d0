import { captureContext } from '../../base/context.ts'
import { readHash } from '../../core/model/read-set.ts'
import type { Call } from '../../replicator/transactions/call.ts'
import { BACKLOG_MIN, DEADLINE_SHARE, QueueProgress } from '../../replicator/transactions/call.ts'
import type { CallResult, TransactionRun } from '../../replicator/transactions/run.ts'
import type { Operation } from '../../wire/operations.ts'
import type { ReadList } from './read-cache.ts'
import { CACHE_BYTES_MAX } from './read-cache.ts'

/** The most calls of one chain. */
const CHAIN_MAX = 256
/** Where chains take long, calls share a deadline that is later than their own by up to this share of their time. */
export const DEADLINE_SHARE_MAX = 0.25
/** A commit of more keys than this draws no calls into its lane. */
const OWNED_KEYS_MAX = 4096

/** A call of `transaction()` on a client, until it has its ending. */
export class ClientCall {
  readonly call: Call
  /** See `RENEWAL`. */
  readonly isRenewal: boolean
  /** What its last run has read. */
  reads: ReadList | null = null
  /** How long its last run has taken, without the waits for reads. */
  workMs = 0
  /** What its last run has written, if that was slow. */
  writtenKeys: readonly Uint8Array[] = []
  /** The hash of the key for which it has entered a lane. */
  contendedKey: number | null = null
  isEnded = false
  readonly #resolve: (ending: CallResult) => void

  constructor (call: Call, resolve: (ending: CallResult) => void, isRenewal: boolean) {
    this.call = call
    this.isRenewal = isRenewal
    this.#resolve = resolve
    // A node's transaction has one idempotency key.
    call.mayGroup = call.idempotencyKey === '' && !call.isOnce
    call.context = captureContext()
  }

  /** The latest deadline that it may share. `wantedMs` is how much later than its own the chain would like that. */
  deadlineMax (wantedMs: number): number {
    const { deadline, timeoutMs } = this.call
    return deadline + Math.max(DEADLINE_SHARE * timeoutMs, Math.min(wantedMs, DEADLINE_SHARE_MAX * timeoutMs))
  }

  end (ending: CallResult): void {
    this.isEnded = true
    this.#resolve(ending)
  }

  /** None of its writes can commit now, so its timeout or signal ends it at once. */
  wait (lane: ClientLane | null = null): void {
    if (!this.isEnded) this.call.waitBehind(lane?.progress ?? null)
    this.call.onInterrupt(error => { this.end({ error }) })
  }
}

/**
 * The calls of a client that wait for one commit of that client, because they have read a key that it writes. Lanes
 * only spare conflicts: the node checks every commit.
 */
export class ClientLane {
  readonly progress = new QueueProgress()
  /** The lane that owns a key, by its hash. All lanes of a client share this map. */
  readonly #owners: Map<number, ClientLane>
  #owned: number[] = []
  #queue: ClientCall[] = []
  /** When the last chain was taken. */
  #takenAt: number | null = null

  constructor (owners: Map<number, ClientLane>) {
    this.#owners = owners
  }

  /** Puts calls at the front of the queue. */
  unshift (callers: readonly ClientCall[]): void {
    for (const caller of callers) caller.wait(this)
    if (callers.length > 0) this.#queue = [...callers, ...this.#queue]
  }

  /**
   * Takes the calls of the next chain, and gives up the keys for which no call waits. It takes the first call, and
   * others with about its deadline, because only the node can abort a commit, and it has one deadline for a chain.
   */
  take (now: number): ClientCall[] {
    // To catch up, a chain must take the calls of a longer time than it lasts.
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
      // This brings its deadline up to date.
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

  /** `first` is the first call of the chain that has committed. */
  onCommit (first: ClientCall, now: number): void {
    if (this.#queue.length > BACKLOG_MIN) this.progress.onCommit(first.call.calledAt, now)
    else this.progress.endBacklog()
  }

  /** These writes are being committed. */
  onSubmit (operations: readonly Operation[]): void {
    if (operations.length <= OWNED_KEYS_MAX) for (const { key } of operations) this.#own(readHash(key))
  }

  /** Moves a call to another lane if that owns a key that this run has read. Returns whether it has. */
  divert (caller: ClientCall, { view: { reads, writes } }: TransactionRun): boolean {
    if (this.#owners.size === 0) return false
    const hashes = [...reads.hashes]
    // A function that iterates has probably read the keys that it writes.
    if (reads.size > hashes.length) for (const { key } of writes.operations) hashes.push(readHash(key))
    for (const hash of hashes) {
      const owner = this.#owners.get(hash) ?? this
      if (owner === this) continue
      caller.contendedKey = hash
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
