/** Reads the expiry records of the keys that an iterator yields, in the state that the iterator shows. */
import type { AnyLevel } from '../base/any-level.ts'
import { compareBytes, concat } from '../base/bytes.ts'
import type { KeyRange } from '../core/model/read-set.ts'
import { expiryKey, userKeyOf } from '../store/layout.ts'
import type { RawStore } from './raw-store.ts'
import { STORE_ONLY } from './unapplied.ts'

export type Entry = readonly [key: Uint8Array, value: Uint8Array]

export const RECORDS_PER_READ = 256

export interface RecordRange {
  readonly range: KeyRange
  readonly reverse: boolean
}

export interface ExpiryRecords {
  /** The snapshot that the iterator must read. If it is null, the iterator must open in this turn. */
  readonly snapshot: object | null
  /** The keys come in the iterator's order. */
  of (keys: readonly Uint8Array[]): Promise<Array<Uint8Array | undefined>>
  onSeek? (): void
  close (): Promise<void>
}

/** Looks up each record in the given snapshot, or else in a new one. Unlike a scan, that passes no tombstones. */
export function lookedUpRecords (store: RawStore, db: AnyLevel, given: object | null): ExpiryRecords {
  const own = given === null ? db.snapshot({ [STORE_ONLY]: true }) : null
  const snapshot = given ?? own
  return {
    snapshot,
    async of (keys) {
      // A database that closes must not release the snapshot during the read.
      own?.ref()
      return await store.getMany(keys.map(expiryKey), snapshot).finally(() => own?.unref())
    },
    async close () { await own?.close() }
  }
}

/**
 * For a store without explicit snapshots: walks along the records with a second iterator. LevelDB lets that iterator
 * pass all tombstones up to the next record, even beyond the range.
 */
export function scannedRecords (store: RawStore, { range: [from, to], reverse }: RecordRange): ExpiryRecords {
  const { prefix } = store
  const records = store.iterate({ gte: expiryKey(from), lt: expiryKey(to) }, { reverse })
  /** The records that are read but not passed yet, the next one last. Null after the last record. */
  let ahead: Entry[] | null = []
  let hasSought = false

  async function recordOf (key: Uint8Array): Promise<Uint8Array | undefined> {
    // The target of a seek may be outside the range, but an entry's key is not.
    if (hasSought) {
      records.seek(concat(prefix, expiryKey(key)), {})
      ahead = []
      hasSought = false
    }
    while (ahead !== null) {
      const record = ahead.at(-1)
      if (record === undefined) {
        const chunk = await records.nextv(RECORDS_PER_READ) as Entry[]
        ahead = chunk.length === 0 ? null : chunk.reverse()
        continue
      }
      const order = compareBytes(userKeyOf(record[0].subarray(prefix.length)), key) * (reverse ? -1 : 1)
      if (order >= 0) return order === 0 ? record[1] : undefined
      ahead.pop()
    }
    return undefined
  }

  return {
    snapshot: null,
    async of (keys) {
      const found: Array<Uint8Array | undefined> = []
      for (const key of keys) found.push(await recordOf(key))
      return found
    },
    onSeek () { hasSought = true },
    close: () => records.close()
  }
}
