/**
 * This folder has the utilities of all layers, such as `errors.ts` and `env.ts`. This file has shared helpers for
 * waiting and retrying. Their time comes from an `Environment`, so a simulator controls it.
 */
import { countWhile } from './binary-search.ts'
import { abortError } from './abort-error.ts'
import type { Environment, Timer } from './env.ts'

type Timers = Pick<Environment, 'setTimer'>

export interface WaitOptions {
  /** Rejects the wait with LEVEL_ABORTED. */
  readonly signal?: AbortSignal | undefined
  /** After this long, the wait resolves with false. Its timer keeps the process alive. */
  readonly timeoutMs?: number | undefined
}

interface Waiter<Item> {
  readonly item: Item
  readonly order: number
  position: number
  readonly resolve: (isDue: boolean) => void
  readonly reject: (error: unknown) => void
  readonly timer: Timer | undefined
  readonly unlisten: (() => void) | undefined
}

/** Callers that wait on one owner. Each wait ends when it is due, times out or is aborted, or when the owner ends. */
abstract class WaitQueue<Item> {
  protected readonly waiters = new Set<Waiter<Item>>()
  readonly #env: Timers
  readonly #onWait: () => void
  #added = 0
  #ended: Error | null = null

  /** `onWait` is called whenever a caller begins to wait. */
  constructor (env: Timers, onWait: () => void = () => {}) {
    this.#env = env
    this.#onWait = onWait
  }

  get size (): number { return this.waiters.size }

  /** Rejects the current waits. */
  rejectAll (error: Error): void {
    for (const waiter of this.waiters) this.remove(waiter).reject(error)
  }

  /** Rejects the current waits, and each later one that is not due at once. */
  end (error: Error): void {
    this.#ended ??= error
    this.rejectAll(error)
  }

