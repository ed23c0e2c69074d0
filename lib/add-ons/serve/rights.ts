import { sha256 } from '@noble/hashes/sha2.js'
import { compareBytes, concat } from '../../base/bytes.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { toBytes } from '../../base/text.ts'
import type { WriteLimits } from '../../database/submission.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import { tooLarge } from '../../database/too-large.ts'
import { hiddenRange } from '../../replicator/kernel/hidden.ts'
import { isOwnedBy, isReserved, RESERVED } from '../../store/keys.ts'
import { OPEN_END } from '../../wire/client-messages.ts'
import { KEY_BYTES_MAX } from '../../wire/group.ts'
import type { Operation } from '../../wire/operations.ts'
import { checkOperations, TTL_MS_MAX } from '../../wire/operations.ts'

const [LOCKS] = hiddenRange('locks')

/**
 * The permissions of one secret. Confines a client's keys and ranges to its root, except for the texts of `lookup`
 * and `count`, which those calls prefix themselves. The only reachable hidden keys are the lock tickets under that
 * root, which need write access.
 */
export class Rights {
  /** The prefix of the client's sublevel; empty for the whole database. */
  readonly root: string
  readonly isReadOnly: boolean
  readonly #prefix: Uint8Array
  readonly #lockPrefix: Uint8Array
  readonly #limits: WriteLimits

  constructor (root: string, isReadOnly: boolean, limits: WriteLimits) {
    this.root = root
    this.isReadOnly = isReadOnly
    this.#prefix = toBytes(root)
    this.#lockPrefix = concat(LOCKS, this.#prefix)
    this.#limits = limits
  }

  assertWrites (): void {
    if (this.isReadOnly) throw denied('The secret of this client allows only reading: use another one to write')
  }

  /** Maps a user key to its stored form, refusing reserved keys. */
  key (key: Uint8Array): Uint8Array {
    if (isReserved(key)) throw denied('A client cannot reach the keys that are reserved for the replicator')
    return this.bound(key)
  }

  /** Maps a range bound or seek target, which may lie beyond all user keys. */
  bound (key: Uint8Array): Uint8Array {
    return this.#prefix.length === 0 ? key : concat(this.#prefix, key)
  }

  range ({ gte, lt }: { readonly gte: Uint8Array, readonly lt: Uint8Array }): KeyRange {
    if (this.root === '') return [isReserved(gte) ? RESERVED : gte, isReserved(lt) ? RESERVED : lt]
    // No key of a sublevel is reserved.
    return [this.bound(gte), compareBytes(lt, OPEN_END) === 0 ? this.#end : this.bound(lt)]
  }

  /** Like `range()`, but with the sublevel's own upper bound, so feed positions match those on a node. */
  feedRange ({ gte, lt }: { readonly gte: Uint8Array, readonly lt: Uint8Array }): KeyRange {
    return this.range({ gte: isReserved(gte) ? RESERVED : gte, lt: isReserved(lt) ? OPEN_END : lt })
  }

  /** The upper bound of the client's sublevel. */
  get #end (): Uint8Array { return toBytes(`${this.root.slice(0, -1)}"`) }

  lockRange ({ gte, lt }: { readonly gte: Uint8Array, readonly lt: Uint8Array }): KeyRange {
    return [this.#lockKey(gte), this.#lockKey(lt)]
  }

  /** Maps a user key or lock ticket to its stored form, and checks its size. */
  writableKey (key: Uint8Array): Uint8Array {
    const stored = isOwnedBy('locks', key) ? this.#lockKey(key) : this.key(key)
    const { keyBytesMax } = this.#limits
    if (stored.length <= keyBytesMax || (isReserved(stored) && stored.length <= 2 ** 20)) return stored
    throw tooLarge(`A key of ${stored.length} bytes exceeds the limit of ${keyBytesMax}: raise the nodes' keyBytesMax`)
  }

  /** Maps a stored key back to the client's form. */
  toClient (key: Uint8Array): Uint8Array {
    if (this.root === '') return key
    return isReserved(key) ? concat(LOCKS, key.subarray(this.#lockPrefix.length)) : key.subarray(this.#prefix.length)
  }

  /** Checks the encoding and the size of a client's write, and returns the number of its operations. */
  countOperations (body: Uint8Array): number {
    this.assertWrites()
    const { writeBytesMax } = this.#limits
    const count = checkOperations(body)
    const size = body.length + count * this.#prefix.length
    if (size <= writeBytesMax) return count
    throw tooLarge(`A write of ${size} bytes exceeds the limit of ${writeBytesMax}: raise writeBytesMax on the nodes`)
  }

  /** Validates an operation, and replaces its key with the stored form. */
  admit (operation: Operation): Operation {
    const { valueBytesMax } = this.#limits
    operation.key = this.writableKey(operation.key)
    if (operation.type === 'del') return operation
    const { key, value: { length }, lasts } = operation
    if (length > valueBytesMax) {
      throw tooLarge(`A value of ${length} bytes exceeds the nodes' valueBytesMax, ${valueBytesMax}: raise that`)
    }
    if (typeof lasts === 'number' && lasts > TTL_MS_MAX) throw tooLarge(`A TTL exceeds ${TTL_MS_MAX} ms`)
    if (isReserved(key) && (lasts !== 'owned' || length > 0)) throw denied('A lock key must be ephemeral and empty')
    return operation
  }

  /** Each root has idempotency keys of its own: else a client could suppress the writes of others. */
  idempotencyKey (key: string): string {
    if (key === '') return key
    this.assertWrites()
    return scopedIdempotencyKey(this.root, key)
  }

  /** Reverses `idempotencyKey()` for feeds; empty for another root's key. */
  idempotencyKeyToClient (key: string): string {
    return key.startsWith(this.root) ? key.slice(this.root.length) : ''
  }

  equals (other: Rights): boolean {
    return this.root === other.root && this.isReadOnly === other.isReadOnly
  }

  #lockKey (key: Uint8Array): Uint8Array {
    this.assertWrites()
    if (compareBytes(key.subarray(0, LOCKS.length), LOCKS) !== 0) throw denied('This is not a lock key')
    return concat(this.#lockPrefix, key.subarray(LOCKS.length))
  }
}

export function scopedIdempotencyKey (root: string, key: string): string {
  const scoped = toBytes(root + key)
  return scoped.length <= KEY_BYTES_MAX ? root + key : sha256(scoped).toHex()
}

function denied (message: string): ReplicatorError {
  return new ReplicatorError(codes.unauthorized, message, { outcome: 'aborted' })
}
