import { setTimeout as delay } from 'node:timers/promises'
import { CheckedMarker } from '../../store/leveldb/checked-marker.ts'
import { TableChecker } from '../../store/leveldb/checker.ts'
import { Damage } from '../../store/leveldb/format.ts'
import type { TablesSummary } from '../../store/leveldb/manifest-tail.ts'
import { corruptionError } from '../../store/store-error.ts'
import type { Pace } from '../../store/store-guard.ts'
import type { NativeStore } from './native-store.ts'
import { misreadKeys } from './read-check.ts'
import type { StoreWatch } from './store-watch.ts'

const RETRY_MS = { first: 1000, max: 600_000 }

export interface CheckedPart {
  /** Empty, or the prefix of a replicated sublevel. */
  readonly prefix: Uint8Array
  /** The directory of its node. */
  readonly directory: string
  warn (message: string): void
  onError (error: unknown): void
}

/**
 * Knows whether one replicated part of an open database is *checked*: no old version of a key lies above a newer one,
 * but for splits that the MANIFEST shows. If that is not known at the opening, it finds and heals such keys.
 */
export class StoreCheck {
  /** Resolves when the part is checked, or this has stopped. */
  readonly ended: Promise<void>
  readonly #part: CheckedPart
  readonly #watch: StoreWatch
  readonly #native: NativeStore
  readonly #location: string
  readonly #marker: CheckedMarker
  readonly #stop = new AbortController()
  #isChecked: boolean

  /** `earlier`: the tables at the opening before, if all splits since then are known. */
  constructor (
    part: CheckedPart, watch: StoreWatch, native: NativeStore, location: string, earlier: TablesSummary | null
  ) {
    this.#part = part
    this.#watch = watch
    this.#native = native
    this.#location = location
    this.#marker = new CheckedMarker(part.directory)
    const marked = this.#marker.read()
    this.#isChecked =
      [watch.tail.atOpening, earlier].some(tables => tables?.hasOverlap === false || tables?.fingerprint === marked)
    this.ended = this.#run()
  }

  /** Compares `get()` with iterators for all keys, and heals those that differ. */
  async compare (pace: Pace): Promise<void> {
    const watch = this.#watch
    const host = {
      location: this.#location,
      native: this.#native,
      withSnapshot: watch.withSnapshot.bind(watch),
      tables () {
        watch.assertOpen()
        watch.look()
        return watch.tail.tables.values()
      }
    }
    let count = 0
    await asCorruption(async () => {
      for await (const keys of misreadKeys(host, this.#part.prefix, pace)) {
        if (keys.length === 0) continue
        watch.assertOpen()
        for (const key of keys) watch.healer.add(key, [])
        await watch.healer.heal()
        count += keys.length
      }
    })
    if (count === 0) return
    this.#part.warn(
      `LevelDB's get() had a wrong value for ${count} of its keys in ${this.#location}. They are healed, ` +
        'but earlier reads of them may have been wrong: see "Split keys" in docs/guarantees.md'
    )
  }

  stop (): Promise<void> {
    this.#stop.abort()
    return this.ended
  }

  /** These tables have no split that is not healed. Saves the next opening its check. */
  mark (tables: TablesSummary | null): void {
    if (!this.#isChecked || tables === null) return
    try {
      this.#marker.write(tables)
    } catch (error) {
      this.#part.warn(`The next start has to check the store again: ${(error as Error).message}`)
    }
  }

  async #run (): Promise<void> {
    const { signal } = this.#stop
    const watch = this.#watch
    const needsCheck = !this.#isChecked
    if (needsCheck) watch.unchecked++
    for (let pauseMs = RETRY_MS.first; !signal.aborted; pauseMs = Math.min(2 * pauseMs, RETRY_MS.max)) {
      try {
        if (needsCheck) await this.#check(() => { signal.throwIfAborted() })
        await watch.healer.heal()
        this.#isChecked = true
        this.mark(watch.tail.atOpening)
        break
      } catch (error) {
        if (signal.aborted) break
        this.#part.onError(error)
        await Promise.allSettled([delay(pauseMs, undefined, { signal, ref: false })])
      }
    }
    if (needsCheck) watch.unchecked--
  }

  async #check (pace: Pace): Promise<void> {
    // LevelDB may abort the process on a damaged block.
    await asCorruption(async () => {
      const checker = new TableChecker(this.#location)
      for (const table of await checker.survey() ?? []) await checker.check(table, pace)
    })
    await this.compare(pace)
  }
}

async function asCorruption (check: () => Promise<void>): Promise<void> {
  try {
    await check()
  } catch (error) {
    throw error instanceof Damage ? corruptionError(error) : error
  }
}
