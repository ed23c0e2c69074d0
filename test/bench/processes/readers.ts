/** What a service does beside its writes: it lists a few entries again and again. */
import { freshKey } from './entries.ts'
import type { Level } from './level.ts'

export interface ReaderMethods {
  /** Each range begins at a random key and has no upper bound, so it often covers the newest writes. */
  startReading (rangesPerSecond: number): void
  /** Resolves with the number of ranges that were read. */
  stopReading (): Promise<number>
}

const entriesPerRange = 10

export function readerMethods (db: Level): ReaderMethods {
  let stop = async (): Promise<number> => 0
  return {
    startReading (rangesPerSecond) {
      const reads: Array<Promise<unknown>> = []
      const timer = setInterval(() => {
        reads.push(db.iterator({ gte: freshKey(), limit: entriesPerRange }).all())
      }, 1000 / rangesPerSecond)
      stop = async () => {
        clearInterval(timer)
        await Promise.all(reads)
        return reads.length
      }
    },
    stopReading: () => stop()
  }
}
