import { asyncDispose } from '../../../base/async-dispose.ts'
import type { CopyError } from '../../../base/page/error.ts'
import type { Sink } from './follower.ts'
import { Follower } from './follower.ts'
import type { Copy } from './mirror.ts'
import type { Watcher } from './internals.ts'
import { internalsOf } from './internals.ts'
import { Listeners } from './listeners.ts'
import type { CollectionRange } from './range.ts'
import { Range } from './range.ts'
import type { CollectionChanges } from './rows.ts'
import { Rows } from './rows.ts'

/** A state that the range has had in `copy.db`. All readers share it, so do not modify it. */
export interface CollectionSnapshot<K = string, V = string> {
  /** Whether the copy is complete and its rows are loaded. Until then, there are no rows. */
  readonly ready: boolean
  readonly keys: readonly K[]
  /** In the order of `keys`. */
  readonly values: readonly V[]
  /** Why the copy or the last read has failed, or why the row with this `key` is left out. */
  readonly error: (CopyError & { readonly key?: unknown }) | null
}

/** A live view of a range. Its functions need no `this`. */
export interface Collection<K = string, V = string> extends AsyncDisposable {
  /** Calls the listener after each new snapshot, until the returned function is called. */
  readonly subscribe: (listener: (changes: CollectionChanges<K, V>) => void) => () => void
  /** Returns the same object until the snapshot changes. */
  readonly getSnapshot: () => CollectionSnapshot<K, V>
  /** The value of a key in the present snapshot. */
  readonly get: (key: K) => V | undefined
  /** Drops the listeners, and then the rows. The copy keeps running. */
  readonly close: () => void
}

/**
 * Keeps the rows of a range of the copy in memory, in key order, with the pending mutations.
 *
 * @example
 * const todos = collection(copy, { gte: 'todo/', lt: 'todo0' })
 * const { ready, values } = useSyncExternalStore(todos.subscribe, todos.getSnapshot)
 */
export function collection<K = string, V = string> (
  copy: Copy<K, V, any>,
  range?: CollectionRange<K, V> & { db?: undefined, keyEncoding?: undefined, valueEncoding?: undefined }
): Collection<K, V>
/** With a sublevel or custom encodings, the collection's types differ from the copy's. */
export function collection<K = string, V = unknown> (
  copy: Copy<any, any, any>, range?: CollectionRange<K, V>
): Collection<K, V>
export function collection<K, V> (copy: Copy<any, any, any>, options: CollectionRange<K, V> = {}): Collection<K, V> {
  const internals = internalsOf(copy)
  const range = new Range(copy.db, options)
  const rows = new Rows(range)
  const listeners = new Listeners<[CollectionChanges<K, V>]>()
  let snapshot: CollectionSnapshot<K, V> = { ready: false, keys: rows.keys, values: rows.values, error: null }
  let follower: Follower | undefined

  const publish = (changes: CollectionChanges<K, V>, ready: boolean, failure?: Error | null): void => {
    const error = failure ?? rows.error ?? null
    if (ready === snapshot.ready && rows.values === snapshot.values && error === snapshot.error) return
    snapshot = { ready, keys: rows.keys, values: rows.values, error }
    listeners.emit(changes)
  }
  const sink: Sink = {
    onWrites (writes, isReplacement) { publish(rows.apply(writes, isReplacement), true) },
    onIncomplete () { publish(rows.apply([], true), false, copy.status === 'failed' ? copy.error : null) },
    onError (error) { publish(rows.apply([], false), snapshot.ready, error) }
  }
  const empty = (): void => {
    follower?.stop()
    follower = undefined
    sink.onIncomplete()
  }
  const watcher: Watcher = delta => {
    if (copy.complete) (follower ??= new Follower(internals, range, sink)).onUpdate(delta)
    else empty()
  }
  internals.watchers.add(watcher)
  watcher()
  return {
    subscribe: listeners.subscribe,
    getSnapshot: () => snapshot,
    get: key => rows.get(key),
    close () {
      internals.watchers.delete(watcher)
      listeners.clear()
      empty()
    },
    async [asyncDispose] () { this.close() }
  }
}
