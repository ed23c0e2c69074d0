/**
 * A cluster remembers an idempotency key with the digest of its write. To restore a key without repeating that write,
 * which would bring back old values, a seeder submits a write that changes nothing and has the same digest.
 */
import { digestOf } from '../core/model/idempotency.ts'
import { encodeOperations } from '../wire/operations.ts'
import { HIDDEN, hiddenOwners } from './keys.ts'

/** The multiplier of FNV-1a, and its inverse modulo 2^32. */
const PRIME = 0x01000193
const INVERSE = 0x359c449b
/** The key bytes chosen to force the digest: two from a table, one computed, and three searched. */
const FREE_BYTES = 6

/** Finds bodies by meeting in the middle: each step of FNV-1a can be undone. */
export class DigestBodies {
  /** Deletes a key that never exists. The key ends the body, and the free bytes end the key. */
  readonly #template: Uint8Array
  /** The hash states after two free bytes, by their upper 24 bits. The third byte sets the lower 8. */
  readonly #states = new Map<number, readonly [first: number, second: number, state: number]>()

  /** `prefix`: the beginning of that key, in a range that holds no keys of users. */
  constructor (prefix: Uint8Array = Uint8Array.of(...HIDDEN, hiddenOwners.archive)) {
    const key = Uint8Array.of(...prefix, ...Buffer.from('restored/'), ...new Uint8Array(FREE_BYTES))
    this.#template = encodeOperations([{ type: 'del', key }]).slice()
    const start = digestOf(this.#template.subarray(0, -FREE_BYTES))
    for (let first = 0; first < 256; first++) {
      for (let second = 0; second < 256; second++) {
        const state = Math.imul(Math.imul(start ^ first, PRIME) ^ second, PRIME)
        this.#states.set(state >>> 8, [first, second, state])
      }
    }
  }

  bodyWith (digest: number): Uint8Array {
    const undo = (state: number, byte: number): number => Math.imul(state, INVERSE) ^ byte
    for (let tail = 0; tail < 2 ** 24; tail++) {
      const [fourth, fifth, sixth] = [tail >>> 16, (tail >>> 8) & 255, tail & 255]
      const wanted = undo(undo(undo(undo(digest, sixth), fifth), fourth), 0)
      const found = this.#states.get(wanted >>> 8)
      if (found === undefined) continue
      const body = Uint8Array.from(this.#template)
      body.set([found[0], found[1], (found[2] ^ wanted) & 255, fourth, fifth, sixth], body.length - FREE_BYTES)
      return body
    }
    throw new RangeError(`No body has the digest ${digest}`)
  }
}
