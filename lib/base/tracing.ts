/** Publishes calls with `node:diagnostics_channel`, and measures them. See "Tracing" in `docs/reference/stats.md`. */
import type { Meter, Meters } from './meter.ts'
import { currentMeter, setMeters } from './meter.ts'

// Not imported: clients and tables also run where these modules do not exist.
const diagnostics = globalThis.process?.getBuiltinModule?.('node:diagnostics_channel')
const asyncHooks = globalThis.process?.getBuiltinModule?.('node:async_hooks')

interface TracingChannel {
  readonly hasSubscribers: boolean
  tracePromise (fn: () => Promise<void>, context: object): PromiseLike<void>
}

interface MeterStorage {
  getStore (): Meter | undefined
  run<Result> (meter: Meter, work: () => Result): Result
}

/** One tracing channel. Callers check `hasSubscribers` first, so that an untraced call allocates nothing. */
export class CallChannel {
  readonly #channel: TracingChannel | undefined

  constructor (name: string) {
    this.#channel = diagnostics?.tracingChannel?.(`quorum-level:${name}`)
  }

  get hasSubscribers (): boolean { return this.#channel?.hasSubscribers === true }

  /** `onEnd` completes `context` before the subscribers learn of the end. Its argument is undefined after an error. */
  async publish<Result> (
    context: object, call: () => Promise<Result>, onEnd: (result: Result | undefined) => void
  ): Promise<Result> {
    let result: Result | undefined
    // Return nothing here: the channel would publish the result, which is user data.
    await this.#channel?.tracePromise(async () => {
      try {
        result = await call()
      } finally {
        onEnd(result)
      }
    }, context)
    return result as Result
  }
}

let storage: MeterStorage | undefined
/** The number of `CallMeter.run()` calls that have not ended. While it is 0, no code looks for a meter. */
let running = 0

const meters: Meters = {
  current: () => storage?.getStore(),
  share: (parents, work) => inContextOf(new CallMeter(parents), work)
}

function inContextOf<Result> (meter: Meter, work: () => Result): Result {
  storage ??= asyncHooks && new asyncHooks.AsyncLocalStorage<Meter>()
  return storage === undefined ? work() : storage.run(meter, work)
}

/** Adds up what one call costs, and reports the same to the calls that it is a part of. */
export class CallMeter implements Meter {
  /** 0 without a transaction; otherwise 1, plus the retries of all transactions. */
  attempts = 0
  rows = 0
  #parents: readonly Meter[]
  #waitedMs = 0
  #waits = 0
  #waitingSince = 0

  constructor (parents: readonly Meter[] = [currentMeter() ?? []].flat()) {
    this.#parents = parents
  }

  get waitedMs (): number {
    return this.#waitedMs + (this.#waits === 0 ? 0 : performance.now() - this.#waitingSince)
  }

  /** Makes this the current meter of `work`, and of all that it starts. */
  async run<Result> (work: () => Promise<Result>): Promise<Result> {
    if (running++ === 0) setMeters(meters)
    try {
      return await inContextOf(this, work)
    } finally {
      if (--running === 0) setMeters(undefined)
    }
  }

  /** Forgets the enclosing calls. Otherwise calls that each start the next would form an endless list. */
  end (): void {
    this.#parents = []
  }

  onWait (answer: Promise<unknown>): void {
    const onEnd = (): void => {
      this.#waitedMs = this.waitedMs
      this.#waitingSince = performance.now()
      this.#waits--
    }
    if (this.#waits++ === 0) this.#waitingSince = performance.now()
    answer.then(onEnd, onEnd)
    for (const parent of this.#parents) parent.onWait(answer)
  }

  onAttempt (isRetry: boolean): void {
    if (isRetry || this.attempts === 0) this.attempts++
    for (const parent of this.#parents) parent.onAttempt(isRetry)
  }

  onRow (): void {
    this.rows++
    for (const parent of this.#parents) parent.onRow()
  }
}
