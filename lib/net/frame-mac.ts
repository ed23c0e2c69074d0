import { WireError } from '../wire/bytes.ts'
import { equalBytes } from './equal-bytes.ts'
import { hmacWith } from './hmac.ts'
import type { Hmac } from './hmac.ts'

/** The first half of an HMAC-SHA256. */
export const tagBytes = 16

export interface FrameMacs {
  sending: FrameMac
  receiving: FrameMac
}

/**
 * Computes or verifies the frame tags of one direction. Each tag covers the frame's sequence number, so a man in the
 * middle can read and block traffic, but not modify, inject, replay, reorder or skip frames.
 */
export class FrameMac {
  readonly #hmac: Hmac
  readonly #number = new Uint8Array(8)
  readonly #numberView = new DataView(this.#number.buffer)
  #count = 0

  constructor (key: Uint8Array) {
    this.#hmac = hmacWith(key)
  }

  /** The tag of the next frame, which is given in parts. */
  tag (...parts: Uint8Array[]): Uint8Array {
    this.#numberView.setUint32(0, Math.floor(this.#count / 0x100000000))
    this.#numberView.setUint32(4, this.#count >>> 0)
    this.#count++
    return this.#hmac(this.#number, ...parts).subarray(0, tagBytes)
  }

  /** Strips the next frame's tag. Throws a WireError if the tag is wrong. */
  open (sealed: Uint8Array): Uint8Array {
    if (sealed.length < tagBytes) throw new WireError('a frame without a tag')
    const frame = sealed.subarray(0, sealed.length - tagBytes)
    if (!equalBytes(this.tag(frame), sealed.subarray(frame.length))) throw new WireError('a frame with a wrong tag')
    return frame
  }
}
