import type { Timer } from '../../base/env.ts'
import { isShortage } from '../../base/shortage.ts'
import { allowsLocalRecords } from '../../core/model/level.ts'
import { progressKey } from '../../store/layout.ts'
import type { ProgressRecord } from '../../store/scrub-records.ts'
import { decodeProgress, encodeProgress } from '../../store/scrub-records.ts'
import { nonFatalError, storeError } from '../../store/store-error.ts'
import type { ScrubHost } from './host.ts'
import type { ScrubJobs } from './jobs.ts'

/** A change is stored within this time, or a tenth of the scrub interval if that is less. */
const SAVE_MS = 60_000

/** A time on the monotonic clock (`at`), for ages, and on the wall clock (`startedAt`), which survives restarts. */
export interface Instant {
  readonly at: number
  readonly startedAt: number
}

/** Persists the progress of scrubs. After a crash, the unsaved work is repeated. */
export class ScrubProgress {
  /** The background comparison that this node has begun and not finished. All keys before `next` were compared. */
  pass: { readonly began: Instant, readonly next: Uint8Array } | null = null
  readonly #host: ScrubHost
  readonly #jobs: ScrubJobs
  #since: Instant | null = null
  #tables: Instant | null = null
  #compared: Instant | null = null
  /** Set while there are unsaved changes. */
  #timer: Timer | null = null
  #saving: Promise<void> = Promise.resolve()

  constructor (host: ScrubHost, jobs: ScrubJobs) {
    this.#host = host
    this.#jobs = jobs
  }

  start (record: Uint8Array | undefined): void {
    const { env } = this.#host
    const [now, wall] = [env.now(), env.wall()]
    // A time in the future, after the clock was set back, counts as now.
    const instant = (time: number): Instant => ({ at: now - Math.max(0, wall - time), startedAt: Math.min(time, wall) })
    const stored = record === undefined ? null : decodeProgress(record)
    this.#since = instant(stored?.since ?? wall)
    if (stored === null) return
    const { tablesAt, comparedAt, pass } = stored
    this.#tables = tablesAt === null ? null : instant(tablesAt)
    this.#compared = comparedAt === null ? null : instant(comparedAt)
    this.pass = pass === null ? null : { began: instant(pass.startedAt), next: pass.next }
  }

  /** The time since the last complete table check began. */
  get tablesAgeMs (): number { return this.#ageOf(this.#tables) }

  /** The time since the last complete comparison began. */
  get comparisonAgeMs (): number { return this.#ageOf(this.#compared) }

  /** All tables and data were checked at this time or later; null if they never were. */
  get checkedAt (): number | null {
    const [tables, compared] = [this.#tables, this.#compared]
    return tables === null || compared === null ? null : Math.floor(Math.min(tables.startedAt, compared.startedAt))
  }

  /** Saves when the first scrub became due, so that restarts cannot hide an overdue scrub. */
  onDue (): void { if (this.#tables === null) this.#saveSoon() }

  onTablesChecked (began: Instant): void {
    this.#tables = later(this.#tables, began)
    this.#saveSoon()
  }

  onStep (began: Instant, next: Uint8Array): void {
    this.pass = { began, next }
    this.#saveSoon()
  }

  onCompared (began: Instant): void {
    this.#compared = later(this.#compared, began)
    if (this.pass !== null && this.pass.began.at <= began.at) this.pass = null
    this.#saveSoon()
  }

  /** Saves pending changes if `isOrderly` (the node has not failed). Call it after all jobs have ended. */
  async end (isOrderly: boolean): Promise<void> {
    this.#timer?.cancel()
    if (this.#timer !== null && isOrderly) this.#save()
    await this.#saving
  }

  #ageOf (instant: Instant | null): number {
    const now = this.#host.env.now()
    return now - ((instant ?? this.#since)?.at ?? now)
  }

  #saveSoon (): void {
    const { scrubIntervalMs } = this.#host.settings
    if (scrubIntervalMs === Infinity) return
    this.#timer ??= this.#jobs.timers.setTimer(() => {
      if (!this.#jobs.signal.aborted) this.#save()
    }, Math.min(SAVE_MS, scrubIntervalMs / 10))
  }

  #save (): void {
    this.#timer = null
    if (!allowsLocalRecords(this.#host.core()?.knownView ?? null)) return
    const { pass } = this
    const record: ProgressRecord = {
      since: this.#since?.startedAt ?? this.#host.env.wall(),
      tablesAt: this.#tables?.startedAt ?? null,
      comparedAt: this.#compared?.startedAt ?? null,
      pass: pass === null ? null : { startedAt: pass.began.startedAt, next: pass.next }
    }
    const value = encodeProgress(record)
    this.#saving = this.#saving
      .then(() => this.#write(value))
      .catch((cause: unknown) => { this.#onSaveFailed(cause) })
  }

  /** Postpones the write on a full disk, since its failure would stop a node that can still serve reads. */
  async #write (value: Uint8Array): Promise<void> {
    const { room, store } = this.#host
    if (await room?.isFull() !== true) await store.batch([{ type: 'put', key: progressKey, value }], { sync: false })
    else if (!this.#jobs.signal.aborted) this.#saveSoon()
  }

  /**
   * Retries after a shortage of descriptors or memory, which writes nothing. Other errors fail the node, since the
   * store's log may be torn.
   */
  #onSaveFailed (cause: unknown): void {
    const what = 'The progress of a scrub could not be stored'
    if (!isShortage(cause)) return this.#host.fail(storeError(what, cause))
    this.#host.report(nonFatalError(what, cause))
    if (!this.#jobs.signal.aborted) this.#saveSoon()
  }
}

function later (known: Instant | null, { at, startedAt }: Instant): Instant {
  return known !== null && known.at > at ? known : { at, startedAt }
}
