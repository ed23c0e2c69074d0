/**
 * Guards a browser-level database, which all pages of a site share. A suspended page keeps no transaction of IndexedDB
 * open, and a write under a lock commits only while the store has that lock's fencing token. See `spec/pages.md`.
 */
import type { AnyLevel } from '../any-level.ts'
import { onAbort } from '../wait.ts'
import { pageResumed, pageRunning } from './suspension.ts'

/** What this needs of browser-level. */
export interface BrowserStore {
  readonly location: string
  readonly namePrefix: string
  /** Null until it has opened. */
  readonly db: IDBDatabase | null
}

export interface Fence {
  readonly key: Uint8Array<ArrayBuffer>
  readonly token: Uint8Array
  /** Called when the store has another token. */
  readonly onLost: () => void
}

/** The option of a write that names the locks under which it is made. */
export const FENCED = Symbol('fenced')

export interface Fenced {
  readonly [FENCED]: { readonly held: AbortSignal, readonly fences: readonly Fence[] }
}

type Method = (...args: unknown[]) => Promise<unknown>

const reads = ['_get', '_getMany', '_has', '_hasMany']
const writes = ['_put', '_del', '_batch', '_clear']
const guarded = new WeakSet<object>()
/** Those of the call that is being made. browser-level begins its transaction before it first waits. */
let fences: readonly Fence[] = []

/** The browser-level database that `db` is, or is a sublevel of. */
export function browserStoreOf (db: AnyLevel): BrowserStore | undefined {
  const { prefix, db: parent } = db as { prefix?: unknown, db?: unknown }
  const root = (typeof prefix === 'string' ? parent : db) as BrowserStore & { type?: unknown }
  return root.type === 'browser-level' ? root : undefined
}

/** Guards the database from now on, also after it has been opened again. A further call changes nothing. */
export function guardStore (store: BrowserStore): void {
  guardConnection(store)
  if (guarded.has(store)) return
  guarded.add(store)
  const methods = store as unknown as Record<string, Method>
  for (const name of [...reads, ...writes]) {
    methods[name] = repeating(store, methods[name] as Method, reads.includes(name))
  }
}

/** Stores the token. Each transaction that begins later sees it, and waits for those that began before. */
export function storeToken (store: BrowserStore, { key, token }: Fence): Promise<unknown> {
  return new Promise((resolve, reject) => {
    guardConnection(store)
    const transaction = (store.db as IDBDatabase).transaction([store.location], 'readwrite')
    transaction.objectStore(store.location).put(token, key)
    transaction.oncomplete = resolve
    transaction.onabort = () => { reject(transaction.error) }
  })
}

/** A call that a suspension has aborted is made again when the page resumes, unless it needs a lock. */
function repeating (store: BrowserStore, method: Method, isRead: boolean): Method {
  return async (...args) => {
    const lock = (args.at(-1) as Partial<Fenced> | undefined)?.[FENCED]
    for (;;) {
      lock?.held.throwIfAborted()
      while (pageResumed()) await pageResumed()
      const running = pageRunning()
      guardConnection(store)
      fences = lock?.fences ?? []
      const calling = method.apply(store, args)
      fences = []
      try {
        const result = await calling
        // `_getMany()` takes the keys of an aborted transaction for absent.
        if (!isRead || !running.aborted) return result
      } catch (error) {
        if (!running.aborted) throw lock?.held.reason ?? error
      }
    }
  }
}

function guardConnection ({ db, location }: BrowserStore): void {
  if (db === null || guarded.has(db)) return
  guarded.add(db)
  const begin = db.transaction.bind(db)
  db.transaction = (...args) => {
    const transaction = begin(...args)
    const abort = (): void => {
      try {
        transaction.abort()
        // WebKit still reports the requests that had succeeded, and browser-level would throw as it goes on from them.
        transaction.abort = transaction.commit = () => {}
        transaction.addEventListener('success', event => {
          if ((event.target as IDBRequest).result instanceof IDBCursor) event.stopPropagation()
        }, true)
      } catch {
        // It throws only if the transaction is committing or over, and so needs nothing more from this page.
      }
    }
    const unlisten = onAbort(pageRunning(), () => { queueMicrotask(abort) })
    for (const type of ['complete', 'abort']) transaction.addEventListener(type, unlisten)

    let unchecked = fences.length
    const { commit } = transaction
    // After `commit()`, nothing could abort it. Without that call, it commits when its requests have ended.
    if (unchecked > 0) transaction.commit = () => { if (unchecked === 0) commit?.call(transaction) }
    for (const { key, token, onLost } of fences) {
      const request = transaction.objectStore(location).get(key)
      request.onsuccess = () => {
        if (String(request.result) === String(token)) unchecked--
        else {
          abort()
          onLost()
        }
      }
    }
    return transaction
  }
}
