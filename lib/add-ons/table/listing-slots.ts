import { Semaphore } from '../../base/semaphore.ts'
import { abortable } from '../../base/wait.ts'
import type { Handle } from '../handle/handle.ts'

/** A client's handles are limited. Transactions and their iterators may use half, and the application needs some. */
const LISTINGS_MAX = 128

const semaphores = new WeakMap<object, Semaphore>()

/** Runs `work`, which holds an iterator across transactions. A client runs at most `LISTINGS_MAX` concurrently. */
export async function withListingSlot<Result> (
  { db, isClient }: Handle, signal: AbortSignal | undefined, work: () => Promise<Result>
): Promise<Result> {
  if (!isClient) return await work()
  const semaphore = semaphores.get(db) ?? new Semaphore(LISTINGS_MAX)
  semaphores.set(db, semaphore)
  let release = (): void => {}
  try {
    await abortable(new Promise<void>(resolve => { release = semaphore.acquire(resolve) }), signal)
    return await work()
  } finally {
    release()
  }
}
