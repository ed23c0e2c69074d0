import { AbstractChainedBatch } from 'abstract-level'
import type { Format, PrivateChainedBatch, PrivateLevel, PrivateOperation } from './private-api.ts'

/** That of a chained batch which only gathers operations, for a batch as a whole. */
const { _put: noPut } = AbstractChainedBatch.prototype as unknown as PrivateChainedBatch

/** LevelDB's bindings read a chained batch faster than an array: from so many small operations on, that counts. */
const CHAINED_MIN = 32
const CHAINED_MIN_BYTES_MAX = 32 * 1024
/** Only the garbage collector frees the native memory of a chained batch, so it is reused, up to this size. */
const SPARE_BYTES_MAX = 1024 * 1024

type BatchApi = Pick<PrivateLevel, '_batch' | '_chainedBatch'>

/** The chained batches of one storage. */
export class ChainedBatchPool {
  readonly api: BatchApi
  readonly formats: { readonly keyEncoding: Format, readonly valueEncoding: Format }
  /** They serve for speed, and not only to spread a large batch over several turns. */
  readonly areFast: boolean
  /** An empty one. */
  spare: PrivateChainedBatch | null = null
  readonly #root: PrivateLevel

  /** Before the methods of `root` are replaced. */
  constructor (root: PrivateLevel, api: BatchApi, format: Format, isLevelDb: boolean) {
    this.#root = root
    this.api = api
    this.formats = Object.freeze({ keyEncoding: format, valueEncoding: format })
    // A subclass that overrides only `_batch` expects to see the writes.
    this.areFast = isLevelDb && ownerOf(root, '_batch') === ownerOf(root, '_chainedBatch')
  }

  /** Null if the storage takes all operations at once. */
  take (): PrivateChainedBatch | null {
    const { spare } = this
    this.spare = null
    if (spare !== null) return spare
    const batch = this.api._chainedBatch()
    // It is not the user's, and does not end when the database begins to close.
    this.#root.detachResource(batch)
    return batch._put === noPut ? null : batch
  }
}

/** One atomic write to the storage, as an array or as a chained batch. */
export class StoreBatch {
  count = 0
  readonly #pool: ChainedBatchPool
  readonly #operations: PrivateOperation[] = []
  #chained: PrivateChainedBatch | null = null
  #bytes = 0

  constructor (pool: ChainedBatchPool) {
    this.#pool = pool
  }

  /** `value`: null for a del. */
  add (key: Uint8Array, value: Uint8Array | null): void {
    const { formats, areFast } = this.#pool
    const { keyEncoding, valueEncoding } = formats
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

  /** Hands the operations to the storage from now on, as they are added. Returns false if it cannot take them so. */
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

  /** It is written. */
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
