import { compareBytes } from '../../base/bytes.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { tryDecodeExpiry } from '../../store/expiry-tracker.ts'
import type { ByteRange } from '../../store/keys.ts'
import { encodeMark, expiryEnd, expiryStart, expiryIndexKey, userKeyOf } from '../../store/layout.ts'
import type { Store } from '../../store/store.ts'
import { storeError } from '../../store/store-error.ts'
import type { Operation } from '../../wire/operations.ts'
import type { Pace, ScrubHost } from './host.ts'

const CHECKED_RECORDS = 250
/** Bytes charged to the scrub's rate limit per index entry, besides its key. */
const CHECK_COST = 128

/**
 * Restores lost entries of the expiry index. Without its entry, a key, which may be a lock, would never expire. The
 * index is local, so comparisons cannot detect such losses.
 */
export async function checkExpiryIndex (host: ScrubHost, pace: Pace, signal: AbortSignal): Promise<void> {
  let total = 0
  try {
    for await (const { bytes, restored } of restoreIndex(host.store)) {
      if (restored > 0) host.onIndexed()
      total += restored
      await pace(bytes)
      signal.throwIfAborted()
    }
  } catch (cause) {
    signal.throwIfAborted()
    const error = storeError('The expiry index could not be checked', cause)
    host.fail(error)
    throw error
  }
  if (total === 0) return
  const message = `The expiry index of this node lacked ${total} of its entries, and was repaired. Check its disk`
  host.report(new ReplicatorError(codes.damaged, message))
}

/**
 * Writes missing index entries, and yields each chunk's cost and count. Concurrent applies are safe: a stale index
 * entry is ignored, and deleted when due.
 */
async function * restoreIndex (store: Store): AsyncGenerator<{ bytes: number, restored: number }> {
  // An iterator for each chunk: the caller pauses, and an old snapshot would show records that are long gone.
  for (let range: ByteRange = { gte: expiryStart, lt: expiryEnd }; ;) {
    let records: Array<[Uint8Array, Uint8Array]> = []
    for await (records of store.entries(range, CHECKED_RECORDS)) if (records.length > 0) break
    const last = records.at(-1)
    if (last === undefined) return
    range = { gt: last[0], lt: expiryEnd }
    const indexed = records.flatMap(([record, value]) => {
      const expiry = tryDecodeExpiry(value)
      return expiry === null ? [] : [{ record, value, key: expiryIndexKey(expiry, userKeyOf(record)) }]
    })
    const marks = await store.getMany(indexed.map(({ key }) => key))
    const lacking = indexed.filter((_, i) => marks[i] === undefined)
    // Reread each record and its index entry in one call, so that no apply comes between them.
    const again = lacking.length === 0 ? [] : await store.getMany(lacking.flatMap(({ record, key }) => [record, key]))
    const operations = lacking.flatMap(({ value, key }, i): Operation[] => {
      const [record, mark] = [again[2 * i], again[2 * i + 1]]
      const isLost = mark === undefined && record !== undefined && compareBytes(record, value) === 0
      return isLost ? [{ type: 'put', key, value: encodeMark() }] : []
    })
    if (operations.length > 0) await store.batch(operations, { sync: false })
    yield { bytes: indexed.reduce((bytes, { key }) => bytes + key.length + CHECK_COST, 0), restored: operations.length }
  }
}
