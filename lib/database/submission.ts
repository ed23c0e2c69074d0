import { codes, ReplicatorError } from '../base/errors.ts'
import type { Lasting } from '../wire/operations.ts'
import { operationsOf, OperationsWriter, OPERATIONS_MAX, TTL_MS_MAX } from '../wire/operations.ts'
import { KEY_BYTES_MAX } from '../wire/group.ts'
import type { PutOptions, WriteOptions } from './write-options.ts'
import { putOptions, writeOptions } from './write-options.ts'
import type { Data, PrivateOperation } from './private-api.ts'
import type { Gate } from './gate.ts'
import { assertEncoded, toBytes } from './formats.ts'
import { isReserved } from '../store/keys.ts'
import { stripPrefix } from './ranges.ts'
import { stepOf } from './transaction-view.ts'

export interface WriteLimits {
  /** Largest key, in bytes. */
  keyBytesMax: number
  /** Largest value, in bytes. */
  valueBytesMax: number
  /** Largest encoded write, in bytes. */
  writeBytesMax: number
}

/** The write path: encodes what the private API was given, and hands it to the gate as one write. */
export class Submission {
  readonly limits: WriteLimits
  readonly #gate: Gate
  readonly #prefixLength: number

  constructor (gate: Gate, prefixLength: number, limits: WriteLimits) {
    this.#gate = gate
    this.#prefixLength = prefixLength
    this.limits = limits
  }

  /**
   * Submits these operations as one write. They are encoded before this returns, so their memory is the caller's again.
   */
  write (operations: readonly PrivateOperation[], options: WriteOptions, known = writeOptions): Promise<void> {
    const { length } = operations
    assertSize(length, 0, this.limits)
    // There is at least one. Those of a batch are often of one size; where they are not, the writer makes more room.
    const { key, value } = operations[length - 1] as PrivateOperation
    const bytes = (key?.length ?? 0) + (value?.length ?? 0)
    const writer = new OperationsWriter(length, Math.min(bytes, this.limits.writeBytesMax / length))
    for (const op of operations) this.add(writer, op)
    return this.submit(writer, options, known)
  }

  /** One put. */
  put (key: Data, value: Data, options: WriteOptions & PutOptions): Promise<void> {
    const { ttlMs, ephemeral } = options
    return this.write([{ type: 'put', key, value, ttlMs, ephemeral }], options, putOptions)
  }

