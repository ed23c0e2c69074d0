import type { MemberId } from '../../core/model/entry.ts'
import { isUnreadable } from '../../store/leveldb/checker.ts'
import { Damage } from '../../store/leveldb/format.ts'
import { hasRoom } from '../../store/leveldb/image-files.ts'
import { LinkedImage } from '../../store/leveldb/linked-image.ts'
import { bytesOf } from '../../store/leveldb/manifest-writer.ts'
import { corruptionError, storeError } from '../../store/store-error.ts'
import { isLogTooLong, ROOM_CHECK_MS } from '../log-bounds.ts'
import type { ImageContext } from './context.ts'
import type { Answer, Request } from './messages.ts'

/** A smaller database is sent as entries, which takes about a second. */
const IMAGE_BYTES_MIN = 4 * 1024 * 1024
/** Large enough for a typical table file to fit into one answer. */
const PIECE_BYTES = 4 * 1024 * 1024
/** Limits the total size of the tables' boundary keys, since an offer must fit into one frame. */
const OFFER_BYTES_MAX = 16 * 1024 * 1024
const RECEIVERS_MAX = 8
/** A transfer without a request for this long has stalled. */
const IDLE_MS = 60_000

interface Transfer {
  /** The newest request that is not yet being handled. */
  request: Request | null
  /** The receiver's incarnation. A later incarnation knows nothing of this transfer. */
  start: number
  image: LinkedImage | null
  offer: (Answer & { type: 'offer' }) | null
  bytes: number
  /** The log after this position is kept. */
  applied: number
  /** Whether the disk is too full to keep the hard links and the log. */
  lacksRoom: boolean
}

/** Serves images of this node's store, and retains the log that their receivers need afterwards. */
export class ImageSource {
  readonly #context: ImageContext
  readonly #transfers = new Map<MemberId, Transfer>()

  constructor (context: ImageContext) {
    this.#context = context
  }

  onRequest (peer: MemberId, start: number, request: Request): void {
    const known = this.#transfers.get(peer)
    if (known !== undefined) {
      known.request = request
      known.start = start
    } else if (request.type === 'open' && this.#transfers.size < RECEIVERS_MAX) {
      const transfer = { request, start, image: null, offer: null, bytes: 0, applied: Infinity, lacksRoom: false }
      this.#transfers.set(peer, transfer)
      this.#context.track(this.#serve(peer, transfer))
      this.#context.track(this.#watchDiskSpace(peer, transfer))
    } else if ('id' in request) {
      this.#context.send(peer, { type: 'refused', id: request.id })
    }
  }

  /** Handles one receiver's requests sequentially, across reconnects. */
  async #serve (peer: MemberId, transfer: Transfer): Promise<void> {
    const context = this.#context
    const core = context.core()
    const isOver = (): boolean =>
      transfer.lacksRoom || this.#isLogTooLong(transfer) || (core.isUp(peer) && !core.isUp(peer, transfer.start))
    const isDue = (): boolean => transfer.request !== null || isOver()
    try {
      while (await context.changed.until(isDue, { timeoutMs: IDLE_MS }) && !isOver()) {
        const { request } = transfer
        if (request === null) continue
        transfer.request = null
        if (request.type === 'keep') {
          this.#pin(transfer, Math.max(transfer.applied, request.applied))
          await this.#unlink(transfer)
          continue
        }
        const answer = request.type === 'close' ? null : await this.#answer(transfer, request)
        if ('id' in request) context.send(peer, answer ?? { type: 'refused', id: request.id })
        if (answer === null && transfer.request === null) break
      }
    } finally {
      this.#transfers.delete(peer)
      const { request } = transfer
      if (request !== null && 'id' in request) context.send(peer, { type: 'refused', id: request.id })
      this.#pin(transfer, Infinity)
      await this.#unlink(transfer)
    }
  }

  /** Aborts the transfer if the disk fills up. Hard links retain compacted tables, up to the size of the database. */
  async #watchDiskSpace (peer: MemberId, transfer: Transfer): Promise<void> {
    const { database, changed, warn } = this.#context
    const hasEnded = (): boolean => this.#transfers.get(peer) !== transfer
    while (!await changed.until(hasEnded, { timeoutMs: ROOM_CHECK_MS })) {
      // A failed check is retried in the next iteration.
      if (await hasRoom(database.location, 0).catch(() => true) || hasEnded()) continue
      warn('This node has given up the image of a snapshot transfer', 'its disk is filling up')
      transfer.lacksRoom = true
      return changed.check()
    }
  }

  /** Returns null to refuse the request. */
  async #answer (transfer: Transfer, request: Request & { type: 'open' | 'read' }): Promise<Answer | null> {
    const { host } = this.#context
    try {
      const answer = await (request.type === 'open' ? this.#open(transfer, request) : this.#read(transfer, request))
      return this.#isTrusted ? answer : null
    } catch (error) {
      // LevelDB maps its tables into memory, so one that the disk cannot read would kill the process.
      if (request.type === 'read' && isUnreadable(error)) host.fail(storeError('A table could not be read', error))
      else if (error instanceof Damage) host.fail(corruptionError(error))
      else this.#context.warn('This node sends its data entry by entry, because it could not send an image', error)
      return null
    }
  }

  async #open (transfer: Transfer, { id, applied }: Request & { type: 'open' }): Promise<Answer | null> {
    const { database, changed, settings } = this.#context
    const core = this.#context.core()
    // A request may be resent after a reconnect, and must get the same image.
    if (transfer.offer?.id === id) return transfer.offer
    await this.#unlink(transfer)
    if (!await hasRoom(database.location, 0)) return null
    if (!this.#isTrusted || database.store.isShared === true || core.base.position > applied) return null
    this.#pin(transfer, applied)
    if (!await changed.until(() => core.applied >= applied, { timeoutMs: settings.failureTimeoutMs })) return null
    await this.#context.cleanedUp()
    // Read the mark first: it may be cleared while the image is taken, after repairs that the image lacks.
    const isUnconfirmed = core.unconfirmed !== null
    const image = transfer.image = await LinkedImage.take(database.location, database.store, IMAGE_BYTES_MIN)
    if (image === null) return null
    const keyBytes = image.tables.reduce((bytes, { bounds }) => bytes + bounds[0].length + bounds[1].length, 0)
    if (keyBytes > OFFER_BYTES_MAX) return null
    transfer.bytes = bytesOf(image.tables)
    transfer.offer = { type: 'offer', id, isUnconfirmed, layout: image }
    return transfer.offer
  }

  async #read (transfer: Transfer, { id, image, table, offset }: Request & { type: 'read' }): Promise<Answer | null> {
    const bytes = image === transfer.offer?.id ? await transfer.image?.read(table, offset, PIECE_BYTES) : null
    return bytes == null ? null : { type: 'bytes', id, bytes }
  }

  get #isTrusted (): boolean {
    const core = this.#context.core()
    return core.hasCopy && !core.isDamaged
  }

  /** Bounds what a slow receiver costs this node's disk. */
  #isLogTooLong ({ applied, bytes }: Transfer): boolean {
    const { core, settings } = this.#context
    return applied !== Infinity && isLogTooLong(core(), settings, bytes)
  }

  #pin (transfer: Transfer, applied: number): void {
    transfer.applied = applied
    this.#context.host.pin(transfer, applied)
  }

  async #unlink (transfer: Transfer): Promise<void> {
    const { image } = transfer
    transfer.image = transfer.offer = null
    await image?.remove()
  }
}
