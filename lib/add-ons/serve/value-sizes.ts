import { toBytes } from '../../base/text.ts'
import { readHash } from '../../core/model/read-set.ts'
import type { Data } from '../../database/private-api.ts'
import type { Kernel } from '../../replicator/kernel/kernel.ts'
import { watchPuts } from '../../replicator/kernel/serving.ts'

/** A larger value is called large. A read reserves at least this much per value. */
export const SMALL_BYTES = 128 * 1024
/** Only the sizes of larger values are tracked. */
const TINY_BYTES = 4096
/** The size that a new connection assumes for an unseen value: the default `writeBytesMax`. */
const UNKNOWN_BYTES = 16 * 2 ** 20
const BUCKETS = 2 ** 18

/**
 * Upper bounds for the large values that this node has stored or read, by the hash of the key. A store
 * tells the size of a value only by reading it. Bounds never fall, so they hold for snapshots, too.
 */
export class ValueSizes {
  largest = 0
  /** In units of TINY_BYTES. Null until there is a larger value. */
  #bounds: Uint16Array | null = null

  /** The upper bound of the key's value size, in bytes; 0 if no large value is recorded. */
  of (key: Uint8Array): number {
    const bound = this.tightBoundOf(key)
    return bound > SMALL_BYTES ? SMALL_BYTES * Math.ceil(bound / SMALL_BYTES) : 0
  }

  /** The upper bound of any value that was recorded for the key, even a small one. */
  tightBoundOf (key: Uint8Array): number {
    return TINY_BYTES * (this.#bounds?.[readHash(key) % BUCKETS] || 1)
  }

  /** Records the size of a value. Returns whether that raised the result of `of()` for its key. */
  note (key: Uint8Array, bytes: number): boolean {
    if (bytes <= TINY_BYTES || bytes <= this.tightBoundOf(key)) return false
    const isRaised = bytes > Math.max(SMALL_BYTES, this.of(key))
    this.#bounds ??= new Uint16Array(BUCKETS)
    this.#bounds[readHash(key) % BUCKETS] = Math.min(0xffff, Math.ceil(bytes / TINY_BYTES))
    if (isRaised) this.largest = Math.max(this.largest, bytes)
    return isRaised
  }
}

const all = new WeakMap<object, ValueSizes>()

/** The sizes of a replicator's values, which are recorded from the first call on. Its settings identify it. */
export function valueSizesOf ({ settings, db }: Pick<Kernel, 'settings' | 'db'>): ValueSizes {
  const sizes = all.get(settings) ?? new ValueSizes()
  all.set(settings, sizes)
  watchPuts(db, (key, bytes) => { sizes.note(key, bytes) })
  return sizes
}

/**
 * Estimates the value sizes of one caller's reads. Values from before the start are unknown, so it uses a slow start:
 * the estimate begins at the maximum, shrinks with each read, and grows after an unexpectedly large value.
 */
export class SizeEstimator {
  readonly #sizes: ValueSizes
  #unknown = UNKNOWN_BYTES

  constructor (sizes: ValueSizes) {
    this.#sizes = sizes
  }

  /** The estimate for an unknown key, as in a range read. */
  get ofAny (): number { return Math.max(this.#sizes.largest, this.#unknown) }

  of (key: Uint8Array): number { return this.#sizes.of(key) || this.#unknown }

  /** Like `of()`, but after the slow start it can be far below SMALL_BYTES, so that a step can have many keys. */
  tightOf (key: Uint8Array): number {
    return this.#unknown > SMALL_BYTES ? this.of(key) : this.#sizes.tightBoundOf(key)
  }

  /** The recorded upper bound of the key's value size; 0 if the node has seen no large value for the key's hash. */
  known (key: Uint8Array): number { return this.#sizes.of(key) }

  /** Updates the estimates from one store read. */
  onRead (keys: readonly Data[], values: ReadonlyArray<Data | undefined>): void {
    let expected = Math.max(SMALL_BYTES, this.#unknown / 4)
    for (let i = 0; i < keys.length; i++) {
      const value = values[i] ?? ''
      // A character has at most three bytes.
      if (3 * value.length <= SMALL_BYTES) continue
      const bytes = toBytes(value).length
      if (this.#sizes.note(toBytes(keys[i] as Data), bytes)) expected = Math.max(expected, bytes)
    }
    this.#unknown = expected
  }
}
