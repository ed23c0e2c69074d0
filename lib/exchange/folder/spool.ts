/** A copy of one outgoing delta in the database, from which its upload continues after a restart. */
import { codes } from '../../base/errors.ts'
import { ByteReader, ByteWriter, WireError } from '../../wire/bytes.ts'
import type { Outgoing } from '../courier.ts'
import type { Header } from '../model/delta.ts'
import { decodeHeader, decodePiece, encodeHeader } from '../model/delta.ts'
import { NUMBER_MAX } from '../model/records.ts'
import type { Scope } from '../scope.ts'
import type { Site } from '../site.ts'

/** A larger delta is not copied. */
const SPOOL_BYTES_MAX = 2 ** 30

/** A delta in the spool, with the count and the bytes of its pieces. */
export interface Spooled {
  readonly header: Header
  readonly pieces: number
  readonly bytes: number
}

export interface Spool {
  /** Null unless a whole delta is stored. */
  load (): Promise<Spooled | null>
  /** The spool must be empty. False if the delta is too large: then a part of it is stored. */
  store (outgoing: Outgoing): Promise<boolean>
  /** Null if it is damaged, or gone, as after a reset. */
  piece (id: string, number: number): Promise<Uint8Array | null>
  clear (): Promise<void>
}

export class StoredSpool implements Spool {
  readonly #site: Site
  readonly #scope: Scope

  constructor (site: Site, scope: Scope) {
    this.#site = site
    this.#scope = scope
  }

  async load (): Promise<Spooled | null> {
    const record = await this.#read(this.#scope.keys.upload)
    if (record === undefined) return null
    const reader = new ByteReader(record)
    return unlessDamaged(() =>
      ({ header: decodeHeader(reader.bytes()), pieces: reader.varint(), bytes: reader.varint() }))
  }

  async store (outgoing: Outgoing): Promise<boolean> {
    const { keys } = this.#scope
    let [pieces, bytes] = [0, 0]
    for (let isLast = false; !isLast; pieces++) {
      const piece = await outgoing.piece(pieces)
      bytes += piece.bytes.length
      if (bytes > SPOOL_BYTES_MAX) return false
      await this.#write(keys.spooled(pieces), piece.bytes)
      ;({ isLast } = piece)
    }
    const out = new ByteWriter(256)
    out.bytes(encodeHeader(outgoing.header))
    out.varint(pieces)
    out.varint(bytes)
    await this.#write(keys.upload, out.finish())
    return true
  }

  async piece (id: string, number: number): Promise<Uint8Array | null> {
    const bytes = await this.#read(this.#scope.keys.spooled(number))
    return bytes !== undefined && unlessDamaged(() => decodePiece(bytes).id) === id ? bytes : null
  }

  async clear (): Promise<void> {
    const { keys } = this.#scope
    // The record of the whole delta sorts before its pieces, so it goes first.
    const range = [keys.upload, keys.spooled(NUMBER_MAX)] as const
    for (let isDone = false; !isDone;) {
      isDone = await this.#site.perform(async draft => {
        const { entries, isEnd } = await draft.snapshot.entries(range, 8)
        for (const [record] of entries) draft.store(record, null)
        return isEnd
      })
    }
  }

  async #read (record: Uint8Array): Promise<Uint8Array | undefined> {
    for (;;) {
      const found = await this.#site.steps.read(snapshot => snapshot.getMany([record]))
      if (found !== null) return found[0]
    }
  }

  async #write (record: Uint8Array, bytes: Uint8Array): Promise<void> {
    await this.#site.perform(async draft => {
      if (!draft.take(bytes.length)) return null
      draft.store(record, bytes)
      return true
    })
  }
}

/** The site still has the data of a damaged copy, and sends them in a new delta. */
function unlessDamaged<Result> (decode: () => Result): Result | null {
  try {
    return decode()
  } catch (error) {
    if (error instanceof WireError || (error as { code?: unknown }).code === codes.exchangeDamaged) return null
    throw error
  }
}
