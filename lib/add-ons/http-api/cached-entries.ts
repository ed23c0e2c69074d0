/** Takes the first entries of a table's range from the node's read cache, which saves most queries their iterators. */
import type { AnyLevel } from '../../base/any-level.ts'
import type { BoundedEntries, TextEntry } from '../../base/bounded-reads.ts'
import { lengthOfEntry, readPiece } from '../../base/bounded-reads.ts'
import type { ByteLimit, SnapshotQuery } from '../../database/store-cache.ts'
import { storeCaches } from '../../database/store-cache.ts'
import { PIECE_SIZE } from './json-pieces.ts'
import type { RangeReader } from './range-reader.ts'

/** A request holds these entries while it waits for its caller, so they stay below the size of one piece. */
const ONE_PIECE: ByteLimit = {
  bytesMax: PIECE_SIZE,
  async read (iterator) {
    const source = { firstStep: iterator.limit, next: (count: number) => iterator.nextv(count), sizeOf: lengthOfEntry }
    const { items, bytes } = await readPiece(source, iterator.limit, PIECE_SIZE).finally(() => iterator.close())
    return bytes < PIECE_SIZE ? { entries: items, isCut: false } : { entries: items.slice(0, -1), isCut: true }
  }
}

/** The entries of a query, up to the size of a piece; undefined if the cache does not serve it. */
export async function readCached (db: AnyLevel, query: SnapshotQuery): Promise<BoundedEntries | undefined> {
  const cache = query.snapshot === undefined ? undefined : storeCaches.get(db)
  return await cache?.ranges.read({ byteLimit: ONE_PIECE, ...query })
}

/** `query` has the range and the snapshot of `reader`, which has not been read yet. */
export async function startFromCache (db: AnyLevel, reader: RangeReader<string>, query: SnapshotQuery): Promise<void> {
  const result = await readCached(db, query)
  if (result === undefined || result.entries.some(hasLossyKey)) return
  const { entries, isCut } = result
  reader.startWith(entries.map(([key, value]) => [Buffer.from(key), value]), !isCut && entries.length < query.limit)
}

/** The reader continues after the bytes of a key, which text does not give back if they are not UTF-8. */
function hasLossyKey ([key]: TextEntry): boolean {
  return key.includes('\ufffd')
}
