import type { AnyLevel } from '../../base/any-level.ts'
import type { Operations } from './batches.ts'

/** The part of a replicator that a restore of a range uses. */
export interface Running {
  readonly db: unknown
  sync (): Promise<void>
  transaction<Result> (fn: (tx: any) => Promise<Result>): Promise<Result | undefined>
}

interface Transaction {
  hasMany (keys: unknown[], options: object): Promise<boolean[]>
  batch (operations: Operations): unknown
}

/** The running cluster that gets a range back: a replicator in this process, or a node that a command reaches. */
export interface RangeTarget {
  /** Sees every write that was acknowledged before the restore began to compare. */
  getMany (keys: Uint8Array[]): Promise<Array<Uint8Array | undefined>>
  /** As `putAll()`. */
  write (operations: Operations, overwrite: boolean): Promise<number>
}

export function rangeTargetOf (into: Running): RangeTarget {
  const bytes = { keyEncoding: 'view', valueEncoding: 'view' } as const
  let synced: Promise<void> | null = null
  return {
    async getMany (keys) {
      await (synced ??= into.sync())
      return await (into.db as AnyLevel).getMany<Uint8Array, Uint8Array>(keys, bytes)
    },
    write: (operations, overwrite) => putAll(into, operations, overwrite)
  }
}

/** Resolves with the number of keys written. Without `overwrite`, what the application has written meanwhile stays. */
export async function putAll (into: Running, operations: Operations, overwrite: boolean): Promise<number> {
  if (overwrite) {
    await (into.db as AnyLevel).batch(operations)
    return operations.length
  }
  return await into.transaction(async (tx: Transaction) => {
    const isThere = await tx.hasMany(operations.map(({ key }) => key), { keyEncoding: 'view' })
    const missing = operations.filter((operation, i) => isThere[i] !== true)
    await tx.batch(missing)
    return missing.length
  }) ?? 0
}
