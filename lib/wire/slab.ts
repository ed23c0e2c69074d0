const SLAB_BYTES = 8192
/** Larger buffers get memory of their own. */
const CUT_BYTES_MAX = 1024

/**
 * Cuts small buffers out of a larger one: an ArrayBuffer for each costs more than filling it. Each buffer keeps its
 * whole slab alive, so buffers that share a slab should live about as long. No byte is handed out twice.
 */
export class Slab {
  #buffer = new ArrayBuffer(0)
  #used = SLAB_BYTES

  /** Returns a zero-filled buffer. */
  take (length: number): Uint8Array {
    if (length > CUT_BYTES_MAX) return new Uint8Array(length)
    if (this.#used + length >= SLAB_BYTES) {
      this.#buffer = new ArrayBuffer(SLAB_BYTES)
      this.#used = 0
    }
    this.#used += length
    return new Uint8Array(this.#buffer, this.#used - length, length)
  }
}

/** For buffers that live as long as a log entry stays in memory. */
export const entrySlab = new Slab()
/** For buffers that are copied, sent or written immediately. */
export const scratchSlab = new Slab()
