import { Semaphore } from '../../base/semaphore.ts'
import { abortable } from '../../base/wait.ts'
import type { Handle } from '../handle/handle.ts'

/** Of 1,024 handles of a client, its transactions and their iterators may take half, and the program needs some. */
const LISTINGS_MAX = 128

const semaphores = new WeakMap<object, Semaphore>()

/** Runs `work`, which holds an iterator across its transactions. On a client, it first waits for its turn. */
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