  protected add (item: Item, position: number, { signal, timeoutMs }: WaitOptions): Promise<boolean> {
    return new Promise((resolve, reject) => {
      if (signal?.aborted === true) return reject(abortedBy(signal))
      if (this.#ended !== null) return reject(this.#ended)
      const unlisten = signal && onAbort(signal, () => { this.remove(waiter).reject(abortedBy(signal)) })
      const timer = timeoutMs === undefined
        ? undefined
        : this.#env.setTimer(() => { this.remove(waiter).resolve(false) }, timeoutMs)
      const waiter: Waiter<Item> = { item, position, resolve, reject, timer, unlisten, order: this.#added++ }
      this.insert(waiter)
      this.#onWait()
    })
  }

  protected insert (waiter: Waiter<Item>): void { this.waiters.add(waiter) }

  protected remove (waiter: Waiter<Item>): Waiter<Item> {
    this.waiters.delete(waiter)
    waiter.timer?.cancel()
    waiter.unlisten?.()
    return waiter
  }
}

/** Waits for arbitrary conditions. Each `check()` evaluates all of them: for many, use `PositionWaits`. */
export class Conditions extends WaitQueue<() => boolean> {
  /** Resolves with true once `condition` holds, now or at a `check()`. Rejects with what it throws. */
  async until (condition: () => boolean, options: WaitOptions = {}): Promise<boolean> {
    return condition() || await this.add(condition, 0, options)
  }

  /** Evaluates up to `count` conditions, oldest first. */
  check (count = Infinity): void {
    if (this.waiters.size === 0) return
    for (const waiter of this.waiters) {
      if (count-- === 0) return
      try {
        if (waiter.item()) this.remove(waiter).resolve(true)
      } catch (error) {
        this.remove(waiter).reject(error)
      }
    }
  }
}

/** Waits for a number that rises, such as a log position. `advance()` touches only the waits that are due. */
export class PositionWaits<Item = void> extends WaitQueue<Item> {
  /** The waits, sorted by position. Ended ones are removed once they are the majority. */
  #sorted: Array<Waiter<Item>> = []

  /** Resolves with true at the next `advance()` to `position` or beyond. `item` is passed to `reposition()`. */
  reach (position: number, item: Item, options: WaitOptions = {}): Promise<boolean> {
    return this.add(item, position, options)
  }

  /** Wakes the waits that are due, in the order of their calls. */
  advance (position: number): void {
    if ((this.#sorted[0]?.position ?? Infinity) > position) return
    const due = this.#sorted.splice(0, this.#countUpTo(position)).sort((a, b) => a.order - b.order)
    for (const waiter of due) if (this.waiters.has(waiter)) this.remove(waiter).resolve(true)
  }

  /** Gives each wait a new position. */
  reposition (positionOf: (item: Item, position: number) => number): void {
    for (const waiter of this.waiters) waiter.position = positionOf(waiter.item, waiter.position)
    this.#sorted = [...this.waiters].sort((a, b) => a.position === b.position ? 0 : a.position - b.position)
  }

  protected override insert (waiter: Waiter<Item>): void {
    super.insert(waiter)
    this.#sorted.splice(this.#countUpTo(waiter.position), 0, waiter)
  }

  protected override remove (waiter: Waiter<Item>): Waiter<Item> {
    super.remove(waiter)
    if (this.#sorted.length > 2 * this.size) this.#sorted = this.#sorted.filter(other => this.waiters.has(other))
    return waiter
  }

  #countUpTo (position: number): number {
    return countWhile(this.#sorted, waiter => waiter.position <= position)
  }
}

export interface RetryOptions {
  /** Whether to try again after this error. */
  readonly when: (error: Error & { readonly code?: unknown, readonly reason?: unknown }) => boolean
  /** Awaited before the next attempt: see `backoff()`. Default: no pause, for attempts that wait by themselves. */
  readonly pause?: (failures: number, signal: AbortSignal | undefined) => Promise<unknown>
  /** Stops further attempts, with LEVEL_ABORTED. A running attempt is awaited. */
  readonly signal?: AbortSignal | undefined
}

/** Calls `attempt` until it resolves, or rejects with an error that `when` does not accept. */
export async function retry<Result> (
  attempt: () => Result | Promise<Result>, { when, pause, signal }: RetryOptions
): Promise<Result> {
  for (let failures = 1; ; failures++) {
    if (signal?.aborted === true) throw abortedBy(signal)
    try {
      return await attempt()
    } catch (error) {
      if (typeof error !== 'object' || error === null || !when(error as Error)) throw error
    }
    await pause?.(failures, signal)
  }
}

/** A pause for `retry()` that doubles from `firstMs` up to `maxMs`. */
export function backoff (env: Timers, firstMs: number, maxMs: number): NonNullable<RetryOptions['pause']> {
  return (failures, signal) => sleep(env, Math.min(maxMs, firstMs * 2 ** (failures - 1)), signal)
}

/** Rejects with LEVEL_ABORTED as soon as `signal` aborts. */
export async function sleep (env: Timers, timeoutMs: number, signal?: AbortSignal): Promise<void> {
  await new Conditions(env).until(() => false, { timeoutMs, signal })
}

/** Settles like `promise`, or rejects with LEVEL_ABORTED as soon as `signal` aborts. */
export function abortable<Result> (promise: Promise<Result>, signal: AbortSignal | undefined): Promise<Result> {
  if (signal === undefined) return promise
  return new Promise((resolve, reject) => {
    const unlisten = onAbort(signal, () => { reject(abortedBy(signal)) })
    void promise.then(resolve, reject).finally(unlisten)
  })
}

export interface Timeout {
  readonly env: Timers
  readonly ms: number
  /** The time counts from when this signal aborts. Default: from now. */
  readonly after?: AbortSignal
  /** Makes the signal's reason, which also replaces the error that the function then rejects with. */
  readonly error?: () => Error
}

/** Runs `fn` with a signal that aborts with any of `parents`, at the timeout, and when `fn` has settled. */
export async function withSignal<Result> (
  parents: ReadonlyArray<AbortSignal | undefined>, fn: (signal: AbortSignal) => Promise<Result>, timeout?: Timeout
): Promise<Result> {
  const controller = new AbortController()
  const cleanups = parents.map(parent => parent && onAbort(parent, () => { controller.abort(parent.reason) }))
  let timeoutError: Error | undefined
  const startTimer = (): void => {
    const timer = timeout?.env.setTimer(() => {
      if (!controller.signal.aborted) controller.abort(timeoutError = timeout.error?.())
    }, timeout.ms)
    cleanups.push(() => timer?.cancel())
  }
  if (timeout?.after === undefined) startTimer()
  else cleanups.push(onAbort(timeout.after, startTimer))
  try {
    return await fn(controller.signal)
  } catch (error) {
    throw timeoutError ?? error
  } finally {
    for (const cleanup of cleanups) cleanup?.()
    controller.abort()
  }
}

/** Timers that keep no process alive. */
export function backgroundTimers (env: Timers): Timers {
  return { setTimer: (fn, delayMs) => env.setTimer(fn, delayMs, false) }
}

const listenersOf = new WeakMap<AbortSignal, Set<() => void>>()

/**
 * Calls `fn` when `signal` aborts, at once if it has. Returns a function that cancels this. All callers share one
 * listener per signal: an EventTarget takes linear time to add one, and Node.js warns of more than ten.
 */
export function onAbort (signal: AbortSignal, fn: () => void): () => void {
  if (signal.aborted) {
    fn()
    return () => {}
  }
  const listeners = listenersOf.get(signal) ?? new Set()
  if (listeners.size === 0) signal.addEventListener('abort', callListeners)
  listenersOf.set(signal, listeners.add(fn))
  return () => {
    if (listeners.delete(fn) && listeners.size === 0) signal.removeEventListener('abort', callListeners)
  }
}

function callListeners (this: AbortSignal): void {
  for (const fn of listenersOf.get(this) ?? []) fn()
}

const nextTurns = new WeakMap<Environment, Promise<void>>()

/** Resolves in the next turn of the event loop. All calls of one turn share a promise, and so keep their order. */
export async function nextTurnOf (env: Environment): Promise<void> {
  let nextTurn = nextTurns.get(env)
  if (nextTurn === undefined) {
    nextTurn = new Promise(resolve => { env.nextTurn(resolve) })
    nextTurns.set(env, nextTurn)
    void nextTurn.then(() => nextTurns.delete(env))
  }
  await nextTurn
}

function abortedBy (signal: AbortSignal): Error {
  return abortError('The wait was aborted by its signal', signal.reason)
}
