/** Imports a folder's deltas into the replica. */
import type { Replica } from '../delta-transport.ts'
import { damagedError } from '../model/delta.ts'
import type { Dot, Vector } from '../model/vector.ts'
import { covers, hasDot, union } from '../model/vector.ts'
import type { DeltaCatalog } from './catalog.ts'
import type { StoredDelta } from './entry.ts'
import { isDeltaError } from './entry.ts'
import { memo } from './memo.ts'
import { importsFor } from './plan.ts'

export class Importer {
  readonly #catalog: DeltaCatalog
  readonly #replica: Replica
  readonly #stop: AbortSignal
  /** Includes deltas marked as damaged: this site's copy may be intact, and their author gone. */
  readonly #candidates = memo((vector: Vector, deltas: readonly StoredDelta[]) => {
    return importsFor(vector, deltas.filter(({ isComplete }) => isComplete))
  })

  constructor (catalog: DeltaCatalog, replica: Replica, stop: AbortSignal) {
    this.#catalog = catalog
    this.#replica = replica
    this.#stop = stop
  }

  /** Tries each useful delta once. Returns a lower bound on the site's new vector. */
  async run (vector: Vector): Promise<Vector> {
    const tried = new Set<StoredDelta>()
    const isUseful = usefulnessFilter()
    for (;;) {
      const { deltas } = this.#catalog.view
      // The first pass uses the unfiltered array, so that an idle round hits the memo.
      const due = this.#candidates(vector, tried.size === 0 ? deltas : deltas.filter(delta => isUseful(delta, vector)))
        .filter(delta => !tried.has(delta) && this.#isWorthTrying(delta))
      if (due[0] === undefined) return vector
      const { delta, stored } = await this.#choose(due[0], due)
      tried.add(delta)
      // If all pieces are stored, pass the last again to learn when they are applied.
      const first = Math.max(0, Math.min(stored, delta.pieces - 1))
      if (await this.#import(delta, first)) vector = union(vector, delta.vector)
      else await this.#catalog.readHeads()
    }
  }

  /** Prefers a partly received delta to a multi-piece `best`. `stored` counts its pieces in the inbox. */
  async #choose (best: StoredDelta, due: readonly StoredDelta[]): Promise<{ delta: StoredDelta, stored: number }> {
    if (best.pieces === 0) return { delta: best, stored: 0 }
    const { inbox, parked = [] } = await this.#replica.summary()
    const begun = due.find(({ entry }) => entry.id === inbox?.id)
    if (begun !== undefined) return { delta: begun, stored: inbox?.pieces ?? 0 }
    const delta = due.find(({ entry }) => parked.includes(entry.id))
    if (delta === undefined) return { delta: best, stored: 0 }
    return { delta, stored: await this.#replica.unpark?.(delta.entry.id) ?? 0 }
  }

  /** A file that could not be read is retried by the catalog. */
  #isWorthTrying ({ entry }: StoredDelta): boolean {
    return entry.failure === null || (entry.failure.kind === 'invalid' && this.#catalog.isDue(entry))
  }

  /** Imports from piece `first` on. Returns whether the site now has the whole delta. */
  async #import (delta: StoredDelta, first: number): Promise<boolean> {
    const { entry, header, pieces } = delta
    for (let number = first; ; number++) {
      this.#stop.throwIfAborted()
      const piece = await this.#catalog.readPiece(delta, number)
      if (piece === null) return false
      try {
        const receipt = await this.#replica.receive(header, piece)
        if (receipt === 'applied') this.#catalog.onRecovered(entry)
        if (receipt !== 'stored') return receipt === 'applied' || receipt === 'known'
        if (number + 1 >= pieces) throw damagedError('it has more pieces than its head file says')
      } catch (error) {
        if (!isDeltaError(error)) throw error
        this.#catalog.onFailed(entry, pieces === 0 ? 'head' : number, error as Error)
        return false
      }
    }
  }
}

/**
 * Returns a test for whether a delta is applicable and has new versions. It caches the dot that blocks each delta, so
 * the site's vector must only grow between calls.
 */
function usefulnessFilter (): (delta: StoredDelta, vector: Vector) => boolean {
  const obstacles = new Map<StoredDelta, Dot | 'covered' | undefined>()
  return (delta, vector) => {
    const last = obstacles.get(delta)
    if (last === 'covered' || (last !== undefined && !hasDot(vector, last))) return false
    const obstacle = covers(vector, delta.vector) ? 'covered' : missingDot(vector, delta.since)
    obstacles.set(delta, obstacle)
    return obstacle === undefined
  }
}

/** The last dot of `needed` that `vector` lacks, which is likely to arrive last. */
function missingDot (vector: Vector, needed: Vector): Dot | undefined {
  let missing: Dot | undefined
  for (const [writer, counter] of needed) if (!hasDot(vector, { writer, counter })) missing = { writer, counter }
  return missing
}