  /** Adds an operation to a write. Throws as soon as one breaks a limit: what can only fail is not kept in memory. */
  add (writer: OperationsWriter, operation: PrivateOperation): void {
    const { type, key: given, value, sublevel, ttlMs, ephemeral, ifAbsent, ifValue, db } = operation
    // Options of `replicator.batch()`.
    if (ifAbsent !== undefined) this.#gate.onUnknownOption('ifAbsent')
    if (ifValue !== undefined) this.#gate.onUnknownOption('ifValue')
    if (db !== undefined) this.#gate.onUnknownOption('db')
    if (sublevel != null) {
      throw new ReplicatorError(
        codes.notSupported,
        'A batch cannot write to a sublevel that is not part of the replicated database: ' +
          'write there in a batch of its own',
        { outcome: 'aborted' }
      )
    }
    const { keyBytesMax, valueBytesMax, writeBytesMax } = this.limits
    const key = measured('key', stripPrefix(given, this.#prefixLength), keyBytesMax)
    // Text has no such bytes.
    if (typeof key !== 'string' && isReserved(key)) {
      throw new ReplicatorError(
        codes.reservedKey,
        'Keys that begin with eight 0xff bytes are reserved for the replicator: use another key',
        { outcome: 'aborted' }
      )
    }
    if (type === 'del') writer.add(key, null)
    else {
      const option = valueBytesMax < writeBytesMax ? 'valueBytesMax' : 'writeBytesMax'
      writer.add(key, measured('value', value as Data, valueBytesMax, option), lastingOf(ttlMs, ephemeral))
    }
    assertSize(writer.count, writer.length, this.limits)
  }

  /** Submits one write. Throws at once if it breaks a limit; then nothing is submitted. */
  submit (
    writer: OperationsWriter,
    options: WriteOptions & { readonly snapshot?: object | null } = {},
    known = writeOptions
  ): Promise<void> {
    const { level, owns } = writer
    const body = writer.finish()
    const step = stepOf(options)
    for (const option in options) {
      if (!known.has(option) && (step === null || option !== 'snapshot')) this.#gate.onUnknownOption(option)
    }
    if (step !== null) {
      const enter = (): Promise<void> => {
        step.write(operationsOf(body))
        step.enter()
        return step.view.settled
      }
      return step.isBehindReads && step.after !== null ? step.after.then(enter) : enter()
    }
    const key = idempotencyKeyOf(options)
    assertSize(0, body.length, this.limits)
    return this.#gate.write(body, key, level, owns)
  }
}

function lastingOf (ttlMs: number | undefined, ephemeral: boolean | undefined): Lasting | undefined {
  if (ephemeral !== undefined && typeof ephemeral !== 'boolean') {
    throw new TypeError("The option 'ephemeral' must be a boolean")
  }
  if (ttlMs === undefined) return ephemeral === true ? 'owned' : undefined
  if (ephemeral === true) throw new TypeError("A key with 'ephemeral' takes no 'ttlMs': it goes with this node")
  if (Number.isInteger(ttlMs) && ttlMs >= 1 && ttlMs <= TTL_MS_MAX) return ttlMs
  throw new TypeError(`The option 'ttlMs' must be a whole number from 1 to ${TTL_MS_MAX}`)
}

/** Throws if it is too long: `option` raises that limit. Text stays text, unless it has to be encoded to tell. */
function measured (what: 'key' | 'value', data: Data, bytesMax: number, option = 'keyBytesMax'): Data {
  assertEncoded(data, what)
  const isShort = typeof data === 'string' && 3 * data.length <= bytesMax
  if (isShort) return data
  const bytes = toBytes(data)
  if (bytes.length <= bytesMax) return bytes
  throw tooLarge(
    `A ${what} of ${bytes.length} bytes exceeds the limit of ${bytesMax}: ` +
      `raise ${option}${what === 'value' ? ' (an observer writes at most 1 MiB)' : ''}`
  )
}

function assertSize (count: number, bytes: number, { writeBytesMax }: WriteLimits): void {
  if (count > OPERATIONS_MAX) {
    throw tooLarge(`A write of ${count} operations or more exceeds the limit of ${OPERATIONS_MAX}: split it`)
  }
  if (bytes > writeBytesMax) {
    throw tooLarge(
      `A write of ${bytes} bytes or more exceeds the limit of ${writeBytesMax}: split the batch, ` +
        'or raise writeBytesMax (an observer writes at most 1 MiB)'
    )
  }
}

/** Empty if there is none. */
export function idempotencyKeyOf ({ idempotencyKey }: WriteOptions): string {
  if (idempotencyKey === undefined) return ''
  const isText = typeof idempotencyKey === 'string' && idempotencyKey !== ''
  const bytes = isText ? toBytes(idempotencyKey) : new Uint8Array(0)
  // Half of a character would be taken for any other half.
  if (!isText || new TextDecoder().decode(bytes) !== idempotencyKey) {
    throw new TypeError("The option 'idempotencyKey' must be a non-empty string of whole characters")
  }
  if (bytes.length > KEY_BYTES_MAX) {
    throw tooLarge(`An idempotencyKey of ${bytes.length} bytes exceeds the limit of ${KEY_BYTES_MAX}`)
  }
  return idempotencyKey
}

function tooLarge (message: string): ReplicatorError {
  return new ReplicatorError(codes.tooLarge, message, { outcome: 'aborted' })
}
