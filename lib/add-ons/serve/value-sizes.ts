import { readHash } from '../../core/model/read-set.ts'
import { toBytes } from '../../database/formats.ts'
import type { Data } from '../../database/private-api.ts'
import type { Kernel } from '../../replicator/kernel/kernel.ts'
import { watchPuts } from '../../replicator/kernel/serving.ts'

/** Only the sizes of larger values are tracked. A read reserves at least this much per value. */
export const SMALL_BYTES = 128 * 1024
/** The size that a new connection assumes for an unseen value: the default `writeBytesMax`. */
const UNKNOWN_BYTES = 16 * 2 ** 20
const BUCKETS = 2 ** 18

/**
 * Upper bounds for the large values that this node has stored or read, by the hash of the key. A store
 * tells the size of a value only by reading it. Bounds never fall, so they hold for snapshots, too.
 */
export class ValueSizes {
  largest = 0
  /** In units of SMALL_BYTES. Null until there is a large value. */
  #bounds: Uint16Array | null = null

  /** The upper bound of the key's value size, in bytes; 0 if no large value is recorded. */
  of (key: Uint8Array): number {
    return this.#bounds === null ? 0 : SMALL_BYTES * (this.#bounds[readHash(key) % BUCKETS] as number)
  }

  /** Records the size of a large value. Returns whether that raised the upper bound for its key. */
  note (key: Uint8Array, bytes: number): boolean {
    if (bytes <= SMALL_BYTES || bytes <= this.of(key)) return false
    this.#bounds ??= new Uint16Array(BUCKETS)
    this.#bounds[readHash(key) % BUCKETS] = Math.ceil(bytes / SMALL_BYTES)
    this.largest = Math.max(this.largest, bytes)
    return true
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
