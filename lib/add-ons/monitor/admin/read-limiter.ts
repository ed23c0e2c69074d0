import { Semaphore } from '../../../base/semaphore.ts'
import type { Lines } from './job.ts'
import { adminLimits } from './protocol.ts'

/**
 * Limits the reads of the store that one data token has under way. The size of a value is known only after its read,
 * so a burst of requests would else fill the memory, and block the event loop while all values are encoded.
 */
export class ReadLimiter {
  readonly #turns = new Semaphore(adminLimits.dataTokenReads)

  /** No step of `lines` may wait for anything but the store. A reply that waits for its client holds no turn. */
  async * limit (lines: Lines, signal: AbortSignal): Lines {
    try {
      for (;;) {
        let release = (): void => {}
        await new Promise<void>(resolve => { release = this.#turns.ask(resolve) })
        if (signal.aborted) release()
        signal.throwIfAborted()
        const { done, value } = await lines.next().finally(release)
        if (done === true) return value
        yield value
      }
    } finally {
      await lines.return({})
    }
  }
}
