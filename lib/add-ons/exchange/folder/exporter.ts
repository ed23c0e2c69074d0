/** Writes a site's new data, repairs and compactions to a folder. */
import { backoff, retry } from '../../../base/wait.ts'
import type { OutgoingDelta, Replica, SiteSummary } from '../delta-transport.ts'
import type { Vector } from '../model/vector.ts'
import { covers } from '../model/vector.ts'
import type { DeltaCatalog } from './catalog.ts'
import type { CatalogEntry, StoredDelta } from './entry.ts'
import { newId } from './files.ts'
import { memo } from './memo.ts'
import type { DeliveryTimeout } from './delivery-timeout.ts'
import { allowanceFor, nextCompaction } from './plan.ts'
import { Repairs } from './repairs.ts'
import type { DeltaSpool } from './spool.ts'
import { DeltaUploader } from './uploader.ts'

/** An incomplete delta counts as still arriving if its files changed within this many intervals. */
const ARRIVING_INTERVALS = 10
const YIELD_MS_MAX = 600_000
const PIECE_ATTEMPTS = 4

export class Exporter {
  /** The delta ids of this node's failed uploads. */
  readonly abandoned = new Set<string>()
  readonly repairs: Repairs
  readonly #catalog: DeltaCatalog
  readonly #replica: Replica
  readonly #timeout: DeliveryTimeout
  readonly #stop: AbortSignal
  readonly #uploader: DeltaUploader
  /** Uploads in progress that this node awaits before writing a large delta. */
  #awaited: { readonly entries: readonly CatalogEntry[], readonly until: number } | null = null
  readonly #covers = memo(covers)

  constructor (
    catalog: DeltaCatalog, replica: Replica, spool: DeltaSpool, timeout: DeliveryTimeout, stop: AbortSignal
  ) {
    this.repairs = new Repairs(catalog, timeout)
    this.#catalog = catalog
    this.#replica = replica
    this.#timeout = timeout
    this.#stop = stop
    this.#uploader = new DeltaUploader(
      catalog, replica, spool, this.abandoned, (...piece) => this.#writePiece(...piece)
    )
  }

  /** Finishes an upload that was interrupted. Call it before `run()`. */
  async resume (): Promise<void> { await this.#uploader.resume() }

  async run ({ vector, bytes }: SiteSummary, isUrgent: boolean): Promise<void> {
    const catalog = this.#catalog
    const repair = this.repairs.next(vector, isUrgent)
    if (repair !== null) {
      const wasLost = catalog.view.lost.length > 0
      if (await this.#write(repair, isUrgent) !== null) this.repairs.onRepaired(wasLost)
    }
    if (this.#covers(catalog.published, vector)) {
      if (repair === null) this.#awaited = null
      return
    }
    const news = await this.#write(catalog.published, isUrgent, true)
    if (news === null) return
    // Only new data earn a compaction budget, so an idle folder never changes.
    const allowance = allowanceFor(news.bytes, this.#timeout.random())
    const deltas = catalog.view.deltas.filter(({ isUsable, isReplaced }) => isUsable && !isReplaced)
    const since = nextCompaction({ vector: news.vector, bytes, deltas, writers: catalog.published.size }, allowance)
    if (since !== null) await this.#write(since, false)
  }

  /** Writes a delta. Returns null if nothing is newer than `since`, or another upload is awaited. */
  async #write (since: Vector, isUrgent: boolean, maySpool = false): Promise<StoredDelta | null> {
    if (!isUrgent && this.#isWaiting()) return null
    const id = newId(this.#replica.cluster, this.#replica.env)
    const outgoing = await this.#replica.export(since, id)
    if (outgoing === null) return null
    try {
      const first = await outgoing.piece(0)
      if (!first.isLast && !isUrgent && this.#yields()) return null
      this.#awaited = null
      if (first.isLast || !maySpool || !await this.#uploader.spool(outgoing)) {
        const body = first.isLast ? first.bytes : await this.#writePieces(outgoing, first.bytes)
        return await this.#catalog.createHead({ header: outgoing.header, body })
      }
    } catch (error) {
      this.abandoned.add(id)
      throw error
    } finally {
      await outgoing.close()
    }
    return await this.#uploader.resume()
  }

  /** Whether to wait for an upload in progress, which may hold the same data. */
  #yields (): boolean {
    this.#awaited ??= {
      entries: this.#catalog.view.irregular.filter(entry => this.#isArriving(entry)),
      until: this.#replica.env.now() + YIELD_MS_MAX
    }
    return this.#isWaiting()
  }

  #isWaiting (): boolean {
    if (this.#awaited === null || this.#replica.env.now() > this.#awaited.until) return false
    return this.#awaited.entries.some(entry => this.#isArriving(entry))
  }

  #isArriving ({ id, parts, delta, isOwn, isMarked, isRefused, changedAt }: CatalogEntry): boolean {
    if (parts.size === 0 || delta?.isComplete === true || delta?.isReplaced === true) return false
    if (isMarked || isRefused || this.abandoned.has(id)) return false
    // On a single-node site, own incomplete uploads are leftovers of an earlier run.
    if (isOwn && this.#replica.members === 1) return false
    return this.#catalog.listedAt - changedAt < ARRIVING_INTERVALS * this.#timeout.intervalMs
  }

  async #writePieces (outgoing: OutgoingDelta, first: Uint8Array): Promise<{ pieces: number, bytes: number }> {
    let [piece, bytes] = [{ bytes: first, isLast: false }, 0]
    for (let number = 0; ; piece = await outgoing.piece(++number)) {
      await this.#writePiece(outgoing.header.id, number, piece.bytes)
      bytes += piece.bytes.length
      if (piece.isLast) return { pieces: number + 1, bytes }
    }
  }

  async #writePiece (id: string, number: number, piece: Uint8Array): Promise<void> {
    const pause = backoff(this.#replica.env, this.#timeout.intervalMs, Infinity)
    // Retry, so that one network failure does not waste all earlier pieces.
    await this.#catalog.createPiece(id, number, piece, async create => {
      let attempts = 0
      await retry(create, { when: () => ++attempts < PIECE_ATTEMPTS, pause, signal: this.#stop })
    })
  }
}
