import type { Table } from '../../store/leveldb/manifest.ts'
import type { Version } from '../../store/leveldb/versions.ts'
import { tableVersions } from '../../store/leveldb/versions.ts'
import type { Throttle } from '../../store/store-guard.ts'
import { compareBytes } from '../../wire/bytes.ts'
import type { NativeStore, StoredValue } from './native-store.ts'
import { bufferOf, BYTES, isSameValue } from './native-store.ts'
import type { SnapshotView } from './snapshot-view.ts'

/** Keys are checked in slices, each spanning about this many LevelDB tables. */
const SLICE_TABLES = 8
const CHUNK_KEYS = 1000
/** The table bytes read synchronously in one turn of the event loop. */
const CHUNK_BYTES = 128 * 1024

export interface ReadCheckHost {
  readonly location: string
  readonly native: NativeStore
  tables (): Iterable<Table>
  withSnapshot<Result> (read: (view: SnapshotView) => Promise<Result>): Promise<Result>
  /** Whether the guard already corrects this key's reads in this snapshot. */
  isCorrected (key: Uint8Array, view: SnapshotView): boolean
}

/** A key on which `get()` and iterators disagree, with the iterators' value. */
export type Misread = [key: Uint8Array, value: StoredValue]

/** A key range that is checked in one step. Both bounds are inclusive. */
export interface Slice {
  readonly gte: Uint8Array
  readonly lte: Uint8Array
}

/** Divides the tables' keys from `from` on into slices. Keys outside all tables cannot be misread. */
export function slicesOf (tables: Iterable<Table>, from: Uint8Array): Slice[] {
  const ends = [...tables].map(({ largest }) => largest).filter(end => compareBytes(end, from) >= 0).sort(compareBytes)
  const slices: Slice[] = []
  for (const [i, lte] of ends.entries()) {
    const isEnd = (i + 1) % SLICE_TABLES === 0 || i === ends.length - 1
    if (!isEnd || compareBytes(lte, from) < 0) continue
    slices.push({ gte: from, lte })
    from = successorOf(lte)
  }
  return slices
}

/** Yields a slice's keys with this prefix on which `get()` and iterators disagree, unless already corrected. */
export async function * misreadKeys (
  host: ReadCheckHost, slice: Slice, prefix: Uint8Array, pace: Throttle
): AsyncGenerator<Misread[]> {
  yield * compareDeleted(host, slice, prefix, pace)
  yield * compareEntries(host, slice, prefix, pace)
}

/** Iterates over a slice, and yields the entries for which `get()` gives a different result. */
async function * compareEntries (
  host: ReadCheckHost, { gte, lte }: Slice, prefix: Uint8Array, pace: Throttle
): AsyncGenerator<Misread[]> {
  const { native } = host
  for (;;) {
    const { entries, misread } = await host.withSnapshot(async view => {
      const options = { ...BYTES, snapshot: view.snapshot }
      const read =
        await native.entries(native.raw, { gte, lte }, CHUNK_KEYS, options) as Array<[Uint8Array, Uint8Array]>
      const entries = read.filter(([key]) => hasPrefix(key, prefix))
      const values = await native.raw._getMany(entries.map(([key]) => key), options)
      const misread =
        entries.filter(([key, value], i) => !isSameValue(value, values[i]) && !host.isCorrected(key, view))
      return { entries, misread }
    })
    const last = entries.at(-1)
    if (last === undefined) return
    yield misread
    gte = successorOf(last[0])
    await pace(entries.reduce((bytes, [key, value]) => bytes + key.length + value.length, 0))
  }
}

/**
 * Finds deleted keys that `get()` still returns. Their values must lie in a table above the deletion, so the upper
 * tables supply the candidates.
 */
async function * compareDeleted (
  host: ReadCheckHost, { gte, lte }: Slice, prefix: Uint8Array, pace: Throttle
): AsyncGenerator<Misread[]> {
  const { native } = host
  const upper = (): Table[] => {
    const tables = [...host.tables()]
    const deepest = tables.reduce((max, { level }) => Math.max(max, level), 0)
    return tables.filter(({ level }) => level > 0 && level < deepest)
  }
  for (const { keys, bytes } of candidatesIn(tableVersions(host.location, upper, gte, lte), prefix)) {
    yield await host.withSnapshot(async view => {
      const options = { ...BYTES, snapshot: view.snapshot }
      // classic-level answers this with an iterator.
      const exists = await native.raw._hasMany(keys, options)
      const deleted = keys.filter((_, i) => !exists[i])
      const values = await native.raw._getMany(deleted, options)
      return deleted.filter((key, i) => values[i] !== undefined && !host.isCorrected(key, view))
        .map((key): Misread => [key, undefined])
    })
    await pace(bytes)
  }
}

/**
 * Yields the keys with `prefix` that have a value in these blocks, in chunks. `bytes` is the size scanned per chunk.
 */
function * candidatesIn (
  blocks: Iterable<Version[]>, prefix: Uint8Array
): Generator<{ keys: Buffer[], bytes: number }> {
  let chunk = { keys: [] as Buffer[], bytes: 0 }
  for (const versions of blocks) {
    for (const { key, value } of versions) {
      if (value !== null && hasPrefix(key, prefix)) chunk.keys.push(bufferOf(key))
      chunk.bytes += key.length + (value?.length ?? 0)
    }
    if (chunk.keys.length < CHUNK_KEYS && chunk.bytes < CHUNK_BYTES) continue
    yield chunk
    chunk = { keys: [], bytes: 0 }
  }
  if (chunk.bytes > 0 || chunk.keys.length > 0) yield chunk
}

export function successorOf (key: Uint8Array): Uint8Array {
  return Buffer.concat([key, Uint8Array.of(0)])
}

export function hasPrefix (key: Uint8Array, prefix: Uint8Array): boolean {
  return compareBytes(key.subarray(0, prefix.length), prefix) === 0
}
