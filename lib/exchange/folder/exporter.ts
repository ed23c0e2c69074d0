/** Writes what a folder lacks, and deletes what it needs no more. */
import { backoff, retry } from '../../base/wait.ts'
import type { Outgoing, Replica, Standing } from '../courier.ts'
import type { Vector } from '../model/vector.ts'
import type { Catalog } from './catalog.ts'
import type { Entry, Stored } from './entry.ts'
import { memo } from './memo.ts'
import { nextExport, replaces } from './plan.ts'

/** Files that belong to no readable header are deleted when they have not changed for this long. */
export const LEFTOVER_MS = 3_600_000
/** A delta is arriving if it has got a file within this many intervals. */
const ARRIVING_INTERVALS = 10
const YIELD_MS_MAX = 600_000
const PIECE_ATTEMPTS = 4

export class Exporter {
  readonly #catalog: Catalog
  readonly #replica: Replica
  readonly #intervalMs: number
  readonly #stop: AbortSignal
  /** The deltas that were arriving when this node first had a large one to write. */
  #awaited: { readonly entries: readonly Entry[], readonly until: number } | null = null
  readonly #since = memo(({ vector, bytes }: Standing, deltas: readonly Stored[], reach: Vector) => {
    return nextExport({ vector, bytes, reach, deltas, damaged: deltas.filter(({ entry }) => entry.isDamaged) })
  })

  constructor (catalog: Catalog, replica: Replica, intervalMs: number, stop: AbortSignal) {
    this.#catalog = catalog
    this.#replica = replica
    this.#intervalMs = intervalMs
    this.#stop = stop
  }

  /** Writes at most one delta. */
  async run (standing: Standing, isUrgent: boolean): Promise<void> {
    const { deltas: listed, reach } = this.#catalog
    const since = this.#since(standing, listed, reach)
    if (since === null) this.#awaited = null
    if (since === null || (!isUrgent && this.#isWaiting())) return
    const outgoing = await this.#replica.export(since)
    if (outgoing === null) return
    try {
      const first = await outgoing.piece(0)
      if (!first.isLast && !isUrgent && this.#yields()) return
      this.#awaited = null
      const body = first.isLast ? first.bytes : await this.#writePieces(outgoing, first.bytes)
      await this.#catalog.createHead({ header: outgoing.header, body })
    } finally {
      await outgoing.close()
    }
    for (const delta of listed) if (replaces(outgoing.header, delta)) this.#catalog.doom(delta.entry.id)
  }

  /** Marks what is damaged, and deletes what is replaced or left over. One failure does not stop the rest. */
  async tidy (): Promise<void> {
    const { listedAt } = this.#catalog
    let failure: Error | null = null
    for (const entry of this.#catalog.entries) {
      const isUseless = entry.delta === null && (!entry.parts.has('head') || entry.fault?.kind === 'damaged')
      if (isUseless && listedAt - entry.changedAt > LEFTOVER_MS) this.#catalog.doom(entry.id)
      try {
        if (entry.isDoomed) await this.#catalog.delete(entry)
        else if (entry.isDamaged && !entry.parts.has('damaged')) await this.#catalog.createMarker(entry)
      } catch (error) {
        // Twice is no matter of one file.
        if (failure !== null) break
        failure = error as Error
      }
    }
    if (failure !== null) throw failure
  }

  /** A large delta that is arriving may be the same data, from another node of this site or from a compaction. */
  #yields (): boolean {
    this.#awaited ??= {
      entries: this.#catalog.entries.filter(entry => this.#isArriving(entry)),
      until: this.#replica.env.now() + YIELD_MS_MAX
    }
    return this.#isWaiting()
  }

  #isWaiting (): boolean {
    if (this.#awaited === null || this.#replica.env.now() > this.#awaited.until) return false
    return this.#awaited.entries.some(entry => this.#isArriving(entry))
  }

  #isArriving (entry: Entry): boolean {
    if (entry.parts.size === 0 || entry.isComplete || entry.isDoomed || entry.isDamaged || entry.isRefused) return false
    return this.#catalog.listedAt - entry.changedAt < ARRIVING_INTERVALS * this.#intervalMs
  }

  async #writePieces (outgoing: Outgoing, first: Uint8Array): Promise<{ pieces: number, bytes: number }> {
    const { id } = outgoing.header
    const pause = backoff(this.#replica.env, this.#intervalMs, Infinity)
    // One failure on a bad line must not cost all earlier pieces.
    const attempt = async (create: () => Promise<void>): Promise<void> => {
      let attempts = 0
      await retry(create, { when: () => ++attempts < PIECE_ATTEMPTS, pause, signal: this.#stop })
    }
    try {
      let [piece, bytes] = [{ bytes: first, isLast: false }, 0]
      for (let number = 0; ; piece = await outgoing.piece(++number)) {
        await this.#catalog.createPiece(id, number, piece.bytes, attempt)
        bytes += piece.bytes.length
        if (piece.isLast) return { pieces: number + 1, bytes }
      }
    } catch (error) {
      // The disk may be full.
      this.#catalog.doom(id)
      throw error
    }
  }
}
