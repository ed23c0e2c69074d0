/** The Web Lock of a node, which is not taken from a visible page. See `spec/pages.md`, "Takeover". */
import type { LockRequest } from './lock.ts'
import { requestWebLock, visibleLockOf } from './web-lock.ts'

/** A page that shows a dialog cannot answer pings, so it declares in advance that it is visible. */
export const requestNodeLock: LockRequest = async (name, lock) => {
  await requestWebLock(name, lock)
  const { document } = globalThis
  // A worker has no document, and test environments define only parts of one.
  if (document?.removeEventListener === undefined) return
  let withdraw = (): void => {}
  const declare = (): void => {
    withdraw()
    if (document.visibilityState !== 'visible') return
    const withdrawn = new Promise<void>(resolve => { withdraw = resolve })
    // If the browser refuses this, the page only counts as hidden.
    void Promise.allSettled([navigator.locks.request(visibleLockOf(name), { mode: 'shared' }, () => withdrawn)])
  }
  declare()
  document.addEventListener('visibilitychange', declare, { capture: true })
  void lock.released.then(() => {
    withdraw()
    document.removeEventListener('visibilitychange', declare, { capture: true })
  })
}
