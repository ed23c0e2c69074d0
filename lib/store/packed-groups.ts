import type { Group } from '../core/model/entry.ts'
import { ByteReader, ByteWriter } from '../wire/bytes.ts'
import { decodeGroup, encodeGroup } from '../wire/group.ts'

const PIECE_BYTES = 64 * 1024

/**
 * Holds groups as their records, outside the heap, and decodes one at a time in each iteration. A small write takes
 * more than ten times its bytes once it is decoded.
 */
export class PackedGroups implements Iterable<Group> {
  readonly #pieces: Uint8Array[] = []
  #writer: ByteWriter | null = null

  push (group: Group): void {
    this.#writer ??= new ByteWriter()
    this.#writer.bytes(encodeGroup(group))
    if (this.#writer.length >= PIECE_BYTES) this.#endPiece()
  }

  * [Symbol.iterator] (): Generator<Group> {
    this.#endPiece()
    for (const piece of this.#pieces) {
      for (const reader = new ByteReader(piece); reader.remaining > 0;) yield decodeGroup(reader.bytes())
    }
  }

  #endPiece (): void {
    if (this.#writer !== null) this.#pieces.push(this.#writer.finish())
    this.#writer = null
  }
}
