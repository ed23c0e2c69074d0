/** Asks for a Web Lock, and takes it from a holder that does not run any more. See `spec/pages.md`, "Takeover". */
import type { LockRequest } from './lock.ts'
import { lostWrites } from './lock.ts'
import { FROZEN_LOCK } from './suspension.ts'

/** A shared lock with which a page declares that it answers pings and checks fencing tokens. */
const FENCED_LOCK = 'quorum-level fenced'
/** A shared lock with which a page declares that it could not store its token. */
const UNFENCED_LOCK = 'quorum-level unfenced'
/** How often a waiting page checks the holder. */
const CHECK_MS = 1000
/** A holder counts as stopped after this many consecutive unanswered pings. */
const PINGS_MAX = 5

/** Names the lock that protects a visible page from losing `name` for unanswered pings. */
export const visibleLockOf = (name: string): string => `quorum-level/visible ${name}`

export const requestWebLock: LockRequest = async (name, { held: signal, released, unfenced, onLost }) => {
  const { locks } = navigator
  const declare = (fact: string): Promise<unknown> =>
    Promise.allSettled([locks.request(fact, { mode: 'shared' }, () => released)])
  // Safari 15.2 and 15.3 have Web Locks, but no BroadcastChannel.
  const channel = globalThis.BroadcastChannel && new BroadcastChannel(`${name} pings`)
  let isGranted = false
  let pings = 0
  /** The holder at the last ping. */
  let pinged: string | undefined
  let timer: ReturnType<typeof setInterval> | undefined
  if (channel) {
    channel.onmessage = ({ data: isPing }) => {
      if (!isPing) pings = 0
      else if (isGranted) channel.postMessage(false)
    }
    // Under Node.js, the channel would keep the process alive.
    ;(channel as { unref?: () => void }).unref?.()
    void declare(FENCED_LOCK)
    void unfenced.then(() => declare(UNFENCED_LOCK))
    void released.then(() => { channel.close() })
  }

  const check = async (): Promise<void> => {
    const { held = [], pending = [] } = await locks.query()
    const has = (client: LockInfo, fact: string): boolean =>
      held.some(each => each.name === fact && each.clientId === client.clientId)
    const holder = held.find(each => each.name === name)
    if (holder === undefined || isGranted || signal.aborted) return
    const isShown = globalThis.document?.visibilityState !== 'hidden'
    // The next holder must store a token of its own, or that of the stopped one would stay valid.
    const isFenced = !has(holder, UNFENCED_LOCK) &&
      [holder, ...pending].every(each => each.name !== name || has(each, FENCED_LOCK))
    // Wait longer after each lost write, or two busy pages would steal the lock from each other forever.
    const isStopped = pings >= PINGS_MAX * (1 + lostWrites) && pinged === holder.clientId
    pinged = holder.clientId
    pings = isShown && isFenced && !has(holder, visibleLockOf(name)) ? pings + 1 : 0
    if (has(holder, FROZEN_LOCK) || (isStopped && pings > 0)) {
      // The stolen lock is released at once, so that the requests keep their order.
      await Promise.allSettled([locks.request(name, { steal: true }, () => {})])
    } else if (pings > 0) channel?.postMessage(true)
  }

  await new Promise<void>((resolve, reject) => {
    locks.request(name, { signal }, () => {
      isGranted = true
      resolve()
      return released
    }).catch((error: unknown) => { isGranted ? onLost() : reject(error) })
    timer = setInterval(() => { check().catch(reject) }, CHECK_MS)
  }).finally(() => { clearInterval(timer) })
}
