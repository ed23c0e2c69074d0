/** Manages damage markers, and deletes replaced deltas and this site's unfinished uploads. */
import type { Replica } from '../delta-transport.ts'
import type { Vector } from '../model/vector.ts'
import { covers } from '../model/vector.ts'
import type { DeltaCatalog } from './catalog.ts'
import type { CatalogEntry, StoredDelta } from './entry.ts'
import type { FilePart } from './files.ts'
import type { DeliveryTimeout } from './delivery-timeout.ts'
import { DELIVERY_MS_MAX } from './delivery-timeout.ts'

/** This site's pieces without a head file stay at least this long, unless their upload was abandoned. */
export const LEFTOVER_MS = 3_600_000
/** A replaced delta stays for this many listings, so that sites which keep up need not read its replacement. */
const GRACE_LISTINGS = 30
/** Other sites get this many intervals to delete their own replaced deltas, unless a sync tool delays files. */
const FOREIGN_INTERVALS = 300
/** Limits deletions per round, because some sync tools ask their user to confirm more. */
const DELETIONS_MAX = 100

export class Cleaner {
  readonly #catalog: DeltaCatalog
  readonly #replica: Replica
  readonly #timeout: DeliveryTimeout
  /** The entries whose marker this node has written. */
  readonly #marked = new WeakSet<CatalogEntry>()

  constructor (catalog: DeltaCatalog, replica: Replica, timeout: DeliveryTimeout) {
    this.#replica = replica
    this.#catalog = catalog
    this.#timeout = timeout
  }

  /** The deltas that must be verified before this site deletes those they replace. */
  get unverified (): Set<StoredDelta> {
    const replacements = this.#catalog.view.irregular.map(({ delta }) => delta && this.#replacementOf(delta))
    return new Set(replacements.filter((delta): delta is StoredDelta => delta?.isVerified === false))
  }

  /** Writes markers that request a rewrite of damaged deltas, and removes them once the failure has cleared. */
  async mark (): Promise<void> {
    const catalog = this.#catalog
    const entries = catalog.view.irregular.filter(({ failure, isMarked }) => isMarked || failure !== null)
    await forEach(entries, async entry => {
      const { delta, failure, isMarked } = entry
      if (isMarked && failure === null && this.#marked.has(entry)) await catalog.delete(entry, 'damaged')
      if (isMarked || failure?.isDamage !== true) return
      if (delta !== null && (entry.isOwn || delta.isReplaced || covers(catalog.view.reach, delta.vector))) return
      await catalog.createMarker(entry)
      this.#marked.add(entry)
    })
  }

  /** Deletes obsolete files. `vector` is the site's; `abandoned` holds the ids of failed uploads. */
  async sweep (vector: Vector, abandoned: Set<string>): Promise<void> {
    const catalog = this.#catalog
    const entries = catalog.view.irregular
    let deletions = 0
    const isGarbage = (entry: CatalogEntry): boolean => entry.delta === null
      ? this.#isLeftover(entry, vector, abandoned)
      : !entry.isRefused && this.#replacementOf(entry.delta)?.isVerified === true
    await forEach(entries.filter(isGarbage), async entry => {
      if (deletions >= DELETIONS_MAX) return
      // Delete the head file after the pieces, so that leftovers of a crash are still recognisable as replaced.
      const parts: FilePart[] = [...[...entry.parts].filter(part => typeof part === 'number'), 'head', 'damaged']
      for (const part of parts.filter(part => entry.parts.has(part))) {
        await catalog.delete(entry, part)
        deletions++
      }
    })
    // Keep the newest id: a failed upload may still appear in the next listing.
    for (const id of [...abandoned].slice(0, -1)) if (!entries.some(entry => entry.id === id)) abandoned.delete(id)
  }

  /** Returns a replacement that, once verified, lets this site delete `old` now; otherwise null. */
  #replacementOf (old: StoredDelta): StoredDelta | null {
    const { listings, listedAt } = this.#catalog
    const { hasLateFiles, intervalMs } = this.#timeout
    // Compare site labels, to include the deltas of earlier releases and installations.
    const isOurs = old.header.site === this.#replica.site
    const foreignMs = hasLateFiles ? DELIVERY_MS_MAX : FOREIGN_INTERVALS * intervalMs
    const isBad = old.entry.isMarked || old.entry.failure?.isDamage === true
    let best: StoredDelta | null = null
    for (const next of old.replacements) {
      if (!next.isSound || !(isOurs || next.entry.isOwn)) continue
      // Prefer deletion by the author, which would think its file lost if that vanished before the replacement arrived.
      const isTurn = isOurs
        ? listings - next.listing >= GRACE_LISTINGS || next.listing === 1
        : listedAt - Math.max(old.seenAt, next.seenAt) >= foreignMs
      if (!isTurn && !isBad) continue
      if (next.isVerified) return next
      if (best === null || next.bytes < best.bytes) best = next
    }
    return best
  }

  /** Whether the entry is an unfinished or damaged upload of this site that can be deleted. */
  #isLeftover (entry: CatalogEntry, vector: Vector, abandoned: ReadonlySet<string>): boolean {
    const { id, parts, failure, isOwn, isMarked, changedAt } = entry
    if (!isOwn) return false
    if (abandoned.has(id)) return !parts.has('head') || failure?.kind === 'torn'
    if (isMarked && parts.size === 1) return true
    const isUseless = parts.has('head')
      ? failure?.isDamage === true
      : this.#catalog.listedAt - changedAt > this.#timeout.waitMs(LEFTOVER_MS)
    return isUseless && covers(this.#catalog.view.reach, vector)
  }
}

/** Continues after one failure, but stops at the second, which suggests a folder-wide problem. Rethrows the first. */
async function forEach (entries: readonly CatalogEntry[], work: (entry: CatalogEntry) => Promise<void>): Promise<void> {
  let failure: Error | null = null
  for (const entry of entries) {
    try {
      await work(entry)
    } catch (error) {
      if (failure !== null) break
      failure = error as Error
    }
  }
  if (failure !== null) throw failure
}
