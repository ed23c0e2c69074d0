import { setImmediate as nextTurn } from 'node:timers/promises'
import { beginsWith, compareBytes, successorOf } from '../../base/bytes.ts'
import type { Table } from '../../store/leveldb/manifest.ts'
import type { Version } from '../../store/leveldb/versions.ts'
import { tableVersions } from '../../store/leveldb/versions.ts'
import type { Throttle } from '../../store/store-guard.ts'
import type { NativeStore, StoredValue } from './native-store.ts'
import { bufferOf, BYTES, idOf, isSameValue } from './native-store.ts'
import type { SnapshotView } from './snapshot-view.ts'

/** Keys are checked in slices, each spanning about this many LevelDB tables. */
const SLICE_TABLES = 8
const CHUNK_KEYS = 1000
/** The most entries read after one seek. */
const STEP_KEYS = 64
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

/** The latest range in which an iterator has found no entry. */
interface Gap {
  gte: Uint8Array
  lt: Uint8Array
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

/**
 * Yields a slice's keys with this prefix on which `get()` and iterators disagree, unless already corrected. Such a key
 * has an obsolete version in a table between level 0 and the deepest, so only those keys are passed to `get()`. LevelDB
 * compacts a table that a hundred gets have searched in vain: getting all keys would rewrite the whole database.
 */
export async function * misreadKeys (
  host: ReadCheckHost, { gte, lte }: Slice, prefix: Uint8Array, pace: Throttle
): AsyncGenerator<Misread[]> {
  const upper = (): Table[] => {
    const tables = [...host.tables()]
    const deepest = tables.reduce((max, { level }) => Math.max(max, level), 0)
    return tables.filter(({ level }) => level > 0 && level < deepest)
  }
  // A slice without upper tables awaits nothing else.
  await nextTurn()
  await pace(0)
  const gap: Gap = { gte, lt: gte }
  for (const { versions, bytes } of candidatesIn(tableVersions(host.location, upper, gte, lte), prefix)) {
    versions.sort((a, b) => compareBytes(a.key, b.key))
    while (versions.length > 0) {
      const step = await host.withSnapshot(view => compareFirst(host, versions, lte, gap, view))
      yield step.misread
      await pace(step.bytes)
    }
    await nextTurn()
    await pace(bytes)
  }
}

/**
 * Reads a few entries from the first of these sorted versions on, and compares and removes the versions up to there. A
 * seek passes all deleted keys up to the next entry, so versions in `gap` get one only if `get()` finds their key.
 */
async function compareFirst (
  host: ReadCheckHost, versions: Version[], lte: Uint8Array, gap: Gap, view: SnapshotView
): Promise<{ misread: Misread[], bytes: number }> {
  const { native } = host
  const options = { ...BYTES, snapshot: view.snapshot }
  const inGap = takeWhile(versions, key => compareBytes(key, gap.gte) >= 0 && compareBytes(key, gap.lt) < 0)
    .filter(({ value }) => value !== null)
  const found = await native.raw._getMany(inGap.map(({ key }) => bufferOf(key)), options)
  versions.unshift(...inGap.filter((_, i) => found[i] !== undefined))
  const gte = versions[0]?.key
  if (gte === undefined) return { misread: [], bytes: 0 }

  const limit = Math.min(STEP_KEYS, versions.length)
  const entries = await native.entries(native.raw, { gte, lte }, limit, options) as Array<[Uint8Array, Uint8Array]>
  Object.assign(gap, { gte, lt: entries[0]?.[0] ?? successorOf(lte) })
  const end = entries.at(-1)?.[0] ?? lte
  const newest = new Map(entries.map(([key, value]) => [idOf(key), value]))
  const obsolete = new Map<string, Misread>()
  for (const { key, value } of takeWhile(versions, key => compareBytes(key, end) <= 0)) {
    const id = idOf(key)
    if (!isSameValue(value, newest.get(id))) obsolete.set(id, [key, newest.get(id)])
  }
  const suspects = [...obsolete.values()]
  const values = await native.raw._getMany(suspects.map(([key]) => bufferOf(key)), options)
  return {
    misread: suspects.filter(([key, value], i) => !isSameValue(value, values[i]) && !host.isCorrected(key, view)),
    bytes: entries.reduce((bytes, [key, value]) => bytes + key.length + value.length, 0)
  }
}

/** Removes and returns the leading versions whose keys match. */
function takeWhile (versions: Version[], matches: (key: Uint8Array) => boolean): Version[] {
  const end = versions.findIndex(({ key }) => !matches(key))
  return versions.splice(0, end < 0 ? versions.length : end)
}

/** Yields the versions with `prefix` in these blocks, in chunks. `bytes` is the size scanned per chunk. */
function * candidatesIn (
  blocks: Iterable<Version[]>, prefix: Uint8Array
): Generator<{ versions: Version[], bytes: number }> {
  let chunk = { versions: [] as Version[], bytes: 0 }
  for (const versions of blocks) {
    for (const version of versions) {
      if (beginsWith(version.key, prefix)) chunk.versions.push(version)
      chunk.bytes += version.key.length + (version.value?.length ?? 0)
    }
    if (chunk.versions.length < CHUNK_KEYS && chunk.bytes < CHUNK_BYTES) continue
    yield chunk
    chunk = { versions: [], bytes: 0 }
  }
  if (chunk.bytes > 0 || chunk.versions.length > 0) yield chunk
}
