/**
 * Everything that the replicator takes from the outside world beside its store and its network.
 * A simulator passes its own, with a virtual clock and seeded randomness.
 */
export interface Environment {
  /** Monotonic milliseconds. */
  now (): number
  /** The wall clock, in milliseconds; it may jump. */
  wall (): number
  /**
   * Calls `fn` once after `delayMs`, which may be arbitrarily large. Keeps the process alive by default. A polling
   * timer passes `idleMs`: how long it would find nothing to do, and so how far a simulator may postpone it.
   */
  setTimer (fn: () => void, delayMs: number, keepsAlive?: boolean, idleMs?: () => number): Timer
  /** Calls `fn` when the current turn of the event loop is over. */
  nextTurn (fn: () => void): void
  /** Unpredictable bytes, for ids. */
  randomBytes (length: number): Uint8Array
}

export interface Timer {
  cancel (): void
}

/** The simulations that are running. Virtual time does not wait for other threads, so no work may go to them then. */
export const simulations = { running: 0 }

const nextTurn: (fn: () => void) => void = typeof setImmediate === 'function'
  ? (fn) => { setImmediate(fn) }
  : viaMessageChannel()

/** With a longer delay, `setTimeout` fires immediately. */
export const TIMEOUT_MAX_MS = 2 ** 31 - 1

/** Lets the process exit while `timer` is pending. In browsers and Electron's renderers, a timer is only a number. */
export function unrefTimer<T> (timer: T): T {
  (timer as { unref?: () => void }).unref?.()
  return timer
}

export const realEnvironment: Environment = {
  now: () => performance.now(),
  wall: () => Date.now(),
  setTimer (fn, delayMs, keepsAlive = true) {
    let timer: ReturnType<typeof setTimeout>
    const wait = (leftMs: number): void => {
      timer =
        leftMs > TIMEOUT_MAX_MS ? setTimeout(wait, TIMEOUT_MAX_MS, leftMs - TIMEOUT_MAX_MS) : setTimeout(fn, leftMs)
      if (!keepsAlive) unrefTimer(timer)
    }
    // Node.js prints a warning for a negative delay.
    wait(Math.max(0, delayMs))
    return { cancel () { clearTimeout(timer) } }
  },
  nextTurn,
  randomBytes: (length) => crypto.getRandomValues(new Uint8Array(length))
}

// Browsers have no setImmediate, and their setTimeout waits 4 ms when nested.
function viaMessageChannel (): (fn: () => void) => void {
  if (typeof MessageChannel !== 'function') return (fn) => { setTimeout(fn, 0) }

  const queue: Array<() => void> = []
  const channel = new MessageChannel()
  channel.port1.onmessage = () => queue.shift()?.()
  // WebKit drops a page's messages in the back/forward cache, so resend them. Duplicates are harmless.
  globalThis.addEventListener?.('pageshow', () => { queue.forEach(() => { channel.port2.postMessage(null) }) }, true)

  return (fn) => {
    queue.push(fn)
    channel.port2.postMessage(null)
  }
}
