import type { Throttle } from '../store/store-guard.ts'
import type { PrivateChainedBatch, PrivateLevel } from './private-api.ts'
import { isLevelDb } from './private-api.ts'

/** Protects the replicators of one LevelDB from a compaction bug. See `spec/leveldb.md`, "Split keys". */
export interface StorageGuard {
  /** While this is set, no batch may begin. */
  readonly heldUntil: Promise<unknown> | null
  write (call: () => Promise<void>): Promise<void>
  /** Rewrites the current value or deletion of these keys, so that it supersedes all older versions. */
  rewrite (keys: readonly Uint8Array[]): Promise<void>
  /** Compares `get()` with iterators for the keys with this prefix, and heals those that differ. */
  checkReads (prefix: Uint8Array, pace: Throttle): Promise<void>
}

/** The writes in flight and the first failure, shared by all writers of one root database. */
export class SharedWriteState {
  readonly inFlight = new Set<Promise<void>>()
  /** The first write error since the storage was opened. */
  failure: { readonly error: unknown } | null = null
  guard: StorageGuard | null = null
  readonly #root: PrivateLevel

  constructor (root: PrivateLevel) {
    this.#root = root
  }

  /** Records a write error, and returns the first one recorded. */
  fail (error: unknown): unknown {
    if (this.failure === null) {
      this.failure = { error }
      // Reset only when the root reopens: reopening a sublevel leaves the storage open, and a failing hook closes it
      // without an event.
      this.#root.once('opening', () => { this.failure = null })
    }
    return this.failure.error
  }
}

/** Keyed by root database, since several of its sublevels can be replicated. */
const all = new WeakMap<PrivateLevel, SharedWriteState>()
const watched = new WeakSet<PrivateLevel>()

export function writeStateOf (root: PrivateLevel): SharedWriteState {
  const state = all.get(root) ?? new SharedWriteState(root)
  all.set(root, state)
  return state
}

/**
 * Tracks the application's direct writes outside a replicated sublevel. After any failed write, LevelDB may lose later
 * ones, including ours. Other stores are unaffected.
 */
export function watchWrites (root: PrivateLevel): void {
  if (watched.has(root) || !isLevelDb(root)) return
  watched.add(root)
  const state = writeStateOf(root)
  const trackFailure = (write: Promise<void>): Promise<void> => {
    write.catch((error: unknown) => { state.fail(error) })
    return write
  }
  const watch = (write: Promise<void>): Promise<void> => {
    state.inFlight.add(write)
    write.then(() => { state.inFlight.delete(write) }, (error: unknown) => {
      state.inFlight.delete(write)
      state.fail(error)
    })
    return write
  }
  for (const name of ['_put', '_del', '_batch', '_clear'] as const) {
    // Batches do not wait for a clear(), which can be long and ends as soon as it fails.
    const track = name === '_clear' ? trackFailure : watch
    const original = root[name] as (...args: unknown[]) => Promise<void>
    Object.defineProperty(root, name, {
      value: (...args: unknown[]) => track(original.apply(root, args)),
      configurable: true,
      writable: true
    })
  }
  const chain = root._chainedBatch
  const value = (): PrivateChainedBatch => {
    const batch = chain.call(root)
    const write = batch._write
    Object.defineProperty(batch, '_write', { value: (options: object) => watch(write.call(batch, options as never)) })
    return batch
  }
  Object.defineProperty(root, '_chainedBatch', { value, configurable: true, writable: true })
}
