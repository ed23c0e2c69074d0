/** Point reads for clients, in steps of bounded size. */
import { readPiece } from '../../base/bounded-reads.ts'
import { fixedLimits } from '../../config/limits.ts'
import { readHash } from '../../core/model/read-set.ts'
import type { Data } from '../../database/private-api.ts'
import { tooLarge } from '../../database/too-large.ts'
import { equalBytes } from '../../net/equal-bytes.ts'
import { decode, STEP_KEYS } from '../../wire/client-messages.ts'
import { bytes, encode, list } from '../../wire/codec.ts'
import type { ReadAccount } from './read-budget.ts'
import type { SizeEstimator } from './value-sizes.ts'

export type Value = Data | undefined
export type GetMany<Item extends Value> = (keys: Uint8Array[]) => Promise<Item[]>

/** What a connection needs to load values within the read budget. */
export interface Loader {
  readonly account: ReadAccount
  readonly sizes: SizeEstimator
}

/** Limits the estimated size of one store read, unless it has a single key. */
export const STEP_BYTES = 16 * 2 ** 20

const keyList = list(bytes)

/** Holds a waiting call's keys. Long lists are encoded, because objects take up to 100 times the memory. */
export function packKeys (keys: Uint8Array[]): () => Uint8Array[] {
  return keys.length <= STEP_KEYS ? () => keys : unpacker(encode(keyList, keys))
}

function unpacker (packed: Uint8Array): () => Uint8Array[] {
  return () => decode(keyList, packed) as Uint8Array[]
}

/** Returns the exclusive end index of the step that begins at `start`. */
export function stepEnd (
  keys: readonly Uint8Array[], start: number, sizes: Pick<SizeEstimator, 'of'>, keysMax: number = STEP_KEYS
): number {
  const last = Math.min(keys.length, start + keysMax)
  let end = start + 1
  for (let sum = sizes.of(keys[start] ?? new Uint8Array(0)); end < last; end++) {
    sum += sizes.of(keys[end] as Uint8Array)
    if (sum > STEP_BYTES) break
  }
  return end
}

/** Reads step by step, and stops as soon as the values are too large for one answer. `keep` may drop a value. */
export async function readInSteps<Item extends Value> (
  getMany: GetMany<Item>, keys: Uint8Array[], sizes: SizeEstimator, keep = (value: Item): Item => value
): Promise<Item[]> {
  const { items, bytes } = await readPiece<Item>({
    firstStep: STEP_KEYS,
    // The recorded sizes are a better guide than the mean.
    next: async (_, at) => (await readAtOnce(getMany, keys.slice(at, stepEnd(keys, at, sizes)), sizes)).map(keep),
    sizeOf: value => value?.length ?? 0
  }, keys.length, fixedLimits.clientBytes.value + 1)
  assertFits(bytes)
  return items
}

/** Makes one store read, fetching duplicate keys only once. */
export async function readAtOnce<Item extends Value> (
  getMany: GetMany<Item>, keys: Uint8Array[], sizes: SizeEstimator
): Promise<Item[]> {
  const [distinct, byHash] = [[] as Uint8Array[], new Map<number, number>()]
  const indexes = keys.map(key => {
    // Collisions use linear probing. Hashes below 2^30 avoid heap-allocated numbers.
    for (let hash = readHash(key) >>> 2; ; hash++) {
      const index = byHash.get(hash)
      if (index === undefined) byHash.set(hash, distinct.length)
      if (index === undefined) return distinct.push(key) - 1
      if (equalBytes(distinct[index] as Uint8Array, key)) return index
    }
  })
  const values = await getMany(distinct)
  sizes.onRead(distinct, values)
  return distinct.length === keys.length ? values : indexes.map(index => values[index] as Item)
}

/** Throws before values are copied into an answer that could not be sent. */
export function assertFits (sum: number): void {
  if (sum > fixedLimits.clientBytes.value) throw tooLarge(`${sum} bytes are too much for one call: get fewer keys`)
}
