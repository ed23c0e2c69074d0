import { Operations } from '../core/model/operations.ts'
import { ByteReader, ByteWriter } from './bytes.ts'
import { entrySlab } from './slab.ts'

/** One change of one key. Keys and values are bytes as the store keeps them. */
export type Operation =
  /** In a transaction, `deadline` is the log age at which the TTL ends, and `lasts` the approximate time left. */
  | { type: 'put', key: Uint8Array, value: Uint8Array, lasts?: Lifetime, deadline?: number }
  | { type: 'del', key: Uint8Array }

export const TTL_MS_MAX = 2 ** 48

/** A TTL in milliseconds, or 'owned' for an ephemeral key, which ends with its writer's incarnation. */
export type Lifetime = number | 'owned'

/** The most operations in one write. */
export const OPERATIONS_MAX = 1_000_000

/**
 * Encodes the operations of one write. The same bytes travel to the coordinator, to the participants
 * and into the log. They share no memory with the operations.
 */
export class OperationsWriter {
  readonly #writer: ByteWriter
  /** The expected number of operations; 0 if unknown. */
  readonly #expected: number
  count = 0
  /** The lowest protocol level that can decode these operations. */
  level = 1
  /** Whether any key is ephemeral. */
  owns = false

  /** `size` estimates the bytes per operation, or the total if `expected` is 0. */
  constructor (expected = 0, size = 0) {
    this.#writer = new ByteWriter(16 + (expected === 0 ? size : expected * Math.ceil(4 + size)), entrySlab)
    this.#expected = expected
    if (expected > 0) this.#writer.varint(expected)
  }

  /** In bytes. */
  get length (): number {
    return this.#writer.length
  }

  /** `value`: null for a del. */
  add (key: Uint8Array | string, value: Uint8Array | string | null, lasts?: Lifetime): void {
    this.#writer.u8(value === null ? 0 : lasts === undefined ? 1 : lasts === 'owned' ? 3 : 2)
    this.#writer.data(key)
    if (value !== null) this.#writer.data(value)
    if (lasts !== undefined) {
      if (lasts === 'owned') this.owns = true
      else this.#writer.varint(lasts)
      this.level = 2
    }
    this.count++
  }

  /** The writer must not be used afterwards. */
  finish (): Uint8Array {
    if (this.#expected > 0) return this.#writer.finish()
    const whole = new ByteWriter(this.length + 8, entrySlab)
    whole.varint(this.count)
    whole.raw(this.#writer.finish())
    return whole.finish()
  }
}

export function encodeOperations (operations: readonly Operation[]): Uint8Array {
  let bytes = 0
  for (const op of operations) bytes += operationBytes(op)
  const writer = new OperationsWriter(operations.length, bytes / (operations.length || 1))
  for (const op of operations) {
    writer.add(op.key, op.type === 'put' ? op.value : null, op.type === 'put' ? op.lasts : undefined)
  }
  return writer.finish()
}

/** Validates `body`, and returns its number of operations, or throws a WireError. `whole` is the enclosing reader. */
export function checkOperations (body: Uint8Array, whole?: ByteReader): number {
  const reader = new ByteReader(body, whole)
  const count = reader.count(2)
  if (count > OPERATIONS_MAX) reader.fail('too many operations')
  for (let i = 0; i < count; i++) {
    const type = reader.u8()
    if (type > 3) reader.fail('unknown operation type')
    reader.skipBytes()
    if (type > 0) reader.skipBytes()
    if (type === 2 && reader.varint() === 0) reader.fail('a key that never is')
  }
  reader.end()
  return count
}

/** Yields the operations of a validated body. Their keys and values share its memory. */
export function * operationsOf (body: Uint8Array): Generator<Operation> {
  const operations = new Operations(body)
  while (operations.next()) yield operationAt(operations)
}

/** Returns the cursor's current operation. */
export function operationAt (operations: Operations): Operation {
  const { isPut, key, ttlMs, isOwned } = operations
  if (!isPut) return { type: 'del', key }
  const { value } = operations
  if (ttlMs === 0 && !isOwned) return { type: 'put', key, value }
  return { type: 'put', key, value, lasts: isOwned ? 'owned' : ttlMs }
}

/** The inverse of `encodeOperations`. Throws a WireError on anything but a whole, valid encoding. */
export function decodeOperations (body: Uint8Array): Operation[] {
  checkOperations(body)
  const [operations, decoded] = [new Operations(body), [] as Operation[]]
  while (operations.next()) decoded.push(operationAt(operations))
  return decoded
}

/** The size of an operation's key and value. */
export function operationBytes (op: Operation): number {
  return op.key.length + (op.type === 'put' ? op.value.length : 0)
}
