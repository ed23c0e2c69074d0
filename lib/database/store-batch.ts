import { AbstractChainedBatch } from 'abstract-level'
import type { Format, PrivateChainedBatch, PrivateLevel, PrivateOperation } from './private-api.ts'
import type { CacheWrite } from './store-cache.ts'
import { storeCaches } from './store-cache.ts'

/** The default `_put`, which identifies a store without native chained batches. */
const { _put: noPut } = AbstractChainedBatch.prototype as unknown as PrivateChainedBatch

/** From this many small operations on, LevelDB's bindings take a chained batch faster than an array. */
const CHAINED_MIN = 32
const CHAINED_MIN_BYTES_MAX = 32 * 1024
/** Only the garbage collector frees the native memory of a chained batch, so it is reused, up to this size. */
const SPARE_BYTES_MAX = 1024 * 1024

type BatchApi = Pick<PrivateLevel, '_batch' | '_chainedBatch'>

export class ChainedBatchPool {
  readonly root: PrivateLevel
  readonly api: BatchApi
  readonly formats: { readonly keyEncoding: Format, readonly valueEncoding: Format }
  /** Whether chained batches are faster than arrays. Otherwise they only spread large batches over several turns. */
  readonly areFast: boolean
  /** An empty batch for reuse. */
  spare: PrivateChainedBatch | null = null

  /** Must run before the methods of `root` are replaced. */
  constructor (root: PrivateLevel, api: BatchApi, format: Format, isLevelDb: boolean) {
    this.root = root
    this.api = api
    this.formats = Object.freeze({ keyEncoding: format, valueEncoding: format })
    // A subclass that overrides only `_batch` expects to see the writes.
    this.areFast = isLevelDb && ownerOf(root, '_batch') === ownerOf(root, '_chainedBatch')
  }

  /** Returns an empty native chained batch; null if the storage has none. */
  take (): PrivateChainedBatch | null {
    const { spare } = this
    this.spare = null
    if (spare !== null) return spare
    const batch = this.api._chainedBatch()
    // This internal batch must stay usable while the database closes.
    this.root.detachResource(batch)
    return batch._put === noPut ? null : batch
  }
}

/**
 * One atomic write to the storage, as an array or as a chained batch. This is the only way in which the package writes
 * to a replicated store, so the read cache sees every write. Always call `end()`.
 */
export class StoreBatch {
  count = 0
  readonly #pool: ChainedBatchPool
  readonly #operations: PrivateOperation[] = []
  readonly #cached: CacheWrite | undefined
  #chained: PrivateChainedBatch | null = null
  #bytes = 0

  constructor (pool: ChainedBatchPool) {
    this.#pool = pool
    this.#cached = storeCaches.get(pool.root)?.beginWrite()
  }

  /** Adds a put, or a deletion if `value` is null. */
  add (key: Uint8Array, value: Uint8Array | null): void {
    const { formats, areFast } = this.#pool
    const { keyEncoding, valueEncoding } = formats
    this.#cached?.add(key, value)
    this.count++
    this.#bytes += key.length + (value?.length ?? 0)
    if (this.#chained !== null) {
      if (value === null) this.#chained._del(key, formats)
      else this.#chained._put(key, value, formats)
      return
    }
    const operation = value === null
      ? { type: 'del', key, keyEncoding }
      : { type: 'put', key, value, keyEncoding, valueEncoding }
    this.#operations.push(operation as PrivateOperation)
    if (areFast && this.count === CHAINED_MIN && this.#bytes <= CHAINED_MIN_BYTES_MAX) this.chain()
  }

  /** Switches to a native chained batch. Returns false if the storage has none. */
  chain (): boolean {
    const chained = this.#chained ??= this.#pool.take()
    if (chained === null) return false
    for (const op of this.#operations.splice(0)) {
      if (op.type === 'put') chained._put(op.key, op.value as Uint8Array, op)
      else chained._del(op.key, op)
    }
    return true
  }

  write (options: { sync: boolean }): Promise<void> {
    return this.#chained === null ? this.#pool.api._batch(this.#operations, options) : this.#chained._write(options)
  }

  /** Call it once, when the write has succeeded, has failed, or will not be made. */
  end (isWritten: boolean): void {
    this.#cached?.end(isWritten)
  }

  /** Recycles the chained batch after a successful write. */
  release (): void {
    if (this.#chained === null || !this.#pool.areFast || this.#bytes > SPARE_BYTES_MAX) return
    this.#chained._clear()
    this.#pool.spare = this.#chained
  }
}

/** The object in the prototype chain that defines this method. */
function ownerOf (object: object | null, name: string): object | null {
  return object === null || Object.hasOwn(object, name) ? object : ownerOf(Object.getPrototypeOf(object), name)
}
