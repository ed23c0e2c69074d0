import type { Pace } from './host.ts'

/** Shorter pauses are added up: a timer for each small read would cost more than the read. */
const PAUSE_MIN_MS = 20

export const fullSpeed: Pace = () => {}

/** Throttles a reader to a byte rate, which may change between reads. */
export function paceOf (bytesPerSecond: () => number, pause: (ms: number) => Promise<void>): Pace {
  let owedMs = 0
  return async bytes => {
    owedMs += 1000 * bytes / bytesPerSecond()
    if (owedMs < PAUSE_MIN_MS) return
    const ms = owedMs
    owedMs = 0
    await pause(ms)
  }
}
