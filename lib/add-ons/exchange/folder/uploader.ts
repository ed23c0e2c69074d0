/** Uploads a large delta from the spool, across restarts. See `spec/exchange-folder.md`, "Continuing an upload". */
import type { OutgoingDelta, Replica } from '../delta-transport.ts'
import { covers } from '../model/vector.ts'
import type { DeltaCatalog } from './catalog.ts'
import type { CatalogEntry, StoredDelta } from './entry.ts'
import { isDeltaError } from './entry.ts'
import { isIdOf } from './files.ts'
import type { DeltaSpool, Spooled } from './spool.ts'

const FULL_DISK: readonly unknown[] = ['ENOSPC', 'EDQUOT']

export type PieceWriter = (id: string, number: number, piece: Uint8Array) => Promise<void>

export class DeltaUploader {
  readonly #catalog: DeltaCatalog
  readonly #replica: Replica
  readonly #spool: DeltaSpool
  readonly #abandoned: Set<string>
  readonly #writePiece: PieceWriter
  #mayHaveRecords = true
  /** Whether the folder held an unfinished upload from an earlier run; null until checked. */
  #wasInterrupted: boolean | null = null

  /** The ids of uploads that are given up are added to `abandoned`. */
  constructor (
    catalog: DeltaCatalog, replica: Replica, spool: DeltaSpool, abandoned: Set<string>, writePiece: PieceWriter
  ) {
    this.#catalog = catalog
    this.#replica = replica
    this.#spool = spool
    this.#abandoned = abandoned
    this.#writePiece = writePiece
  }

  /** Finishes the spooled upload if it is still needed, and empties the spool. */
  async resume (): Promise<StoredDelta | null> {
    this.#wasInterrupted ??= this.#catalog.view.irregular.some(({ isOwn, parts }) =>
      isOwn && parts.has(0) && !parts.has('head'))
    if (!this.#mayHaveRecords) return null
    const spooled = await this.#spool.load()
    const delta = spooled !== null && this.#shouldResume(spooled) ? await this.#upload(spooled) : null
    await this.#spool.clear()
    this.#mayHaveRecords = false
    return delta
  }

  /** Spools a large delta if an earlier upload was interrupted. Returns false if the caller must upload it directly. */
  async spool (outgoing: OutgoingDelta): Promise<boolean> {
    if (this.#wasInterrupted !== true || this.#replica.members > 1) return false
    this.#mayHaveRecords = true
    return (this.#wasInterrupted = await this.#spool.store(outgoing))
  }

  #shouldResume ({ header }: Spooled): boolean {
    const { cluster, site, members } = this.#replica
    const { published } = this.#catalog
    const isOwn = header.site === site && isIdOf(header.id, cluster)
    if (members > 1 || !isOwn || this.#abandoned.has(header.id)) return false
    try {
      this.#replica.check(header)
    } catch (error) {
      if (isDeltaError(error)) return false
      throw error
    }
    const entry = this.#entryOf(header.id)
    if (entry?.parts.has('head') === true && !entry.hasTornHead) return false
    return covers(published, header.since) && !covers(published, header.vector)
  }

  /** Uploads the missing files. Returns null if the upload is abandoned. */
  async #upload ({ header, pieces, bytes }: Spooled): Promise<StoredDelta | null> {
    const { id } = header
    try {
      const entry = this.#entryOf(id)
      if (entry?.hasTornHead === true) await this.#catalog.delete(entry, 'head')
      if (!await this.#checkLastPieces(id)) return this.#abandon(id)
      const listed = new Set(this.#entryOf(id)?.parts)
      for (let number = 0; number < pieces; number++) {
        if (listed.has(number)) continue
        const piece = await this.#spool.piece(id, number)
        if (piece === null) return this.#abandon(id)
        await this.#writePiece(id, number, piece)
      }
      return await this.#catalog.createHead({ header, body: { pieces, bytes } })
    } catch (error) {
      // Only a full disk abandons the upload. Otherwise the next round continues it.
      if (FULL_DISK.includes((error as { code?: unknown }).code)) {
        this.#abandon(id)
        this.#wasInterrupted = false
      }
      throw error
    }
  }

  /** Deletes trailing torn pieces. Returns false if the piece before them has another encryption key. */
  async #checkLastPieces (id: string): Promise<boolean> {
    const catalog = this.#catalog
    const entry = this.#entryOf(id)
    if (entry === undefined) return true
    for (const number of [...entry.parts].filter(part => typeof part === 'number').sort((a, b) => b - a)) {
      if (entry.verified.has(number) || await catalog.read(entry, number) !== null) return true
      if (entry.failure?.part !== number) continue
      const { kind, error } = entry.failure
      if (kind === 'unreadable') throw error
      if (kind !== 'torn') {
        catalog.onRecovered(entry)
        return false
      }
      await catalog.delete(entry, number)
    }
    return true
  }

  #abandon (id: string): null {
    this.#abandoned.add(id)
    return null
  }

  #entryOf (id: string): CatalogEntry | undefined {
    return this.#catalog.view.entries.find(entry => entry.id === id)
  }
}
