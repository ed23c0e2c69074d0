import type { AnyLevel } from '../../base/any-level.ts'
import { declareWrite } from '../handle/declare-write.ts'
import type { Operations } from './batches.ts'
import { guardingBytes } from './hook-guard.ts'
import type { Put } from './queue-parts.ts'
import { toBatch } from './target.ts'

/** A key range in latin1 strings, which sort like their bytes. A null `lt` means no upper bound. */
export interface Span {
  readonly gte: string
  readonly lt: string | null
  /** An additional filter for keys within the bounds. */
  readonly includes?: (key: string) => boolean
}

export interface ConditionalPut {
  readonly put: Put
  /** The value that the key must have; null if it must be absent. Omit for an unconditional put. */
  readonly expected?: Uint8Array | null
}

/** The part of a replicator or a client that a restore of a range uses. */
export interface Running {
  readonly db?: unknown
  sync (): Promise<void>
  transaction<Result> (fn: (tx: any) => Promise<Result>): Promise<Result | undefined>
}

interface Transaction {
  hasMany (keys: unknown[], options: object): Promise<boolean[]>
  getMany (keys: unknown[], options: object): Promise<Array<Uint8Array | undefined>>
  batch (operations: Operations): Promise<void>
}

/** The running cluster that a range is restored into: a local replicator, or a remote node. */
export interface RangeTarget {
  /** Sees every write that was acknowledged before the restore began to compare. */
  getMany (keys: Uint8Array[]): Promise<Array<Uint8Array | undefined>>
  /** Writes the operations, and returns how many were written: see `putAll()`. */
  write (operations: Operations, overwrite: boolean): Promise<number>
  /** Returns a range's lowest key, with the same consistency as `getMany()`. */
  firstKey (gte: Uint8Array, lt: Uint8Array): Promise<Uint8Array | undefined>
  /** Writes all puts atomically. Returns false, and writes nothing, if a key is not as expected. */
  writeIf (puts: readonly ConditionalPut[]): Promise<boolean>
  del (key: Uint8Array): Promise<void>
}

/** A client is its own database. */
export function dbOf (into: Running): AnyLevel {
  return (into.db ?? into) as AnyLevel
}

export function rangeTargetOf (into: Running): RangeTarget {
  const bytes = { keyEncoding: 'view', valueEncoding: 'view' } as const
  let synced: Promise<void> | null = null
  return {
    async getMany (keys) {
      await (synced ??= into.sync())
      return await dbOf(into).getMany<Uint8Array, Uint8Array>(keys, bytes)
    },
    write: (operations, overwrite) => putAll(into, operations, overwrite),
    async firstKey (gte, lt) {
      await into.sync()
      return (await dbOf(into).keys<Uint8Array>({ gte, lt, limit: 1, keyEncoding: 'view' }).all())[0]
    },
    writeIf: async puts => await into.transaction(async (tx: Transaction) => {
      const values = await tx.getMany(puts.map(({ put }) => put.key), bytes)
      const isExpected = puts.every(({ expected }, i) => {
        const value = values[i] ?? null
        if (expected === undefined) return true
        return value === null || expected === null ? value === expected : Buffer.compare(value, expected) === 0
      })
      if (isExpected) await guardingBytes(dbOf(into), () => tx.batch(puts.map(({ put }) => toBatch(put))))
      return isExpected
    }) === true,
    del: key => dbOf(into).del(key, bytes)
  }
}

/** Resolves with the number of keys written. Without `overwrite`, existing keys are skipped. */
export async function putAll (into: Running, operations: Operations, overwrite: boolean): Promise<number> {
  if (overwrite) {
    await guardingBytes(dbOf(into), () => dbOf(into).batch(operations))
    return operations.length
  }
  return await into.transaction(async (tx: Transaction) => {
    declareWrite(tx)
    const isThere = await tx.hasMany(operations.map(({ key }) => key), { keyEncoding: 'view' })
    const missing = operations.filter((operation, i) => isThere[i] !== true)
    await guardingBytes(dbOf(into), () => tx.batch(missing))
    return missing.length
  }) ?? 0
}
