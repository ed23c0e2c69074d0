import type { AbstractIterator, AbstractSnapshot } from 'abstract-level'
import type { AnyLevel } from '../../base/any-level.ts'

/** The read methods of a transaction or snapshot. */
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
