import type { QueueDraft } from '../draft.ts'
import { STOPWATCH_MS } from '../storage.ts'
import type { Rate } from '../types.ts'

/** The rate window is divided into this many time buckets. Each stores only a count, and its last claim's time. */
const BUCKETS = 64

type Claimed = [time: number, count: number]

/**
 * The rate limit's sliding window: the claims of all workers in the last `perMs`. Time is measured by how much of the
 * stored key's TTL has elapsed, so wrong wall clocks do not matter.
 */
export class RateWindow {
  readonly #draft: QueueDraft
  readonly #rate: Rate
  readonly #now: number
  readonly #claims: Claimed[]

  private constructor (draft: QueueDraft, rate: Rate, now: number, claims: Claimed[]) {
    this.#draft = draft
    this.#rate = rate
    this.#now = now
    this.#claims = claims.filter(([time]) => time + rate.perMs > now)
  }

  static async read (draft: QueueDraft, rate: Rate): Promise<RateWindow> {
    const { storage: { rateKey, handle: { db } }, tx } = draft
    const [text, leftMs] = await Promise.all([draft.get(rateKey), tx.timeLeft(rateKey, { db, keyEncoding: 'utf8' })])
    if (text === undefined || leftMs === null) return new RateWindow(draft, rate, 0, [])
    return new RateWindow(draft, rate, STOPWATCH_MS - leftMs, JSON.parse(text))
  }

  /** How many jobs may be claimed now. */
  get room (): number {
    return this.#claims.reduce((room, [, count]) => room - count, this.#rate.max)
  }

  /** The time until another job may be claimed. */
  get waitMs (): number {
    return this.room > 0 ? 0 : (this.#claims[0] as Claimed)[0] + this.#rate.perMs - this.#now
  }

  record (count: number): void {
    const bucketOf = (time: number): number => Math.floor(time * BUCKETS / this.#rate.perMs)
    const last = this.#claims.at(-1)
    if (last === undefined || bucketOf(last[0]) < bucketOf(this.#now)) this.#claims.push([this.#now, count])
    else this.#claims.splice(-1, 1, [Math.max(last[0], this.#now), last[1] + count])
    // Write with the remaining TTL, so that the key's deadline, by which time is measured, does not move.
    this.#draft.put(this.#draft.storage.rateKey, JSON.stringify(this.#claims), STOPWATCH_MS - this.#now)
  }
}
