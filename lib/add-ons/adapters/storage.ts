/**
 * The base of the session, Keyv and rate limit stores. `KeyOrder` orders their calls, a `Batch` shares a transaction
 * among calls on one key, and `Availability` fails calls fast in an outage.
 */
import { codes, ReplicatorError } from '../../base/errors.ts'
import { checked, number, optional } from '../../base/options.ts'
import type { OwnSublevel } from '../../base/own-sublevel.ts'
import { ownSublevel } from '../../base/own-sublevel.ts'
import type { DatabaseReplicator } from '../../replicator/replicator.ts'
import { OF_ADAPTER } from '../../replicator/transactions/call.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import type { ClaimKind } from '../handle/claims.ts'
import { claim } from '../handle/claims.ts'
import type { Handle } from '../handle/index.ts'
import { handleOf } from '../handle/index.ts'
import { Availability, OUTAGE_READ_MS } from './availability.ts'
import type { Step } from './batch.ts'
import { Batch } from './batch.ts'
import type { Scope } from './key-order.ts'
import { KeyOrder } from './key-order.ts'
import { StoreCall } from './store-call.ts'

export const ALL_KEYS: Scope = { prefix: '' }

/** Keyed by sublevel, so stores with the same database and name share one order. */
const orders = new WeakMap<object, KeyOrder>()

/** What a store runs on: a replicator, or a client that `connect()` has returned. */
export type Backend = Pick<DatabaseReplicator<any>, 'sync' | 'timeLeft' | 'transaction'>

/** The options that all stores take. */
export interface StoreOptions {
  /**
   * How long an outage lasts before the store fails fast. An outage means that the node is `notready`, or that no node
   * admits the client. Once an outage has lasted this long, calls that cannot be served reject immediately with
   * LEVEL_CONSENSUS_UNREACHABLE. Calls that began earlier wait for their timeouts. With `Infinity`, every call waits
   * for its timeout.
   *
   * Rate limits have a shorter default, because they are checked before every request. The default for sessions and
   * Keyv lets calls wait for a node to restart, as ordinary writes do.
   * @defaultValue 2,000 for rate limits; else the longest of `writeTimeoutMs`, the store's `timeoutMs` and 2 s
   */
  failFastAfterMs?: number | undefined
}

interface StorageSettings {
  readonly name: string
  /** Defaults to the longest of the write timeout, `timeoutMs` and `FAIL_FAST_AFTER_MS`. */
  readonly failFastAfterMs?: number | undefined
  readonly timeoutMs?: number | undefined
}

export const failFastAfterMs = optional(number({ min: 0, infinity: true }))
export const sublevelName = checked(
  'a string of ASCII letters, digits and _ . : -', name => typeof name === 'string' && /^[\w.:-]+$/.test(name)
)
export const duration = optional(number({ min: 1 }))

/**
 * The sublevel in which an adapter keeps its strings. Each call of a store passes through `onKey()`, `write()` or
 * `read()` before it awaits anything, and so takes effect after the earlier writes of this process to its keys.
 */
export class AdapterStorage {
  readonly availability: Availability
  readonly handle: Handle
  readonly timeoutMs: number | undefined
  readonly #replicator: Backend
  readonly #name: string

  constructor (replicator: Backend, { name, failFastAfterMs, timeoutMs }: StorageSettings) {
    if (typeof replicator?.transaction !== 'function') {
      throw new TypeError("The first argument 'replicator' must be what Replicator() or connect() returns")
    }
    this.handle = handleOf(replicator)
    this.availability = new Availability(this.handle, failFastAfterMs, timeoutMs)
    this.#replicator = replicator
    this.#name = name
    this.timeoutMs = timeoutMs
  }

