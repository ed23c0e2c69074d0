const SLAB_BYTES = 8192
/** Larger buffers get memory of their own. */
const CUT_BYTES_MAX = 1024

/**
 * Cuts small buffers out of a larger one: an ArrayBuffer for each costs more than filling it. A view keeps its whole
 * slab alive, so buffers that share a slab should live about as long. No byte is handed out twice.
 */
export class Slab {
  #buffer = new ArrayBuffer(0)
  #used = SLAB_BYTES

  /** Zeroed. */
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

/** For what lives as long as an entry of the log is in memory. */
export const entrySlab = new Slab()
/** For what is copied, sent or written at once. */
export const scratchSlab = new Slab()
