/** One round with a folder: list, import, export, tidy, and say what is wrong. */
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { CourierHost, Standing } from '../courier.ts'
import type { Vector } from '../model/vector.ts'
import { covers } from '../model/vector.ts'
import { Catalog } from './catalog.ts'
import type { Entry, Fault, Stored } from './entry.ts'
import { faultOf, topicOf } from './entry.ts'
import { Exporter } from './exporter.ts'
import { nameOf, WrongKeyError } from './files.ts'
import { Importer } from './importer.ts'
import { memo } from './memo.ts'
import type { Shelf } from './shelf.ts'

/** Files arrive in any order, so one that is missing is reported only after this many intervals. */
const GAP_INTERVALS = 60

export interface Outcome {
  /** Null if the round has failed before it had all headers. */
  readonly reach: Vector | null
  /** Nothing has kept the round from its end. */
  readonly isDone: boolean
  /** The site has all that the folder had, or does not import. */
  readonly hasAll: boolean
  /** The worst first. */
  readonly faults: readonly Fault[]
}

export class Rounds {
  readonly #host: CourierHost
  readonly #shelf: Shelf
  readonly #intervalMs: number
  readonly #catalog: Catalog
  readonly #importer: Importer
  readonly #exporter: Exporter
  #known: { readonly revision: number, readonly standing: Standing } | null = null
  /** Whether a site with this vector has all of a delta. It remembers, so that an idle round compares no vectors. */
  readonly #coverage = memo((vector: Vector) => {
    const answers = new WeakMap<Stored, boolean>()
    return (delta: Stored): boolean => {
      if (!answers.has(delta)) answers.set(delta, covers(vector, delta.vector))
      return answers.get(delta) === true
    }
  })

  constructor (host: CourierHost, shelf: Shelf, intervalMs: number, stop: AbortSignal) {
    this.#host = host
    this.#shelf = shelf
    this.#intervalMs = intervalMs
    this.#catalog = new Catalog(shelf, host.replica, intervalMs)
    this.#importer = new Importer(this.#catalog, host.replica, stop)
    this.#exporter = new Exporter(this.#catalog, host.replica, intervalMs, stop)
  }

  /** Never rejects. `isUrgent`: somebody waits for it. */
  async run (isUrgent: boolean): Promise<Outcome> {
    const { direction } = this.#host
    const catalog = this.#catalog
    const failures: Fault[] = []
    const onFailure = (error: unknown): void => {
      failures.push({ kind: 'unreadable', error: error as Error, topic: topicOf(error as Error) })
    }
    let [isListed, isDone, hasAll] = [false, false, false]
    try {
      if (isUrgent) this.#known = null
      // First: it may take minutes at a first start, and until then a node does not know the schema of its site.
      let standing = await this.#standing()
      await catalog.list()
      await catalog.readHeads()
      isListed = true
      if (direction !== 'push' && await this.#importer.run(standing.vector) !== standing.vector) {
        this.#known = null
        standing = await this.#standing()
      }
      const unread = catalog.entries.filter(({ delta, fault }) => delta === null && fault?.kind === 'unreadable')
      hasAll = direction === 'push' || (unread.length === 0 && covers(standing.vector, catalog.reach))
      // Without one header, the folder may seem to lack everything: read it once more before sending that.
      const mayWrite = direction !== 'pull' && unread.every(entry => entry.failures > 1) && !this.#lacksKey()
      if (mayWrite) await this.#exporter.run(standing, isUrgent)
      isDone = true
    } catch (error) {
      onFailure(error)
    }
    catalog.dropPieces()
    if (isListed && direction !== 'pull') await this.#exporter.tidy().catch(onFailure)
    const faults = isListed ? catalog.entries.flatMap(entry => this.#faultOf(entry, isDone) ?? []) : []
    faults.sort((a, b) => Number(b.kind === 'refused') - Number(a.kind === 'refused'))
    return { reach: isListed ? catalog.reach : null, isDone, hasAll, faults: [...failures, ...faults] }
  }

  async #standing (): Promise<Standing> {
    const { replica } = this.#host
    const { revision } = replica
    if (this.#known?.revision !== revision) this.#known = { revision, standing: await replica.standing() }
    return this.#known.standing
  }

  /** A site whose key was forgotten must not put its data in the clear where all others are encrypted. */
  #lacksKey (): boolean {
    if (this.#shelf.hasKey || this.#catalog.deltas.length > 0) return false
    return this.#catalog.entries.some(({ fault }) => fault?.error.cause instanceof WrongKeyError)
  }

  #faultOf (entry: Entry, isDone: boolean): Fault | null {
    const { delta, objection, fault } = entry
    if (entry.isDoomed) return null
    if (objection !== null && (objection.error as ReplicatorError).code === codes.exchangeMismatch) return objection
    // What this site does not need is not its problem.
    if (delta !== null && (this.#host.direction === 'push' || this.#has(delta))) return null
    // The first failure may be a listing that lags behind a deletion.
    if (fault?.kind === 'unreadable' && entry.failures === 1) return null
    return objection ?? fault ?? (delta !== null && isDone ? this.#gapBefore(delta) : null)
  }

  #has (delta: Stored): boolean {
    return this.#known !== null && this.#coverage(this.#known.standing.vector)(delta)
  }

  #gapBefore ({ entry, since }: Stored): Fault | null {
    if (this.#host.replica.env.now() - entry.changedAt < GAP_INTERVALS * this.#intervalMs) return null
    if (entry.isComplete && this.#known !== null && covers(this.#known.standing.vector, since)) return null
    const why = 'files that it depends on are missing. Any site that has their data sends them again'
    const cause = new ReplicatorError(codes.exchangeDamaged, why)
    return { ...faultOf(String(this.#shelf), nameOf(entry.id, 'head'), cause), topic: why }
  }
}
