import { keyString, toBytes } from '../../base/text.ts'
import type { Data } from '../../database/private-api.ts'
import type { ByteRange } from '../../store/keys.ts'

/** Longer keys and bounds are not cached. */
export const KEY_LENGTH_MAX = 1024
/** A read of more keys is bulk work, which bypasses the cache. */
export const KEYS_MAX = 1024

const NOT_ASCII = /[^\0-\x7f]/
const FNV_OFFSET = 0x811c9dc5 | 0
const FNV_PRIME = 0x01000193

/** Returns a key's id: one character for each of its bytes, so that ids sort as keys do. */
export function idOf (key: Data): string {
  if (typeof key !== 'string') return keyString(key)
  return NOT_ASCII.test(key) ? keyString(toBytes(key)) : key
}

export function keyOfId (id: string): Buffer {
  return Buffer.from(id, 'latin1')
}

export function isTooLong (key: Data): boolean {
  return key.length > KEY_LENGTH_MAX
}

/** The bounds of a range of ids, as bytes. */
export function boundsOf ({ gte, lt }: { gte: string, lt: string }): ByteRange {
  return { gte: keyOfId(gte), lt: keyOfId(lt) }
}

/** Copies an id before it is kept. A caller's string may be a slice, which keeps a whole request alive. */
export function copyId (id: string): string {
  return keyOfId(id).toString('latin1')
}

export function hashOfId (id: string): number {
  let hash = FNV_OFFSET
  for (let i = 0; i < id.length; i++) hash = Math.imul(hash ^ id.charCodeAt(i), FNV_PRIME)
  return fold(hash)
}

/** Equals `hashOfId(idOf(key))`, and allocates nothing. */
export function hashOfBytes (key: Uint8Array): number {
  let hash = FNV_OFFSET
  for (let i = 0; i < key.length; i++) hash = Math.imul(hash ^ (key[i] as number), FNV_PRIME)
  return fold(hash)
}

/** Reduces a hash to 30 bits, which V8 stores unboxed. */
function fold (hash: number): number {
  return (hash ^ (hash >>> 15)) & 0x3fffffff
}

/** A Bloom filter with one bit for each hash. */
export class HashFilter {
  readonly #words: Int32Array

  constructor (bits: number) {
    this.#words = new Int32Array(Math.ceil(bits / 32))
  }

  add (hash: number): void {
    const at = (hash >>> 5) % this.#words.length
    this.#words[at] = (this.#words[at] as number) | (1 << hash)
  }

  mayHave (hash: number): boolean {
    const at = (hash >>> 5) % this.#words.length
    return ((this.#words[at] as number) & (1 << hash)) !== 0
  }

  clear (): void {
    this.#words.fill(0)
  }
}
