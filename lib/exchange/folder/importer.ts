/** Takes the deltas of a folder to the replica. */
import type { Replica } from '../courier.ts'
import { damagedError } from '../model/delta.ts'
import type { Vector } from '../model/vector.ts'
import { union } from '../model/vector.ts'
import type { Catalog } from './catalog.ts'
import type { StoredDelta } from './entry.ts'
import { blamesDelta } from './entry.ts'
import { memo } from './memo.ts'
import { importsFor } from './plan.ts'

export class Importer {
  readonly #catalog: Catalog
  readonly #replica: Replica
  readonly #stop: AbortSignal
  /** Also those with a marker: the copy at this site may be whole, and their writer gone. */
  readonly #candidates = memo((vector: Vector, deltas: readonly StoredDelta[]) => {
    return importsFor(vector, deltas.filter(({ isComplete }) => isComplete))
  })

  constructor (catalog: Catalog, replica: Replica, stop: AbortSignal) {
    this.#catalog = catalog
    this.#replica = replica
    this.#stop = stop
  }

  /** Tries each delta that is of use once. Returns what the site has then, at least. */
  async run (vector: Vector): Promise<Vector> {
    const tried = new Set<StoredDelta>()
    for (;;) {
      const due = this.#candidates(vector, this.#catalog.view.deltas)
        .filter(delta => !tried.has(delta) && this.#isWorthTrying(delta))
      if (due[0] === undefined) return vector
      const { inbox } = due[0].pieces > 0 ? await this.#replica.standing() : { inbox: null }
      const begun = due.find(({ entry }) => entry.id === inbox?.id)
      const delta = begun ?? due[0]
      tried.add(delta)
      // If all pieces are stored, the last one is given again: its receipt tells when they are applied.
      const first = begun === undefined ? 0 : Math.max(0, Math.min(inbox?.pieces ?? 0, delta.pieces - 1))
      if (await this.#import(delta, first)) vector = union(vector, delta.vector)
      else await this.#catalog.readHeads()
    }
  }

  /** A file that could not be read is retried by the catalog. */
  #isWorthTrying ({ entry }: StoredDelta): boolean {
    return entry.failure === null || (entry.failure.kind === 'invalid' && this.#catalog.isDue(entry))
  }

  /** Whether the site has all of it now. */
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
        if (!blamesDelta(error)) throw error
        this.#catalog.onFailed(entry, pieces === 0 ? 'head' : number, error as Error)
        return false
      }
    }
  }
}