  get db (): OwnSublevel<string> {
    return ownSublevel(this.handle.db, this.#name, 'utf8')
  }

  /** Returns a companion sublevel. Store names cannot contain `~`, so none collides. */
  beside (suffix: string): OwnSublevel<string> {
    return ownSublevel(this.handle.db, `${this.#name}~${suffix}`, 'utf8')
  }

  /**
   * Runs a step in a transaction, which it shares with the other calls that wait for this key. The caller has checked
   * `availability`. With `isFresh`, an observer first gets all that was acknowledged before the call.
   */
  onKey<Result> (key: string, kind: 'read' | 'write', step: Step<Result>, isFresh = false): Promise<Result> {
    const order = this.#order
    // The database converts a non-string key to a string.
    const name = String(key)
    let task = order.lastOf(name)
    // A write never joins a batch of reads, which would then wait for its commit.
    if (task?.batch?.admits(this) !== true || (kind === 'write' && task.kind === 'read')) {
      const batch = new Batch(this, key)
      task = order.add([name], kind, () => batch.run(), batch)
    }
    const call = this.#call<Result>([name], kind === 'write', this.handle.writeTimeoutMs)
    const { isObserver } = this.handle
    task.batch?.add({ call, step, needsSync: isFresh && isObserver })
    // On an observer, the batch may first sync for any of its calls.
    if (task.waiting !== null || isObserver) call.waitBehind(order.progress)
    return call.result
  }

  /** Whether `onKey()` would join earlier calls. */
  hasOpenBatch (key: string): boolean { return this.#order.lastOf(key)?.batch?.admits(this) === true }

  /** Runs a write that shares no transaction. For the kind `put`, `work` must start one plain write synchronously. */
  write<Result> (scope: Scope, kind: 'put' | 'write', work: () => Promise<Result>): Promise<Result> {
    this.availability.assertReady()
    const order = this.#order
    const call = this.#call<Result>(scope, true, this.handle.writeTimeoutMs)
    // A write on all keys finds them by a plain read, which may be stale on an observer.
    const needsSync = 'prefix' in scope && this.handle.isObserver
    const task = order.add(scope, kind, async () => {
      if (needsSync && !call.isOver) await this.sync().catch(error => { call.reject(error) })
      return await call.run(work)
    })
    if (task.waiting !== null || needsSync) call.waitBehind(order.progress)
    return call.result
  }

  /**
   * Runs a read outside a transaction. It holds up no later write, and so may see one. With `isFresh`, `work` calls
   * `sync()`.
   */
  read<Result> (scope: Scope, work: () => Promise<Result>, isFresh = false): Promise<Result> {
    const order = this.#order
    const earlier = order.after(scope)
    if (earlier === null) return work()
    // Local reads may be stale so that they work offline, and a write that cannot commit must not fail them.
    const isLocal = this.handle.isObserver ? !isFresh : this.handle.readsLocally
    const task = isLocal ? this.availability.whileReady(earlier, order.busyIn(scope)) : earlier
    const call = this.#call<Result>(scope, false, this.handle.readTimeoutMs)
    call.waitBehind(order.progress)
    void task.then(() => call.run(work))
    return call.result
  }

  /** Deletes all keys, or a range, which must be exactly the keys with the prefix `gte`. */
  clear (range?: { gte: string, lt: string }): Promise<void> {
    return this.write({ prefix: range?.gte ?? '' }, 'write', () => this.db.clear(range ?? {}))
  }

  /** Call this only from a running `KeyOrder` task. */
  transaction<Result> (fn: (tx: Transaction) => Promise<Result>): Promise<Result> {
    const options = { timeoutMs: this.timeoutMs, [OF_ADAPTER]: true }
    return this.#replicator.transaction(fn, options)
  }

  /** Without this, an observer could miss a write on another node, such as a login or a logout. */
  async sync (): Promise<void> {
    if (this.handle.isObserver) await this.#replicator.sync()
  }

  timeLeft (key: string): Promise<number | null> {
    return this.#replicator.timeLeft(key, { db: this.db })
  }

  /** Keeps live copies and exchanges away from these keys. Throws if a two-way exchange covers them. */
  claim (kind: ClaimKind): void { claim(this.handle.db, kind, `!${this.#name}!`) }

  /** Throws on an eventual replicator. `what` names the guarantee that would break. */
  assertStrong (what: string): void {
    if (!this.handle.isEventual) return
    const message = `With eventual consistency each node decides alone, so ${what}: say consistency: 'strong'`
    throw new ReplicatorError(codes.notSupported, message)
  }

  get #order (): KeyOrder {
    const { db } = this
    let order = orders.get(db)
    if (order === undefined) orders.set(db, order = new KeyOrder(this.handle.env))
    return order
  }

  #call<Result> (scope: Scope, isWrite: boolean, defaultTimeoutMs: number): StoreCall<Result> {
    const lateError = this.availability.outageError()
    const timeoutMs = Math.min(this.timeoutMs ?? defaultTimeoutMs, lateError === null ? Infinity : OUTAGE_READ_MS)
    const hasOwnTimeout = this.timeoutMs !== undefined || lateError !== null
    return new StoreCall(this.handle, { isWrite, isOnAllKeys: 'prefix' in scope, timeoutMs, hasOwnTimeout, lateError })
  }
}
