import type { AbstractIterator, AbstractSnapshot } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'

/** Reads of one state of the database: those of a transaction, or of a snapshot. */
export interface SnapshotReads {
  getMany<Key, Value> (keys: Key[], options: { db: AnyLevel }): Promise<Array<Value | undefined>>
  iterator<Key, Value> (options: { db: AnyLevel }): AbstractIterator<any, Key, Value>
}

export function readsOf (snapshot: AbstractSnapshot): SnapshotReads {
  return {
    getMany: (keys, { db, ...options }) => db.getMany(keys, { ...options, snapshot }),
    iterator: ({ db, ...options }) => db.iterator({ ...options, snapshot })
  }
}
