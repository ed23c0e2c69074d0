/** An exclusive lock among the pages and workers of a site, for writes to IndexedDB. See `spec/pages.md`. */
import { abortable, onAbort } from '../wait.ts'
import { errorOf, withStoreCode } from './error.ts'
import type { BrowserStore, Fence, Fenced } from './shared-store.ts'
import { FENCED, storeToken } from './shared-store.ts'
import { FROZEN_LOCK, pageResumed, pageRunning, unlessBlocked } from './suspension.ts'

/** How often a waiting page looks whether the holder is frozen. */
const LOOK_MS = 1000

/** Resolves when the browser grants the lock, and keeps it until it is released. Rejects if `held` aborts first. */
export type LockRequest = (name: string, lock: PageLock) => Promise<void>

/** The fences of each lock, by its signal `held`. */
const fencesOf = new WeakMap<AbortSignal, Fence[]>()

/** The options for a write under a lock, which then commits only while that is held. Undefined for other signals. */
export function fenced (held: AbortSignal): Fenced | undefined {
  const fences = fencesOf.get(held)
  return fences && { [FENCED]: { held, fences } }
}

/** One request for a lock, and then the time for which it is held. */
export class PageLock {
  readonly #controller = new AbortController()
  /** Aborts when the lock is lost or released, or with the signal of its request. */
  readonly held = this.#controller.signal
  readonly released: Promise<void>
  /** Whether it was taken away, or the page was suspended. */
  isLost = false
  #resolve = (): void => {}

  /** If `signal` is that of another lock, a write needs both. */
  constructor (signal: AbortSignal | undefined) {
    fencesOf.set(this.held, [...(signal && fencesOf.get(signal)) ?? []])
    this.released = new Promise(resolve => { this.#resolve = resolve })
    const unlisten = [
      signal && onAbort(signal, () => { this.#controller.abort(signal.reason) }), onAbort(pageRunning(), this.onLost)
    ]
    void this.released.then(() => { for (const each of unlisten) each?.() })
  }

  readonly onLost = (): void => {
    this.isLost ||= !this.held.aborted
    this.release()
  }

  release (): void {
    this.#controller.abort(errorOf('LEVEL_STORE_FAILED', 'This page no longer has the lock of its database'))
    this.#resolve()
  }

  /** Stores a new fencing token under `key`, after which no earlier holder can write. Resolves early if it is lost. */
  async claim (store: BrowserStore, key: Fence['key'], waitMs?: number): Promise<void> {
    const fences = fencesOf.get(this.held) as Fence[]
    if (fences.some(fence => fence.key === key)) return
    const fence = { key, token: crypto.getRandomValues(new Uint8Array(8)), onLost: this.onLost }
    try {
      this.held.throwIfAborted()
      await unlessBlocked(abortable(storeToken(store, fence), this.held), waitMs)
      fences.push(fence)
    } catch (error) {
      // A full store must still be read and emptied. The lock then rests on the browser's word alone.
      if (!this.isLost && (error as Error).name !== 'QuotaExceededError') throw this.held.reason ?? withStoreCode(error)
    }
  }
}

/** A suspended page neither holds a lock nor waits for one. Rejects with LEVEL_TIMEOUT after `waitMs`. */
export async function acquirePageLock (
  request: LockRequest, name: string, signal?: AbortSignal, waitMs?: number
): Promise<PageLock> {
  for (;;) {
    while (pageResumed()) await abortable(pageResumed() as Promise<void>, signal)
    const lock = new PageLock(signal)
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

/** Chromium may grant a lock to a page at the moment when it freezes. That page cannot release it, so it is taken. */
export const requestWebLock: LockRequest = async (name, { held: signal, released, onLost }) => {
  let timer: ReturnType<typeof setInterval> | undefined
  await new Promise<void>((resolve, reject) => {
    const ask = (options: LockOptions): void => {
      let isGranted = false
      navigator.locks.request(name, options, () => {
        isGranted = true
        resolve()
        return released
      }).catch((error: unknown) => { isGranted ? onLost() : reject(error) })
    }
    const look = async (): Promise<void> => {
      const { held = [] } = await navigator.locks.query()
      const holder = held.find(each => each.name === name)?.clientId
      const isFrozen = held.some(each => each.name === FROZEN_LOCK && each.clientId === holder)
      if (isFrozen && timer !== undefined && !signal.aborted) ask({ steal: true })
    }
    ask({ signal })
    timer = setInterval(() => { look().catch(reject) }, LOOK_MS)
  }).finally(() => {
    clearInterval(timer)
    timer = undefined
  })
}
