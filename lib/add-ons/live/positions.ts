import { createCipheriv, createHmac, hkdfSync, timingSafeEqual } from 'node:crypto'

const TAG_BYTES = 16
/** A position within the initial snapshot contains a key, and must fit into a request header. */
const POSITION_MAX = 1024

/**
 * Encrypts and authenticates positions. In plain text they would show the prefix of the range and how much the whole
 * cluster writes, and a client could go back to values that were deleted before it had access. The tag is the IV, as in
 * SIV, so no nonce can repeat.
 */
export class PositionCipher {
  readonly #tagKey: Buffer
  readonly #cipherKey: Buffer

  constructor (secret: string | Uint8Array) {
    const keys = Buffer.from(hkdfSync('sha256', secret, '', 'quorum-level/live 1', 64))
    this.#tagKey = keys.subarray(0, 32)
    this.#cipherKey = keys.subarray(32)
  }

  /** `scope`: the user and the range, as JSON. Returns '' for a position that is too long. */
  seal (position: string, scope: string): string {
    if (position.length > POSITION_MAX) return ''
    const plain = Buffer.from(position)
    const tag = this.#tag(plain, scope)
    return Buffer.concat([tag, this.#crypt(plain, tag)]).toString('base64url')
  }

  /** Decrypts a position. Undefined unless `seal()` produced it for this scope. */
  open (sealed: unknown, scope: string): string | undefined {
    const bytes = Buffer.from(typeof sealed === 'string' ? sealed : '', 'base64url')
    if (bytes.length <= TAG_BYTES || bytes.length > TAG_BYTES + POSITION_MAX) return
    const tag = bytes.subarray(0, TAG_BYTES)
    const plain = this.#crypt(bytes.subarray(TAG_BYTES), tag)
    return timingSafeEqual(tag, this.#tag(plain, scope)) ? plain.toString() : undefined
  }

  #tag (plain: Buffer, scope: string): Buffer {
    return createHmac('sha256', this.#tagKey).update(`${scope}\n`).update(plain).digest().subarray(0, TAG_BYTES)
  }

  #crypt (bytes: Buffer, iv: Buffer): Buffer {
    return createCipheriv('aes-256-ctr', this.#cipherKey, iv).update(bytes)
  }
}
