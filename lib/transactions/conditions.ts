import type { AnyLevel } from '../base/any-level.ts'
import { assertWithin } from '../database/decoder.ts'
import { assertEncoded, copyData, dataOf, toBytes } from '../database/formats.ts'
import type { Data, PrivateEncoding } from '../database/private-api.ts'
import { privateApi, rootOf } from '../database/private-api.ts'
import { codes, ReplicatorError } from '../base/errors.ts'
import { assertOptions } from '../base/read-flags.ts'
import { compareBytes } from '../wire/bytes.ts'
import type { PutOptions } from '../database/write-options.ts'
import type { TransactionOptions } from './call.ts'
import type { In, Transaction } from './transaction.ts'

/** When a write takes place. Both are about the moment at which it does. */
export interface Condition<V> {
  /** Only if the key is not there. */
  ifAbsent?: boolean | undefined
  /** Only if the key has this value: compared as it is stored. `undefined`: only if it is absent. */
  ifValue?: V | undefined
}

interface Encodings {
  keyEncoding?: any
  valueEncoding?: any
}

/** One of several writes that take place together, or not at all. */
export type ConditionalOperation<K, V> = (
  | { type: 'put', key: K, value: V } & PutOptions
  | { type: 'del', key: K }
) & Condition<V> & In<K, V> & Encodings

export type Conditional<K, V> = Condition<V> & In<K, V> & Encodings & TransactionOptions

const delOptions = ['type', 'key', 'db', 'keyEncoding', 'valueEncoding', 'ifAbsent', 'ifValue', 'sync']
const operationOptions = {
  put: new Set([...delOptions, 'value', 'ttlMs', 'ephemeral']),
  del: new Set(delOptions)
}

/** A condition did not hold: nothing was written. */
export class ConditionError extends ReplicatorError {
  override readonly key: unknown

  constructor (key: unknown, why: string) {
    super(codes.condition, `Nothing was written: ${why}`, { outcome: 'aborted' })
    this.key = key
  }
}

/** An operation in memory of its own. */
type Prepared = ConditionalOperation<any, any> & {
  /** The bytes that its key must have; null: any, or none. */
  readonly expected: Uint8Array | null
  /** What would be stored now for a stored value: an encoding may have written it otherwise once. */
  readonly renew: (stored: Uint8Array) => Uint8Array | null
}

/** Checks operations, and copies what they hold: their caller may change that. `whole`: the replicated database. */
export function prepare (operations: ReadonlyArray<ConditionalOperation<any, any>>, whole: AnyLevel): Prepared[] {
  if (!Array.isArray(operations)) throw new TypeError("The first argument 'operations' must be an array")
  return operations.map((operation: ConditionalOperation<any, any>) => prepareOne(operation, whole))
}

function prepareOne (operation: ConditionalOperation<any, any>, whole: AnyLevel): Prepared {
  const { db = whole, type, key, ifValue, ifAbsent } = operation
  if (type !== 'put' && type !== 'del') throw new TypeError("The 'type' of an operation must be 'put' or 'del'")
  assertOptions(operation, operationOptions[type])
  if (ifAbsent !== undefined && typeof ifAbsent !== 'boolean') {
    throw new TypeError("The option 'ifAbsent' must be a boolean")
  }
  assertWithin(db, whole)
  const level = privateApi(db)
  const values = level.valueEncoding(operation.valueEncoding)
  const expected = ifValue === undefined ? null : toBytes(encodeCopy(values, ifValue))
  const toData = dataOf(rootOf(level))
  const renew = (stored: Uint8Array): Uint8Array | null => {
    try {
      return toBytes(values.encode(values.decode(toData(stored, values.format))))
    } catch {
      // Another encoding has written it.
      return null
    }
  }
  const own = { ...operation, key: copyOf(level.keyEncoding(operation.keyEncoding), key), expected, renew }
  return own.type === 'put' ? { ...own, value: copyOf(values, own.value) } : own
}

function copyOf (encoding: PrivateEncoding, data: unknown): unknown {
  return typeof data === 'object' && data !== null ? encoding.decode(encodeCopy(encoding, data)) : data
}

function encodeCopy (encoding: PrivateEncoding, data: unknown): Data {
  const encoded = encoding.encode(data)
  assertEncoded(encoded, 'value')
  return copyData(encoded)
}

/** Writes all of these if all of their conditions hold. */
export async function writeIf (tx: Transaction, operations: readonly Prepared[]): Promise<void> {
  await Promise.all(
    operations.map(async operation => {
      const { key, ifAbsent, ifValue, expected, renew } = operation
      const isToBeAbsent = ifAbsent === true || ('ifValue' in operation && ifValue === undefined)
      if (isToBeAbsent && (await tx.has(key, optionsOf(operation)))) {
        throw new ConditionError(key, `the key ${nameOf(key)} is there already`)
      }
      if (expected === null) return
      const value = (await tx.get(key, { ...optionsOf(operation), valueEncoding: 'view' })) as Uint8Array | undefined
      if (value === undefined) throw new ConditionError(key, `the key ${nameOf(key)} is not there`)
      if (compareBytes(value, expected) !== 0 && compareBytes(renew(value) ?? value, expected) !== 0) {
        throw new ConditionError(key, `the key ${nameOf(key)} has another value`)
      }
    })
  )
  for (const operation of operations) {
    if (operation.type === 'put') {
      const { key, value, ttlMs, ephemeral } = operation
      void tx.put(key, value, { ...optionsOf(operation), ttlMs, ephemeral })
    } else void tx.del(operation.key, optionsOf(operation))
  }
}

function optionsOf ({ db, keyEncoding, valueEncoding }: In<any, any> & Encodings): object {
  return {
    db,
    ...keyEncoding === undefined ? {} : { keyEncoding },
    ...valueEncoding === undefined ? {} : { valueEncoding }
  }
}

/** For people. */
function nameOf (key: unknown): string {
  const text = typeof key === 'string' ? JSON.stringify(key) : String(key)
  return text.length > 100 ? `${text.slice(0, 100)}…` : text
}
