/**
 * Handles a program's override of `_close()` that rejects. abstract-level then reports the database as open, but any
 * call on a LevelDB that has closed crashes the process, and classic-level cannot be asked whether it has.
 */
import type { PrivateLevel } from '../../database/private-api.ts'
import { handleKeyOf } from './native-store.ts'

/**
 * Detects whether LevelDB may have closed, by watching accesses to classic-level's native handle. Closing needs that
 * handle, so without an access it is still open.
 */
export function watchNativeCalls (root: PrivateLevel): { readonly mayHaveClosed: boolean, stop (): void } {
  const key = handleKeyOf(root)
  if (key === undefined) return { mayHaveClosed: true, stop () {} }
  const descriptor = Object.getOwnPropertyDescriptor(root, key) as PropertyDescriptor
  const calls = { mayHaveClosed: false, stop () { Reflect.defineProperty(root, key, descriptor) } }
  const get = (): unknown => {
    calls.mayHaveClosed = true
    return descriptor.value
  }
  calls.mayHaveClosed = !Reflect.defineProperty(root, key, { get })
  return calls
}

/**
 * Makes the pending `db.close()` reject, but with the status 'closed'. Only throwing from a 'closed' listener can do
 * that.
 */
export function rejectOnceClosed (root: PrivateLevel, cause: unknown): void {
  if (root.status !== 'closing') return
  const reject = (): never => {
    throw Object.assign(new Error('Database failed to close cleanly', { cause }), { code: 'LEVEL_DATABASE_NOT_CLOSED' })
  }
  root.once('closed', reject)
  // A close after a failed `postopen` hook emits no event.
  root.once('opening', () => { root.removeListener('closed', reject) })
}
