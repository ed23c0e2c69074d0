import { Operations } from '../core/model/operations.ts'
import { ByteReader, ByteWriter } from './bytes.ts'
import { entrySlab } from './slab.ts'

/** One change of one key. Keys and values are bytes as the store keeps them. */
export type Operation =
  /** `deadline`, in a transaction: the age of the log at which its TTL ends. `lasts` is about the time left then. */
  | { type: 'put', key: Uint8Array, value: Uint8Array, lasts?: Lifetime, deadline?: number }
  | { type: 'del', key: Uint8Array }

export const TTL_MS_MAX = 2 ** 48

/** How long an expiring key lasts: so many milliseconds, or as long as the start of the node that has written it. */
export type Lifetime = number | 'owned'

/** One write has no more operations. */
export const OPERATIONS_MAX = 1_000_000

/**
 * Encodes the operations of one write. The same bytes travel to the coordinator, to the participants
 * and into the log. They share no memory with the operations.
 */
export class OperationsWriter {
  readonly #writer: ByteWriter
  /** How many there will be; 0 if that is not known. */
  readonly #expected: number
  count = 0
  /** From which level on nodes can read this. */
  level = 1
  /** A key belongs to its writer. */
  owns = false

  /** `size`: about how many bytes each of the expected operations takes; all together, if their number is not known. */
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

/**
 * Returns how many there are. Throws a WireError on anything but a whole, valid encoding. `whole`: what `body` is a
 * part of.
 */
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

/** The operations of a body that was checked, as views on it. */
export function * operationsOf (body: Uint8Array): Generator<Operation> {
  const operations = new Operations(body)
  while (operations.next()) yield operationAt(operations)
}

/** The one that they are at. */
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

/** What one operation adds to a write, not counting the lengths and types. */
export function operationBytes (op: Operation): number {
  return op.key.length + (op.type === 'put' ? op.value.length : 0)
}
