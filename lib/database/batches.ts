import type { Throttle } from '../store/store-guard.ts'
import type { PrivateChainedBatch, PrivateLevel } from './private-api.ts'
import { isLevelDb } from './private-api.ts'

/** Lies between the replicators of one LevelDB and its files. See `spec/leveldb.md`, "Split keys". */
export interface StorageGuard {
  /** While this is set, no batch may begin. */
  readonly heldUntil: Promise<unknown> | null
  /** Runs a batch. */
  write (call: () => Promise<void>): Promise<void>
  /** Writes the present value or deletion of these keys again, above all their versions. */
  rewrite (keys: readonly Uint8Array[]): Promise<void>
  /** Compares `get()` with iterators for the keys with this prefix, and heals those that differ. */
  checkReads (prefix: Uint8Array, pace: Throttle): Promise<void>
}

/** The state that all writers of one storage share. */
export class SharedWriteState {
  readonly inFlight = new Set<Promise<void>>()
  /** Of the first write that failed since the storage was opened. */
  failure: { readonly error: unknown } | null = null
  guard: StorageGuard | null = null
  readonly #root: PrivateLevel

  constructor (root: PrivateLevel) {
    this.#root = root
  }

  /** Returns the error of the first write that failed. */
  fail (error: unknown): unknown {
    if (this.failure === null) {
      this.failure = { error }
      // Not when a sublevel is: that leaves the storage open. And a hook that fails closes it without saying so.
      this.#root.once('opening', () => { this.failure = null })
    }
    return this.failure.error
  }
}

/** By root: several sublevels of one can be replicated. */
const all = new WeakMap<PrivateLevel, SharedWriteState>()
const watched = new WeakSet<PrivateLevel>()

export function writeStateOf (root: PrivateLevel): SharedWriteState {
  const state = all.get(root) ?? new SharedWriteState(root)
  all.set(root, state)
  return state
}

/**
 * Where only a sublevel is replicated, the program writes into the rest by itself. If one of these writes fails,
 * LevelDB may not find later ones, either: so it counts like one of ours. Other stores take no harm.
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
    // Nothing waits for a long clear(), which ends as soon as it fails.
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
