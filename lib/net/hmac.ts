import { hmac } from '@noble/hashes/hmac.js'
import { sha256 } from '@noble/hashes/sha2.js'

/** Computes the HMAC-SHA256 of the concatenated parts. */
export type Hmac = (...parts: Uint8Array[]) => Uint8Array

// `node:crypto` is a hundred times as fast for large frames. It is not imported, because browsers have only the
// asynchronous Web Crypto.
const native = globalThis.process?.getBuiltinModule?.('node:crypto')

export const hmacWith: (key: Uint8Array) => Hmac = native === undefined
  ? portableHmac
  : (key) => {
      const keyObject = native.createSecretKey(key)
      return (...parts) => {
        const mac = native.createHmac('sha256', keyObject)
        for (const part of parts) mac.update(part)
        return mac.digest()
      }
    }

/** The pure JavaScript fallback. */
export function portableHmac (key: Uint8Array): Hmac {
  const keyed = hmac.create(sha256, key)
  return (...parts) => {
    // Cloning the keyed state saves hashing two blocks.
    const mac = keyed.clone()
    for (const part of parts) mac.update(part)
    return mac.digest()
  }
}
