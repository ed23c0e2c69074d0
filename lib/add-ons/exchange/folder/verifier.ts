/** Verifies files that this site need not import, and decides when a file counts as damaged. */
import type { Vector } from '../model/vector.ts'
import { covers } from '../model/vector.ts'
import type { DeltaCatalog } from './catalog.ts'
import type { CatalogEntry, StoredDelta } from './entry.ts'
import type { FilePart } from './files.ts'
import type { DeliveryTimeout } from './delivery-timeout.ts'

/** A file is damaged if it has failed in the same way for at least this many intervals. */
const DAMAGE_INTERVALS = 60
/** The most files that one `verify()` reads, unless a `flush()` is waiting. */
const READS_MAX = 16
/** The scrub reads one file in this many intervals. */
const SCRUB_PAUSE_INTERVALS = 10
/**
 * A delta is scrubbed at the age of 60 intervals, then whenever its age has grown eightfold, and at least every 86,400
 * intervals.
 */
const [SCRUB_INTERVALS_MIN, SCRUB_GROWTH, SCRUB_INTERVALS_MAX] = [60, 8, 86_400]

export class Verifier {
  readonly #catalog: DeltaCatalog
  readonly #timeout: DeliveryTimeout
  readonly #scrubbedAt = new WeakMap<StoredDelta, number>()
  #scrubbing: { readonly delta: StoredDelta, readonly parts: FilePart[] } | null = null
  #nextScrubAt = 0

  constructor (catalog: DeltaCatalog, timeout: DeliveryTimeout) {
    this.#catalog = catalog
    this.#timeout = timeout
  }

  /** Decides which failures are permanent. */
  async findDamage (): Promise<void> {
    const waitMs = this.#timeout.waitMs(DAMAGE_INTERVALS * this.#timeout.intervalMs)
    let isFolderReadable: boolean | undefined
    for (const entry of this.#catalog.view.irregular) {
      const { failure } = entry
      if (failure === null || failure.isDamage || failure.failedAt - failure.changedAt < waitMs) continue
      if (failure.kind === 'torn') this.#catalog.onDamaged(entry)
      // EIO is a bad sector only if other files can be read: a mount whose connection is down answers the same.
      else if (failure.kind === 'unreadable' && failure.failedAt >= this.#catalog.listedAt) {
        if ((isFolderReadable ??= await this.#probe()) && await this.#failsAgain(entry)) this.#catalog.onDamaged(entry)
      }
    }
  }

  /** Reads the unverified files of these deltas. */
  async verify (deltas: Iterable<StoredDelta>, isUrgent: boolean): Promise<void> {
    let reads = 0
    for (const delta of deltas) {
      if (delta.isVerified) continue
      const { entry } = delta
      for (const part of delta.isComplete ? delta.parts : []) {
        if (entry.failure !== null || entry.verified.has(part) || !entry.parts.has(part)) continue
        if (++reads > READS_MAX && !isUrgent) return
        await this.#catalog.read(entry, part)
      }
    }
  }

  /** Gradually reads all deltas that this site could rewrite, because read-only sites cannot mark damage. */
  async scrub (vector: Vector): Promise<void> {
    const { listedAt: now } = this.#catalog
    if (now < this.#nextScrubAt) return
    this.#nextScrubAt = now + SCRUB_PAUSE_INTERVALS * this.#timeout.intervalMs
    if (this.#scrubbing === null || this.#scrubbing.parts.length === 0 || !isWorthScrubbing(this.#scrubbing.delta)) {
      const delta = this.#nextToScrub(vector, now)
      this.#scrubbing = delta && { delta, parts: delta.parts }
    }
    if (this.#scrubbing === null) return
    const { delta, parts } = this.#scrubbing
    this.#scrubbedAt.set(delta, now)
    // Pick at random, so that short-lived processes together cover all files.
    const [part] = parts.splice(Math.ceil(this.#timeout.random() * parts.length) - 1, 1)
    await this.#catalog.read(delta.entry, part as FilePart)
  }

  #nextToScrub (vector: Vector, now: number): StoredDelta | null {
    const { intervalMs } = this.#timeout
    const due = this.#catalog.view.deltas.filter(delta => {
      const lastAt = this.#scrubbedAt.get(delta) ?? delta.seenAt
      const pauseMs = Math.max(SCRUB_INTERVALS_MIN * intervalMs, (SCRUB_GROWTH - 1) * (lastAt - delta.seenAt))
      return now - lastAt >= Math.min(pauseMs, SCRUB_INTERVALS_MAX * intervalMs) && isWorthScrubbing(delta) &&
        covers(vector, delta.vector)
    })
    return due[Math.ceil(this.#timeout.random() * due.length) - 1] ?? null
  }

  /** Whether the head file of some other delta can be read now. */
  async #probe (): Promise<boolean> {
    const other = this.#catalog.view.deltas.filter(({ entry }) => entry.failure === null).at(-1)
    return other !== undefined && await this.#catalog.read(other.entry, 'head') !== null
  }

  /** Rereads the failed file, since the connection may have recovered just before the probe. */
  async #failsAgain (entry: CatalogEntry): Promise<boolean> {
    if (entry.failure !== null) await this.#catalog.read(entry, entry.failure.part)
    return entry.failure?.kind === 'unreadable'
  }
}

function isWorthScrubbing (delta: StoredDelta): boolean {
  return delta.isComplete && delta.entry.failure === null && !delta.isReplaced
}
