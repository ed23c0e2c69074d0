import { compareBytes } from '../base/bytes.ts'
import { DECODED_ENTRIES_MAX } from '../core/model/entry.ts'
import type { Effect } from '../core/model/effects.ts'
import type { Operation } from '../wire/operations.ts'
import { Digest } from './digest.ts'
import type { ByteRange } from './keys.ts'
import { expiryOperations } from './expiry-tracker.ts'
import { HIDDEN, HIDDEN_END, RESERVED } from './keys.ts'
import { copyKey, decodeExpiry, encodeCopy, expiryEnd, expiryStart, isExpiryKey, userKeyOf } from './layout.ts'
import type { Store } from './store.ts'

/** The approximate wire overhead of an entry. */
const ENTRY_BYTES = 8
/** The end of a chunk that holds only the empty key. An empty end would restart the transfer. */
const BEHIND_EMPTY = new Uint8Array(1)

/** The user's data, the expiry records, and the hidden key space. */
export const REPLICATED_RANGES =
  [[new Uint8Array(0), RESERVED], [expiryStart, expiryEnd], [HIDDEN, HIDDEN_END]] as const

type DataEntry = readonly [key: Uint8Array, value: Uint8Array]

/** Consecutive entries of `REPLICATED_RANGES`, for a snapshot transfer. */
export interface DataChunk {
  readonly entries: readonly DataEntry[]
  /** The last key; null if these are the last entries. */
  readonly through: Uint8Array | null
  /** About how many bytes follow; 0 if that is not known. */
  readonly left: number
}

/**
 * Reads the replicated entries after a key (empty: from the very first), until they take `bytesMax` bytes or reach
 * `DECODED_ENTRIES_MAX`; at least one.
 */
export async function readChunk (store: Store, after: Uint8Array, bytesMax: number): Promise<DataChunk> {
  const entries: DataEntry[] = []
  let bytes = 0
  for await (const found of concatAsync(copiedRanges(after, null).map(range => store.entries(range, 256)))) {
    for (const [key, value] of found) {
      const last = entries[entries.length - 1]?.[0]
      bytes += key.length + value.length + ENTRY_BYTES
      if (last !== undefined && (bytes > bytesMax || entries.length >= DECODED_ENTRIES_MAX)) {
        const through = last.length > 0 ? last : BEHIND_EMPTY
        if (compareBytes(key, through) > 0) return { entries, through, left: await store.sizeAfter(through) }
      }
      entries.push([key, value])
    }
  }
  return { entries, through: null, left: 0 }
}

/**
 * Replaces a key range by a chunk's entries, and records the snapshot transfer's progress. Not atomic: after a crash,
 * the transfer resumes at the last recorded key. Every batch is synced, so that the progress never gets ahead of the
 * data.
 */
export async function restore (store: Store, effect: Effect & { type: 'restore' }): Promise<void> {
  const { after, through, entries } = effect
  // Assumes sorted entries. Otherwise some keys are needlessly deleted, and written again below.
  let next = 0
  for await (const keys of concatAsync(copiedRanges(after, through).map(range => store.keys(range)))) {
    const operations: Operation[] = []
    for (const key of keys) {
      while (next < entries.length && compareBytes((entries[next] as DataEntry)[0], key) < 0) next++
      const kept = entries[next]
      if (kept === undefined || compareBytes(kept[0], key) !== 0) operations.push({ type: 'del', key })
    }
    if (operations.length > 0) await store.batch(operations, { sync: true })
  }

  await store.batch(operationsOf(effect), { sync: true })
}

/** The operations that store a chunk. They are made lazily, because they take many times its memory. */
function * operationsOf ({ entries, copy }: Effect & { type: 'restore' }): Generator<Operation> {
  for (const [key, value] of entries) {
    if (isExpiryKey(key)) yield * expiryOperations(userKeyOf(key), decodeExpiry(value))
    else yield { type: 'put', key, value }
  }
  yield { type: 'put', key: copyKey, value: encodeCopy(copy) }
}

/** A digest reports its progress each time it has read this much more. */
const REPORT_BYTES = 4 * 1024 * 1024

/** Receives a human-readable amount, like "120 MB read, about 12%". */
type OnProgress = (amount: string) => void

/**
 * Digests a range, from a snapshot taken at the call if the store supports that. The digest is empty without data. The
 * scan can take minutes, so `isStopping` ends it early, with a meaningless result.
 */
export async function digestData (
  store: Store,
  isStopping: () => boolean = () => false,
  range: ByteRange = { lt: RESERVED },
  onProgress?: OnProgress
): Promise<{ digest: string, entries: number }> {
  const digest = new Digest()
  let [bytes, reported] = [0, 0]
  // Nothing may be awaited before this iterator takes its snapshot.
  for await (const chunk of store.entries(range)) {
    if (isStopping()) break
    for (const [key, value] of chunk) {
      digest.add(key, value)
      bytes += key.length + value.length
      if (onProgress === undefined || bytes < reported + REPORT_BYTES) continue
      reported = bytes
      // The store knows only compressed sizes, which `bytes` cannot be compared with.
      const share = 1 - await store.sizeAfter(key) / await store.sizeAfter(new Uint8Array(1))
      onProgress(`${Math.round(bytes / 1e6)} MB read${share >= 0 ? `, about ${Math.floor(100 * share)}%` : ''}`)
    }
  }
  return { digest: digest.entries === 0 ? '' : digest.hex(), entries: digest.entries }
}

/**
 * Digests the replicated data as of this call, for comparing replicas at one position. Empty if the store has no
 * snapshots.
 */
export async function verificationDigest (
  store: Store, isStopping?: () => boolean, onProgress?: OnProgress
): Promise<string> {
  if (!store.snapshots) return ''
  // All three snapshots are taken before the first await.
  const [data, going, hidden] = await Promise.all([
    digestData(store, isStopping, undefined, onProgress),
    digestData(store, isStopping, { gte: expiryStart, lt: expiryEnd }),
    digestData(store, isStopping, { gte: HIDDEN, lt: HIDDEN_END })
  ])
  return `${data.entries}:${data.digest}${going.digest}${hidden.digest}`
}

/** Intersects `REPLICATED_RANGES` with (`after`, `through`]. An empty `after` means no lower bound. */
function copiedRanges (after: Uint8Array, through: Uint8Array | null): ByteRange[] {
  return REPLICATED_RANGES.flatMap(([gte, lt]): ByteRange[] => {
    if (compareBytes(after, lt) >= 0 || (through !== null && compareBytes(through, gte) < 0)) return []
    return [{
      ...after.length > 0 && compareBytes(after, gte) >= 0 ? { gt: after } : gte.length > 0 ? { gte } : {},
      ...through !== null && compareBytes(through, lt) < 0 ? { lte: through } : { lt }
    }]
  })
}

async function * concatAsync<Item> (parts: ReadonlyArray<AsyncIterable<Item>>): AsyncGenerator<Item> {
  for (const part of parts) yield * part
}
