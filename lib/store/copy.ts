import { DECODED_ENTRIES_MAX } from '../core/model/entry.ts'
import type { Effect } from '../core/model/effects.ts'
import type { Operation } from '../wire/operations.ts'
import { Digest } from './digest.ts'
import type { ByteRange } from './keys.ts'
import { expiryOperations } from './expiry-tracker.ts'
import { HIDDEN, HIDDEN_END, RESERVED } from './keys.ts'
import { copyKey, decodeExpiry, encodeCopy, expiryEnd, expiryStart, isExpiryKey, userKeyOf } from './layout.ts'
import type { Store } from './store.ts'
import { compareBytes } from '../wire/bytes.ts'

/** About what an entry takes on the wire beside its bytes. */
const ENTRY_BYTES = 8
/** Where a chunk ends whose only key is the empty one: if it ended with that, the next would begin with it again. */
const BEHIND_EMPTY = new Uint8Array(1)

/** What replicas have in common: the user's data, the records of expiring keys, and the hidden space. */
export const REPLICATED_RANGES =
  [[new Uint8Array(0), RESERVED], [expiryStart, expiryEnd], [HIDDEN, HIDDEN_END]] as const

type DataEntry = readonly [key: Uint8Array, value: Uint8Array]

/** Consecutive entries of the user's data. */
export interface DataChunk {
  readonly entries: readonly DataEntry[]
  /** The last key; null if these are the last entries. */
  readonly through: Uint8Array | null
  /** About how many bytes follow; 0 if that is not known. */
  readonly left: number
}

/**
 * Reads the user's entries after a key (empty: from the very first), until they take `bytesMax` bytes or reach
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
 * Makes the user's data between two keys exactly these entries, and notes how far the copy is. Not atomic: what was
 * interrupted is done again, from the key that was noted before. All of it synced, for the same reason as an apply.
 */
export async function restore (store: Store, effect: Effect & { type: 'restore' }): Promise<void> {
  const { after, through, entries } = effect
  // The entries are in key order. If they are not, some are deleted here that are written below.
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

/**
 * A digest of the user's data, as they are in the turn of the call where the store has snapshots; empty without data.
 * To read all of them may take many minutes: it ends, and means nothing, once `isStopping`.
 */
export async function digestData (
  store: Store,
  isStopping: () => boolean = () => false,
  range: ByteRange = { lt: RESERVED }
): Promise<{ digest: string, entries: number }> {
  const digest = new Digest()
  // The first chunk is asked for, and so the snapshot taken, before anything is awaited.
  for await (const chunk of store.entries(range)) {
    if (isStopping()) break
    for (const [key, value] of chunk) digest.add(key, value)
  }
  return { digest: digest.entries === 0 ? '' : digest.hex(), entries: digest.entries }
}

/**
 * The digest that replicas at one position compare: of the user's data in the turn of the call. Empty if the store
 * cannot do that.
 */
export async function verificationDigest (store: Store, isStopping?: () => boolean): Promise<string> {
  if (!store.snapshots) return ''
  // All are asked for, and so their snapshots taken, before anything is awaited.
  const [data, going, hidden] = await Promise.all([
    digestData(store, isStopping),
    digestData(store, isStopping, { gte: expiryStart, lt: expiryEnd }),
    digestData(store, isStopping, { gte: HIDDEN, lt: HIDDEN_END })
  ])
  return `${data.entries}:${data.digest}${going.digest}${hidden.digest}`
}

/** The parts of `COPIED` after one key (empty: from the very first), and through another. */
function copiedRanges (after: Uint8Array, through: Uint8Array | null): ByteRange[] {
  return REPLICATED_RANGES.flatMap(([gte, lt]): ByteRange[] => {
    if (compareBytes(after, lt) >= 0 || (through !== null && compareBytes(through, gte) < 0)) return []
    return [{
      ...after.length > 0 && compareBytes(after, gte) >= 0 ? { gt: after } : gte.length > 0 ? { gte } : {},
      ...through !== null && compareBytes(through, lt) < 0 ? { lte: through } : { lt }
    }]
  })
}

/** One after the other. */
async function * concatAsync<Item> (parts: ReadonlyArray<AsyncIterable<Item>>): AsyncGenerator<Item> {
  for (const part of parts) yield * part
}
