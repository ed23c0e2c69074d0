/**
 * This folder lets a site's pages and workers share an IndexedDB store. This file has their exclusive lock, built on
 * `web-lock.ts` or `indexeddb-lock.ts`. `shared-store.ts` fences writes with its token, and `suspension.ts` detects
 * frozen pages. See `spec/pages.md`.
 */
import { abortable, onAbort } from '../wait.ts'
import { errorOf, withStoreCode } from './error.ts'
import type { Fence, KeyGuard } from './shared-store.ts'
import { pageResumed, pageRunning, unlessBlocked } from './suspension.ts'

/** Resolves when the browser grants the lock, and keeps it until it is released. Rejects if `held` aborts first. */
export type LockRequest = (name: string, lock: PageLock) => Promise<void>

/** Maps each lock's `held` signal to the lock. */
const locks = new WeakMap<AbortSignal, PageLock>()

/** How many writes of this page have failed because their lock was taken, without a suspension. */
export let lostWrites = 0

/**
 * The only way to write to a shared store. The writes commit only while the lock of `held` is held. Throws unless that
 * lock has claimed the store.
 */
export async function writeUnder (held: AbortSignal | undefined, write: () => Promise<void>): Promise<void> {
  const lock = held && locks.get(held)
  if (lock?.guard === undefined) throw held?.reason ?? notHeldError()
  await lock.guard.write(lock, write).catch((error: { code?: unknown }) => {
    if (error?.code === 'LEVEL_STORE_FAILED' && lock.held.aborted && !lock.running.aborted) lostWrites++
    throw error
  })
}

function notHeldError (): Error {
  return errorOf('LEVEL_STORE_FAILED', 'This page does not have the lock of its database')
}

/** One request for a lock, and then the time for which it is held. */
export class PageLock {
  readonly #controller = new AbortController()
  /** Aborts when the lock is lost or released, or with the signal of its request. */
  readonly held = this.#controller.signal
  /** Aborts when the page is first suspended after requesting this lock. */
  readonly running = pageRunning()
  readonly released: Promise<void>
  /** Resolves if the store is too full for the fencing token. */
  readonly unfenced: Promise<void>
  readonly fences: Fence[]
  /** The guard of the keys that this lock has claimed. */
  guard: KeyGuard | undefined
  /** Whether the lock was stolen, or the page was suspended. */
  isLost = false
  /** Whether an earlier request of the same call was lost. */
  followsLoss = false
  #resolve = (): void => {}
  #onUnfenced = (): void => {}

  /** If `signal` belongs to another lock, writes need both locks. */
  constructor (signal: AbortSignal | undefined) {
    locks.set(this.held, this)
    this.fences = [...(signal && locks.get(signal)?.fences) ?? []]
    this.unfenced = new Promise(resolve => { this.#onUnfenced = resolve })
    this.released = new Promise(resolve => { this.#resolve = resolve })
    const unlisten = [
      signal && onAbort(signal, () => { this.#controller.abort(signal.reason) }), onAbort(this.running, this.onLost)
    ]
    void this.released.then(() => { for (const each of unlisten) each?.() })
  }

  readonly onLost = (): void => {
    this.isLost ||= !this.held.aborted
    this.release()
  }

  release (): void {
    this.#controller.abort(notHeldError())
    this.#resolve()
  }

  /**
   * Stores a new fencing token under `key`, after which no earlier holder can write. Resolves early if the lock is
   * lost.
   */
  async claim (guard: KeyGuard, key: Fence['key'], waitMs?: number): Promise<void> {
    if (this.guard !== undefined) return
    const fence = { key, token: crypto.getRandomValues(new Uint8Array(8)), onLost: this.onLost }
    const isStored = async (token?: Uint8Array): Promise<boolean> => {
      this.held.throwIfAborted()
      const storing = abortable(guard.setToken(key, token), this.held)
      return await unlessBlocked(storing, waitMs).then(() => true, (error: Error) => {
        if (error.name === 'QuotaExceededError') return false
        throw error
      })
    }
    try {
      if (await isStored(fence.token)) this.fences.push(fence)
      else {
        // A full store must still be read and emptied, so continue without fencing.
        this.#onUnfenced()
        await isStored()
      }
      this.guard = guard
    } catch (error) {
      if (!this.isLost) throw this.held.reason ?? withStoreCode(error)
    }
  }
}

/** A suspended page neither holds a lock nor waits for one. Rejects with LEVEL_TIMEOUT after `waitMs`. */
export async function acquirePageLock (
  request: LockRequest, name: string, signal?: AbortSignal, waitMs?: number
): Promise<PageLock> {
  for (let followsLoss = false; ; followsLoss = true) {
    while (pageResumed()) await abortable(pageResumed() as Promise<void>, signal)
    const lock = Object.assign(new PageLock(signal), { followsLoss })
    try {
      await unlessBlocked(request(name, lock), waitMs)
      lock.held.throwIfAborted()
      return lock
    } catch (error) {
      lock.release()
      signal?.throwIfAborted()
      if (!lock.isLost) throw withStoreCode(error)
    }
  }
}
