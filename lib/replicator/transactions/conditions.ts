import type { AnyLevel } from '../../base/any-level.ts'
import { assertOptions } from '../../base/options.ts'
import type { Condition } from '../../database/conditions.ts'
import { conditionOf } from '../../database/conditions.ts'
import { keyBytesOf, databaseOptionOf } from '../../database/decoder.ts'
import { assertEncoded, copyData } from '../../database/formats.ts'
import type { PrivateEncoding } from '../../database/private-api.ts'
import { privateApi } from '../../database/private-api.ts'
import { transactedKeysOf } from '../../database/transacted-keys.ts'
import type { ConditionOptions, In, PutOptions } from '../../database/write-options.ts'
import { optionsIn, putOptions } from '../../database/write-options.ts'
import type { TransactionOptions } from './call.ts'
import { transactionOptions } from './call.ts'
import { Transaction } from './transaction.ts'

export interface Encodings {
  keyEncoding?: any
  valueEncoding?: any
}

/** One of several writes that take place together, or not at all. */
export type ConditionalOperation<K, V> = (
  | { type: 'put', key: K, value: V } & PutOptions
  | { type: 'del', key: K }
) & ConditionOptions<V> & In<K, V> & Encodings

export type Conditional<K, V> = ConditionOptions<V> & In<K, V> & Encodings & TransactionOptions

// `sync` is accepted because other databases take it: here, `durability` decides.
const delOptions = [...optionsIn('operation', 'del'), 'sync']
const callOptions = new Set([...optionsIn('put'), 'sync', ...Object.keys(transactionOptions)])
const allOptions = new Set(['type', 'key', 'value', ...callOptions])
const operationOptions = {
  put: new Set(['type', 'key', 'value', ...delOptions, ...putOptions]),
  del: new Set(['type', 'key', ...delOptions])
}

/** A validated copy of an operation. */
interface Prepared {
  readonly type: 'put' | 'del'
  readonly key: unknown
  readonly value: unknown
  /** The write options, without the condition. */
  readonly options: object
  readonly check: readonly [key: Uint8Array, Condition] | null
}

/**
 * Returns a transaction function that checks all conditions, and then writes all operations. They are validated and
 * copied now, since the caller may mutate them. `defaults` are the call's options.
 */
export function conditionalBatch (
  operations: ReadonlyArray<ConditionalOperation<any, any>>,
  defaults: Conditional<any, any> & PutOptions,
  whole: AnyLevel
): (tx: Transaction) => Promise<void> {
  if (!Array.isArray(operations)) throw new TypeError("The first argument 'operations' must be an array")
  assertOptions(defaults, callOptions)
  const prepared = operations.map((operation: ConditionalOperation<any, any>) => prepare(operation, defaults, whole))
  const checks = prepared.flatMap(({ check }) => check === null ? [] : [check])
  return async tx => {
    await transactedKeysOf(whole).check(Transaction.viewOf(tx), checks)
    for (const { type, key, value, options } of prepared) {
      void (type === 'put' ? tx.put(key, value, options) : tx.del(key, options))
    }
  }
}

function prepare (
  operation: ConditionalOperation<any, any>,
  defaults: Conditional<any, any> & PutOptions,
  whole: AnyLevel
): Prepared {
  const { type } = operation
  if (type !== 'put' && type !== 'del') throw new TypeError("The 'type' of an operation must be 'put' or 'del'")
  // `replicator.put()` and `del()` pass their options here, so spelling hints must include the call's options.
  assertOptions(operation, allOptions)
  assertOptions(operation, operationOptions[type])
  const db: AnyLevel = databaseOptionOf(operation) ?? databaseOptionOf(defaults) ?? whole
  const all: Conditional<any, any> & PutOptions & { key: unknown, value?: unknown } = { ...defaults, ...operation }
  const bytes = keyBytesOf(db, whole, all.key, all.keyEncoding)
  const level = privateApi(db)
  const key = copyOf(level.keyEncoding(all.keyEncoding), all.key)
  const condition = conditionOf(level, { ...all, key })
  const names = ['keyEncoding', 'valueEncoding', ...type === 'put' ? putOptions : []]
  return {
    type,
    key,
    value: type === 'put' ? copyOf(level.valueEncoding(all.valueEncoding), all.value) : undefined,
    options: { db, ...Object.fromEntries(Object.entries(all).filter(([name]) => names.includes(name))) },
    check: condition === null ? null : [bytes, condition]
  }
}

/** Copies a key or value, so that the caller cannot mutate it. */
export function copyOf (encoding: PrivateEncoding, data: unknown): unknown {
  if (typeof data !== 'object' || data === null) return data
  const encoded = encoding.encode(data)
  assertEncoded(encoded, 'value')
  return encoding.decode(copyData(encoded))
}
