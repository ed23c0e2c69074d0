import {
  boolean, bounds, callback, checked, flag, integer, nullable, optional, optionsOf, signal, unchecked, withMethod
} from '../../base/options.ts'
import { assertNone, ttlOption } from '../../database/write-options.ts'
import { transactionOptions } from '../../replicator/transactions/call.ts'
import { invalidKey } from './errors.ts'
import type {
  CheckOptions, CountQuery, DelManyQuery, DelOptions, GetOptions, PageQuery, PutManyOptions, PutOptions, Query,
  ReadyOptions, UpdateManyQuery, UpdateOptions
} from './types.ts'
import type { WriteCall } from './writer.ts'

const PAGE_ROWS = 100
const PAGE_ROWS_MAX = 10_000

const tx = nullable(withMethod('timeLeft', "the argument of a transaction's function"))
const read = { tx, defaults: optional(boolean) }
const conditions = { eq: unchecked, ...bounds, prefix: unchecked, filter: optional(callback) }
const query = { ...read, ...conditions, limit: optional(integer({ min: 0, infinity: true }), Infinity) }
const ordered = { ...query, reverse: flag, after: unchecked }
const write = { tx, ...transactionOptions }
const bulk = { tx, signal, timeoutMs: transactionOptions.timeoutMs, onProgress: optional(callback) }

export const readGet = optionsOf<GetOptions>()(read)
export const readCount = optionsOf<CountQuery<any, any>>()(query)
export const readIterate = optionsOf<Query<any, any>>()(ordered)
export const readFind = optionsOf<PageQuery<any, any>>()({
  ...ordered,
  scanLimit: optional(integer({ min: 1, infinity: true }), PAGE_ROWS_MAX),
  limit: optional(integer({ min: 1, max: PAGE_ROWS_MAX }), PAGE_ROWS)
})
export const readDel = optionsOf<DelOptions>()(write)
export const readPut = optionsOf<PutOptions>()({ ...write, ttlMs: ttlOption, key: unchecked })
export const readUpdate = optionsOf<UpdateOptions>()({
  ...write, ttlMs: (value: unknown, name: string) => value === null ? null : ttlOption(value, name)
})
export const readReady = optionsOf<ReadyOptions>()({ signal, onProgress: optional(callback) })
export const readDrop = optionsOf<Pick<ReadyOptions, 'signal'>>()({ signal })
export const readCheck = optionsOf<CheckOptions>()({ signal, repair: optional(boolean, true) })
export const readPutMany = optionsOf<PutManyOptions>()({ ...bulk, ttlMs: ttlOption, key: optional(callback) })
export const readDelMany =
  withDefinedConditions(optionsOf<DelManyQuery<any, any>>()({ ...query, ...bulk, reverse: flag }))
export const readUpdateMany = withDefinedConditions(optionsOf<UpdateManyQuery<any, any>>()({
  ...query, ...bulk, reverse: flag, keep: optional(checked('an array of field names', Array.isArray))
}))

/** A condition that is `undefined` by mistake must not widen a write. */
function withDefinedConditions<Given extends object, Read> (read: (given: Given) => Read): (given: Given) => Read {
  return given => {
    const options = read(given)
    const unset = Object.entries(given).find(([name, value]) => value === undefined && name in conditions)
    if (unset !== undefined) throw invalidKey(`'${unset[0]}' is undefined: leave it out to go without this condition`)
    return options
  }
}

export function callOf (call: WriteCall): WriteCall {
  if (call.tx !== undefined) {
    assertNone(call, Object.keys(transactionOptions), "A write with 'tx'", 'give it to transaction()')
  }
  return call
}
