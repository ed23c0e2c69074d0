import { AbstractLevel } from 'abstract-level'
import { codes, ReplicatorError } from '../../base/errors.ts'
import type { StoreAdapter } from '../../base/store-adapter.ts'
import { ADAPTER } from '../../base/store-adapter.ts'
import { assertNoColumn, checkCalls } from './columns.ts'
import { CompatIterator } from './iterator.ts'
import type { OldChainedBatch, OldStore } from './old-store.ts'

type Options = Record<string, unknown>
interface Operation { readonly type: string, readonly key: Uint8Array, readonly value?: Uint8Array }

const BOUNDS = ['gt', 'gte', 'lt', 'lte', 'reverse']
/** The default of classic-level. RocksDB has none, and would fetch a thousand large values at once. */
const HIGH_WATER_MARK_BYTES = 16 * 1024

/** A database of abstract-level 3 that keeps its entries, byte for byte, in a store of abstract-level 1 or 2. */
export class CompatDatabase<K, V> extends AbstractLevel<Uint8Array, K, V> {
  readonly #store: OldStore
  readonly #location: string | undefined
  readonly #formats: { readonly keyEncoding: string, readonly valueEncoding: string }
  /** The calls in flight, which `_close()` awaits: if closed during a read, RocksDB stays open and keeps its lock. */
  readonly #calls = new Set<Promise<unknown>>()

  /** `format` is the store's binary encoding format. */
  constructor (store: OldStore, format: string, options: object, location: string | undefined) {
    const { permanence, seek, snapshots, createIfMissing, errorIfExists } = store.supports
    const features = { permanence, seek, createIfMissing, errorIfExists, implicitSnapshots: snapshots === true }
    super({ encodings: { [format]: true }, has: true, ...features } as object, options)
    this.#store = store
    this.#location = location
    this.#formats = { keyEncoding: format, valueEncoding: format }
    const adapter: StoreAdapter = { location, checkOptions: options => { assertNoColumn(store, options) } }
    Object.defineProperty(this, ADAPTER, { value: adapter })
    checkCalls(this, adapter.checkOptions)
  }

  async _open ({ createIfMissing, errorIfExists, ...options }: Options): Promise<void> {
    // The defaults of these options must not override the store's own settings.
    if (createIfMissing === false) options['createIfMissing'] = false
    if (errorIfExists === true) options['errorIfExists'] = true
    await this.#store.open(options).catch(rethrowCause)
    try {
      if (this.#location !== undefined) assertOwnDirectory(this.#store, this.#location)
    } catch (error) {
      await this.#store.close()
      throw error
    }
  }

  async _close (): Promise<void> {
    await Promise.allSettled(this.#calls)
    await this.#store.close().catch(rethrowCause)
  }

  // A replicator replaces the following methods on the instance, so none of them calls another.

  async _get (key: Uint8Array): Promise<Uint8Array | undefined> { return (await this.#read([key]))[0] }

  _getMany (keys: Uint8Array[]): Promise<Array<Uint8Array | undefined>> { return this.#read(keys) }

  async _has (key: Uint8Array): Promise<boolean> { return (await this.#read([key]))[0] !== undefined }

  async _hasMany (keys: Uint8Array[]): Promise<boolean[]> {
    return (await this.#read(keys)).map(value => value !== undefined)
  }

  _put (key: Uint8Array, value: Uint8Array, options: Options): Promise<void> {
    return this.#write([{ type: 'put', key, value }], options)
  }

  _del (key: Uint8Array, options: Options): Promise<void> { return this.#write([{ type: 'del', key }], options) }

  _batch (operations: readonly Operation[], options: Options): Promise<void> { return this.#write(operations, options) }

  _clear (options: Options): Promise<void> {
    return this.#track(this.#store.clear({ ...this.#rangeOf(options), limit: options['limit'] }))
  }

  /**
   * `CompatIterator` enforces the limit. Keys are always read, because RocksDB aborts the process if asked to read
   * nothing.
   */
  _iterator (options: Options): CompatIterator {
    const { values, highWaterMarkBytes = HIGH_WATER_MARK_BYTES } = options
    const iterator = this.#store.iterator({ ...this.#rangeOf(options), values, highWaterMarkBytes })
    return new CompatIterator(this, options, iterator)
  }

  /** Avoids `get()`, which in abstract-level 1 rejects for a missing key. */
  async #read (keys: Uint8Array[]): Promise<Array<Uint8Array | undefined>> {
    const values = await this.#track(this.#store.getMany(keys, this.#formats))
    // RocksDB gives null for the values beyond its limit of 2 GiB.
    if (values.includes(null)) throw new ReplicatorError(codes.tooLarge, 'The store has not read all keys: read fewer')
    return values
  }

  /** Each write is a batch, because `put()` and `del()` of RocksDB drop the option `sync`. */
  #write (operations: readonly Operation[], given: Options): Promise<void> {
    assertNoColumn(this.#store, given)
    for (const operation of operations) assertNoColumn(this.#store, operation)
    const options = { ...this.#formats, sync: given['sync'] === true }
    if ('columns' in this.#store) return this.#track(this.#writeChained(operations, options))
    const plain = operations.map(({ type, key, value }) => type === 'put' ? { type, key, value } : { type, key })
    return this.#track(this.#store.batch(plain, options))
  }

  /**
   * RocksDB, the store with `columns`, never frees the native batch that it makes of an array. Other stores get arrays,
   * because nothing shows that their chained batches are atomic, or take `sync`.
   */
  async #writeChained (operations: readonly Operation[], options: Options): Promise<void> {
    const batch = (this.#store as unknown as { batch (): OldChainedBatch }).batch()
    try {
      for (const { type, key, value } of operations) {
        if (type === 'put') batch.put(key, value, this.#formats)
        else batch.del(key, this.#formats)
      }
    } catch (error) {
      await batch.close()
      throw error
    }
    await batch.write(options)
  }

  #rangeOf (options: Options): Options {
    const bounds = BOUNDS.filter(name => name in options).map(name => [name, options[name]])
    return { ...Object.fromEntries(bounds), ...this.#formats }
  }

  async #track<Result> (call: Promise<Result>): Promise<Result> {
    this.#calls.add(call)
    try {
      return await call
    } finally {
      this.#calls.delete(call)
    }
  }
}

/**
 * Throws if `location` is not the store's directory. A copied store has the original's identity, so with the original's
 * `location` it would take over that log.
 */
function assertOwnDirectory (store: OldStore, location: string): void {
  const own = (store as { location?: unknown }).location
  const fs = globalThis.process?.getBuiltinModule?.('node:fs')
  if (typeof own !== 'string' || fs?.statSync(own, { throwIfNoEntry: false })?.isDirectory() !== true) return
  if (fs.existsSync(location) && fs.realpathSync.native(location) === fs.realpathSync.native(own)) return
  throw new ReplicatorError(codes.notSupported, `The option 'location' must name the store's directory, ${own}`)
}

/** Avoids wrapping the error twice, because programs look for `LEVEL_LOCKED` in the first cause. */
function rethrowCause (error: Error): never {
  throw error.cause ?? error
}
