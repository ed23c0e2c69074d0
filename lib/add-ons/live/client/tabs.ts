import type { AnyLevel } from '../../../base/any-level.ts'
import { errorOf } from '../../../base/page/error.ts'
import type { PageLock } from '../../../base/page/lock.ts'
import { acquirePageLock, writeUnder } from '../../../base/page/lock.ts'
import type { BrowserStore } from '../../../base/page/shared-store.ts'
import { browserStoreOf, guardKeys } from '../../../base/page/shared-store.ts'
import { requestWebLock } from '../../../base/page/web-lock.ts'
import { abortable } from '../../../base/wait.ts'

/** A lock and a message channel for the mirrors that share a database. */
export interface Tabs<Message> {
  /**
   * Runs `fn` under the lock, in call order. Rejects if `signal` aborts first. `fn` must not write once `held` has
   * aborted, through `signal` or a lost lock. If `fn` rejects after a loss, it runs again. `hasLost` means that later
   * calls may have held the lock meanwhile. A fencing token is stored only after `prepare()`.
   */
  lead<Result> (
    fn: (held: AbortSignal, hasLost: boolean) => Promise<Result>, signal?: AbortSignal, prepare?: () => unknown
  ): Promise<Result>
  /** Calls `write()`, whose writes commit only under the lock with the signal `held`. */
  write (held: AbortSignal, write: () => Promise<void>): Promise<void>
  /** Broadcasts to all other mirrors. */
  post (message: Message): void
  close (): void
}

interface Queue {
  last: Promise<unknown>
}

interface Local extends Queue {
  readonly listeners: Set<(message: any) => void>
}

const locals = new WeakMap<object, Map<string, Local>>()

/** Runs `fn` when the earlier calls of the queue have finished. Rejects if `signal` aborts before that. */
function enqueue<Result> (queue: Queue, signal: AbortSignal | undefined, fn: () => Promise<Result>): Promise<Result> {
  return new Promise((resolve, reject) => {
    const { last } = queue
    queue.last = abortable(last, signal).then(fn).then(resolve, reject).then(() => last)
  })
}

/** The IndexedDB of a page or worker, which all tabs and workers of its site share. */
export function sharedStoreOf (db: AnyLevel): BrowserStore | undefined {
  // In test environments such as happy-dom, `locks` is null, and no other tabs exist.
  return 'isSecureContext' in globalThis && globalThis.navigator?.locks !== null ? browserStoreOf(db) : undefined
}

/**
 * Creates the lock and channel: across tabs for IndexedDB, and within this program for any other database. `keys` holds
 * the copy's prefixes and the fencing token's key, in the root database. `waitMs` is how long to wait for another page.
 */
export function tabsOf<Message> (
  db: AnyLevel, keys: { prefixes: string[], token: string }, onMessage: (message: Message) => void, waitMs?: number
): Tabs<Message> {
  const { prefix = '', db: parent } = db as { prefix?: string, db?: object }
  const store = sharedStoreOf(db)
  if (store !== undefined) {
    if (globalThis.navigator?.locks === undefined) {
      throw errorOf('LEVEL_NOT_SUPPORTED', 'A copy in IndexedDB needs Web Locks: use HTTPS, or memory-level')
    }
    const guard = guardKeys(store, keys.prefixes)
    const name = `quorum-level/live ${store.namePrefix}${store.location}${prefix}`
    const key = new TextEncoder().encode(keys.token)
    const channel = new BroadcastChannel(name)
    channel.onmessage = ({ data }) => { onMessage(data) }
    /** One call at a time asks for the lock. So calls keep their order after a loss, and other tabs get their turn. */
    const queue = { last: Promise.resolve() }
    /** The last failure to acquire the lock. Calls queued at that time waited too, and so share it. */
    let refusal: unknown
    return {
      lead (fn, signal, prepare) {
        const known = refusal
        return enqueue(queue, signal, async () => {
          if (refusal !== known) throw refusal
          for (let hasLost = false; ; hasLost = true) {
            let lock: PageLock | undefined
            let isRunning = false
            try {
              lock = await acquirePageLock(requestWebLock, name, signal, waitMs)
              await prepare?.()
              await lock.claim(guard, key, waitMs)
              lock.held.throwIfAborted()
              isRunning = true
              return await fn(lock.held, hasLost || lock.followsLoss)
            } catch (error) {
              if (lock?.isLost) continue
              if (!isRunning && !signal?.aborted) refusal = error
              throw error
            } finally {
              lock?.release()
            }
          }
        })
      },
      write: writeUnder,
      post: message => { channel.postMessage(message) },
      close: () => { channel.close() }
    }
  }
  const root = (prefix === '' ? db : parent) as object
  const byPrefix = locals.get(root) ?? new Map<string, Local>()
  const local = byPrefix.get(prefix) ?? { listeners: new Set(), last: Promise.resolve() }
  locals.set(root, byPrefix.set(prefix, local))
  local.listeners.add(onMessage)
  return {
    lead: (fn, signal) => enqueue(local, signal, () => {
      signal?.throwIfAborted()
      return fn(signal ?? new AbortController().signal, false)
    }),
    async write (held, write) {
      held.throwIfAborted()
      await write()
    },
    post (message) {
      for (const listener of local.listeners) if (listener !== onMessage) queueMicrotask(() => { listener(message) })
    },
    close: () => { local.listeners.delete(onMessage) }
  }
}
