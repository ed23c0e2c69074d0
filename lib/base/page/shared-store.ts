/**
 * Guards this package's keys in a browser-level database, which all pages of a site share. A write of those keys
 * commits only while the store has the fencing tokens of its lock. See `spec/pages.md`.
 *
 * A write is recognized by its keys where it reaches IndexedDB, so no hook, wrapper or sublevel on its way can drop its
 * fence. Other writes are the application's, and are left alone. No write is ever repeated here.
 */
import type { AnyLevel } from '../any-level.ts'
import { abortAtSuspension, onTransaction, repeatAbortedReads } from './interruption.ts'
import { pipelineBatches } from './pipeline.ts'

/** The required subset of a browser-level database. */
export interface BrowserStore {
  readonly location: string
  readonly namePrefix: string
  /** Null until the database has opened. */
  readonly db: IDBDatabase | null
}

export interface Fence {
  readonly key: Uint8Array<ArrayBuffer>
  readonly token: Uint8Array
  /** Called when the store has another token. */
  readonly onLost: () => void
}

/** The lock under which a write is made. */
export interface WriteLock {
  readonly held: AbortSignal
  readonly fences: readonly Fence[]
}

const guardsOf = new WeakMap<BrowserStore, Map<string, KeyGuard>>()
const connections = new WeakSet<IDBDatabase>()

/** The browser-level database that `db` is, or is a sublevel of. */
export function browserStoreOf (db: AnyLevel): BrowserStore | undefined {
  const { prefix, db: parent } = db as { prefix?: unknown, db?: unknown }
  const root = (typeof prefix === 'string' ? parent : db) as BrowserStore & { type?: unknown }
  return root.type === 'browser-level' ? root : undefined
}

/** Guards the keys with these prefixes from now on, even after the database is reopened. */
export function guardKeys (store: BrowserStore, prefixes: readonly string[]): KeyGuard {
  const guards = guardsOf.get(store) ?? new Map<string, KeyGuard>()
  if (guards.size === 0) {
    guardsOf.set(store, guards)
    const isGuarded = (key: unknown): boolean => [...guards.values()].some(guard => guard.has(key))
    repeatAbortedReads(store, isGuarded, () => { guardConnection(store) })
    pipelineBatches(store, key => [...guards.values()].some(guard => guard.lock && guard.has(key)))
  }
  const guard = guards.get(String(prefixes)) ?? new KeyGuard(store, prefixes)
  guards.set(String(prefixes), guard)
  return guard
}

/**
 * Fences the writes to the key prefixes of one node or live copy, so that they commit only while their lock is held.
 */
export class KeyGuard {
  readonly store: BrowserStore
  /** The lock of the writes that are under way. */
  lock: WriteLock | undefined
  readonly #prefixes: readonly Uint8Array[]
  readonly #writes = new Set<Promise<unknown>>()

  constructor (store: BrowserStore, prefixes: readonly string[]) {
    this.store = store
    this.#prefixes = prefixes.map(prefix => new TextEncoder().encode(prefix))
  }

  /** Whether `key` is guarded. An IDBKeyRange counts by its lower bound. */
  has (key: unknown): boolean {
    const bytes = (key as IDBKeyRange | undefined)?.lower ?? key
    const first: Uint8Array = ArrayBuffer.isView(bytes) ? bytes as Uint8Array : new Uint8Array(bytes)
    return this.#prefixes.some(prefix => prefix.every((byte, i) => first[i] === byte))
  }

  /** Until `write()` has settled, each transaction that writes these keys needs `lock`. */
  async write (lock: WriteLock, write: () => Promise<void>): Promise<void> {
    while (this.lock !== undefined && this.lock !== lock) await Promise.allSettled(this.#writes)
    lock.held.throwIfAborted()
    guardConnection(this.store)
    this.lock = lock
    const writing: Promise<void> = (async () => { await write() })().finally(() => {
      this.#writes.delete(writing)
      if (this.#writes.size === 0) this.lock = undefined
    })
    this.#writes.add(writing)
    await writing.catch((error: unknown) => { throw lock.held.reason ?? error })
  }

  /** Stores or deletes a token. Each transaction that begins later sees that, and waits for those that began before. */
  setToken (key: Fence['key'], token?: Uint8Array): Promise<unknown> {
    const { db, location } = this.store
    return new Promise((resolve, reject) => {
      // The connection's own method would fence this with the lock of a write that is under way.
      const transaction: IDBTransaction = Object.getPrototypeOf(db).transaction.call(db, [location], 'readwrite')
      const objects = transaction.objectStore(location)
      abortAtSuspension(transaction)
      if (token === undefined) objects.delete(key)
      else objects.put(token, key)
      transaction.oncomplete = resolve
      transaction.onabort = () => { reject(transaction.error) }
    })
  }
}

function guardConnection (store: BrowserStore): void {
  const { db, location } = store
  if (db === null || connections.has(db)) return
  connections.add(db)
  const begin = db.transaction.bind(db)
  db.transaction = (...args) => {
    const transaction = begin(...args)
    if (transaction.mode === 'readonly') onTransaction(transaction)
    else watchKeys(transaction, location, [...guardsOf.get(store)?.values() ?? []].filter(({ lock }) => lock))
    return transaction
  }
}

/** Fences the transaction when it first writes a key of one of these guards. */
function watchKeys (transaction: IDBTransaction, location: string, guards: KeyGuard[]): void {
  if (guards.length === 0) return
  const objects = transaction.objectStore(location)
  const [put, del] = [objects.put.bind(objects), objects.delete.bind(objects)]
  const waiting = new Set(guards)
  const check = (key: unknown): void => {
    for (const guard of waiting) if (guard.lock && guard.has(key) && waiting.delete(guard)) fence(objects, guard.lock)
  }
  objects.put = (value, key) => {
    check(key)
    return put(value, key)
  }
  objects.delete = key => {
    check(key)
    return del(key)
  }
  transaction.objectStore = () => objects
}

function fence (objects: IDBObjectStore, { held, fences }: WriteLock): void {
  const { transaction } = objects
  const abort = abortAtSuspension(transaction)
  if (held.aborted) abort()
  held.throwIfAborted()
  // Rely on auto-commit. After an explicit `commit()`, the transaction could not be aborted, and WebKit would complete
  // it without a put that failed at a suspension.
  transaction.commit = () => {}
  for (const { key, token, onLost } of fences) {
    const request = objects.get(key)
    request.onsuccess = () => {
      if (String(request.result) === String(token)) return
      abort()
      onLost()
    }
  }
}
