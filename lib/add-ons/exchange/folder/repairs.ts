/**
 * Decides when a site rewrites data that the folder has lost. A missing file may only be late, and every site sees the
 * same gap, so its author goes first, and the others wait much longer.
 */
import type { Vector } from '../model/vector.ts'
import { covers, intersection } from '../model/vector.ts'
import type { DeltaCatalog, CatalogView } from './catalog.ts'
import type { StoredDelta } from './entry.ts'
import { memo } from './memo.ts'
import type { DeliveryTimeout } from './delivery-timeout.ts'
import { DELIVERY_MS_MAX } from './delivery-timeout.ts'
import { commonSince, reachOf } from './plan.ts'

/** The site that wrote a lost or damaged file waits one to five times this many intervals before repairing it. */
const WRITER_INTERVALS = 5
/** Other sites wait one to five times this many intervals, unless a sync tool delays files. */
const TAKEOVER_INTERVALS = 60
/** `flush()` waits the shorter of these times for missing files, or longer if files have been late. */
const [FLUSH_INTERVALS, FLUSH_MS_MAX] = [10, 10_000]
/** A repair may have been needless if files were only late, so the wait before the next is multiplied by this. */
const BACKOFF = 8

/** The folder's problems that this site has the data to repair. */
interface Damage {
  /** The versions at this site that have ever been in the folder. */
  readonly published: Vector
  /** Deltas marked as damaged that are intact here, or covered by other deltas. */
  readonly marked: readonly StoredDelta[]
  /** The `since` of a delta that repairs everything. */
  readonly since: Vector
}

export class Repairs {
  readonly #catalog: DeltaCatalog
  readonly #timeout: DeliveryTimeout
  /** When each lost or marked delta was first noticed. */
  #noticed = new Map<StoredDelta, number>()
  /** The versions that the folder once had and no longer covers, and when that was first noticed. */
  #gap: { readonly vector: Vector, readonly since: number } | null = null
  /** Staggers the waits of different sites. Redrawn after each repair. */
  #jitter: number
  #backoff = { factor: 1, until: 0 }
  readonly #damage = memo((vector: Vector, { deltas, reach }: CatalogView, published: Vector): Damage => {
    const isMarked = deltas.some(({ entry }) => entry.isMarked)
    const soundReach = isMarked ? reachOf(deltas.filter(({ isSound }) => isSound)) : reach
    // Replace even a redundant marked delta: a site that cannot read its header cannot know that it is redundant.
    const isNeeded = (delta: StoredDelta): boolean => delta.entry.isMarked || !covers(soundReach, delta.vector)
    const unsound = deltas.filter(delta =>
      !delta.isSound && !delta.isReplaced && covers(vector, delta.vector) && isNeeded(delta))
    return {
      published: intersection(vector, published),
      marked: unsound.filter(delta => delta.isUsable || covers(soundReach, delta.vector)),
      since: commonSince(soundReach, unsound)
    }
  })

  readonly #covers = memo(covers)

  constructor (catalog: DeltaCatalog, timeout: DeliveryTimeout) {
    this.#catalog = catalog
    this.#timeout = timeout
    this.#jitter = timeout.random()
  }

  /** Since when the folder has lacked data that it once had, and that this site has; null if it does not. */
  get missingSince (): number | null { return this.#gap?.since ?? null }

  /** The `since` of the delta that a site with this vector should write now to repair the folder; null if none. */
  next (vector: Vector, isUrgent: boolean): Vector | null {
    const { view, listedAt: now } = this.#catalog
    const { published, marked, since } = this.#damage(vector, view, this.#catalog.published)
    const lost = view.lost.filter(delta => covers(vector, delta.vector))
    this.#noticed = new Map([...lost, ...marked].map(delta => [delta, this.#noticed.get(delta) ?? now]))
    // Restart the timer if the old gap has closed and another has opened.
    if (this.#covers(view.reach, published)) this.#gap = null
    else if (this.#gap === null || covers(view.reach, this.#gap.vector)) this.#gap = { vector: published, since: now }
    if (this.#gap === null && this.#noticed.size === 0) return null

    const timeout = this.#timeout
    const { intervalMs } = timeout
    const spread = 1 + 4 * this.#jitter
    const backoff = now < this.#backoff.until ? this.#backoff.factor : 1
    const longestMs = DELIVERY_MS_MAX * (1 + this.#jitter)
    const waitOf = (baseMs: number): number => Math.min(longestMs, baseMs * spread * backoff)
    const ageOf = (delta: StoredDelta): number => now - (this.#noticed.get(delta) as number)

    if (lost.some(delta => isUrgent || ageOf(delta) >= WRITER_INTERVALS * intervalMs * spread)) return since
    const markerMs = waitOf(timeout.waitMs(WRITER_INTERVALS * intervalMs))
    const takeoverMs = timeout.hasLateFiles ? longestMs : waitOf(TAKEOVER_INTERVALS * intervalMs)
    const flushMs = isUrgent ? timeout.waitMs(Math.min(FLUSH_MS_MAX, FLUSH_INTERVALS * intervalMs)) : Infinity
    const isDue = (this.#gap !== null && now - this.#gap.since >= Math.min(takeoverMs, flushMs)) ||
      marked.some(delta => ageOf(delta) >= (delta.entry.isOwn ? markerMs : longestMs))
    return isDue ? since : null
  }

  /** Records a finished repair. Backs off unless a file of this site was lost (`wasLost`). */
  onRepaired (wasLost: boolean): void {
    const { listedAt: now } = this.#catalog
    this.#gap = null
    this.#jitter = this.#timeout.random()
    if (wasLost) return
    const factor = BACKOFF * (now < this.#backoff.until ? this.#backoff.factor : 1)
    this.#backoff = { factor, until: now + DELIVERY_MS_MAX }
  }
}
