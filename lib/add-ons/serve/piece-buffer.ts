import { ByteWriter } from '../../wire/bytes.ts'

/** Small pieces share a block, so that they cost bytes and not objects. */
const BLOCK_BYTES_MIN = 16 * 1024

/** The pieces of an unfinished upload. They are copied, because a view would keep its whole frame in memory. */
export class PieceBuffer {
  length = 0
  /** The allocated bytes. Only the last block has spare room. */
  capacity = 0
  readonly #blocks: Uint8Array[] = []

  add (bytes: Uint8Array): void {
    const [last, spare] = [this.#blocks.at(-1), this.capacity - this.length]
    last?.set(bytes.subarray(0, spare), last.length - spare)
    this.length += bytes.length
    if (bytes.length <= spare) return
    const block = new Uint8Array(Math.max(BLOCK_BYTES_MIN, bytes.length - spare))
    block.set(bytes.subarray(spare))
    this.#blocks.push(block)
    this.capacity += block.length
  }

  /** Returns the whole upload, given its last piece. */
  finish (last: Uint8Array): Uint8Array {
    const whole = new ByteWriter(this.length + last.length)
    for (const block of this.#blocks) whole.raw(block.subarray(0, this.length - whole.length))
    whole.raw(last)
    return whole.finish()
  }
}
