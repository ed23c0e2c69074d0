/** A copy of one outgoing delta in the database, from which its upload continues after a restart. */
import { toBytes } from '../../../base/text.ts'
import { ByteReader, ByteWriter, setU32 } from '../../../wire/bytes.ts'
import { crc32c } from '../../../wire/crc32c.ts'
import type { OutgoingDelta, SpoolRecords } from '../delta-transport.ts'
import type { Header } from '../model/delta.ts'
import { decodeHeader, encodeHeader } from '../model/delta.ts'

/** Larger deltas are uploaded without spooling. */
const SPOOL_BYTES_MAX = 2 ** 30
const CHECKSUM_BYTES = 4

export interface Spooled {
  readonly header: Header
  readonly pieces: number
  readonly bytes: number
}

/** Record 0 describes the delta. It is written last, and deleted first. The pieces follow it. */
export class DeltaSpool {
  readonly #records: SpoolRecords

  constructor (records: SpoolRecords) {
    this.#records = records
  }

  /** Null unless a whole delta is stored. */
  async load (): Promise<Spooled | null> {
    const content = await this.#get(0, '')
    if (content === null) return null
    const reader = new ByteReader(content)
    return { header: decodeHeader(reader.bytes()), pieces: reader.varint(), bytes: reader.varint() }
  }

  /** Copies a delta into the empty spool. Returns false, leaving a partial copy, if it is too large. */
  async store (outgoing: OutgoingDelta): Promise<boolean> {
    let [pieces, bytes] = [0, 0]
    for (let isLast = false; !isLast;) {
      const piece = await outgoing.piece(pieces)
      bytes += piece.bytes.length
      if (bytes > SPOOL_BYTES_MAX) return false
      await this.#put(++pieces, outgoing.header.id, piece.bytes)
      ;({ isLast } = piece)
    }
    const out = new ByteWriter(256)
    out.bytes(encodeHeader(outgoing.header))
    out.varint(pieces)
    out.varint(bytes)
    await this.#put(0, '', out.finish())
    return true
  }

  /** Returns null if the piece is damaged or gone, as after a reset. The site then sends a new delta. */
  piece (id: string, number: number): Promise<Uint8Array | null> { return this.#get(number + 1, id) }

  clear (): Promise<void> { return this.#records.clear() }

  async #put (number: number, id: string, content: Uint8Array): Promise<void> {
    const record = new Uint8Array(CHECKSUM_BYTES + content.length)
    setU32(record, 0, checksumOf(id, content))
    record.set(content, CHECKSUM_BYTES)
    await this.#records.put(number, record)
  }

  async #get (number: number, id: string): Promise<Uint8Array | null> {
    const record = await this.#records.get(number)
    if (record === undefined || record.length < CHECKSUM_BYTES) return null
    const content = record.subarray(CHECKSUM_BYTES)
    return new ByteReader(record).u32() === checksumOf(id, content) ? content : null
  }
}

/** Includes the delta's id, so that another delta's piece fails the check. */
function checksumOf (id: string, content: Uint8Array): number {
  return crc32c(content, crc32c(toBytes(id)))
}
