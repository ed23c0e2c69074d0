import { hashKey } from '../../core/model/operations.ts'
import type { Data, Format } from '../../database/private-api.ts'
import type { Changes, ItemTable } from './item.ts'
import { heapBytesOf, isLossless, Item, LOADING, VALUE_LENGTH_MAX } from './item.ts'
import { copyId, idOf, keyOfId } from './keys.ts'
import type { CachePool } from './pool.ts'

/** The heap that a value takes besides its characters and those of its key. */
const OVERHEAD_BYTES = 216
/** V8 rehashes a `Map` in one step, which for a million items can outlast a lease. So the items are spread. */
const SHARDS = 64

/** The value of one key. It is kept as a string, which callers can share, and which costs less than a buffer. */
export class CachedValue extends Item {
  id: string
  readonly hash: number
  /** Undefined if the key is absent. */
  text: string | undefined = undefined
  /** The encoding that turns `text` into the stored bytes. */
  encoding: 'utf8' | 'latin1' = 'utf8'
  #logHash: number | undefined = undefined

  constructor (table: ItemTable, since: number, id: string, hash: number) {
    super(table, since)
    this.id = id
    this.hash = hash
  }

  /** The hash under which the log finds the pending writes of this key. */
  get logHash (): number { return (this.#logHash ??= hashKey(keyOfId(this.id))) }

  /** Returns the value as classic-level would: bytes are a `Buffer` that shares no memory. */
  read (format: Format | undefined): Data | undefined {
    const { text, encoding } = this
    if (text === undefined || (format === 'utf8' && encoding === 'utf8')) return text
    const bytes = Buffer.allocUnsafeSlow(Buffer.byteLength(text, encoding))
    bytes.write(text, encoding)
    return format === 'utf8' ? bytes.toString() : bytes
  }
}

/** The cached values of one store. They are found by hash, so that a write of an uncached key allocates nothing. */
export class ValueTable implements ItemTable {
  bytes = 0
  readonly #pool: CachePool
  readonly #shards = Array.from({ length: SHARDS }, () => new Map<number, CachedValue>())

  constructor (pool: CachePool) {
    this.#pool = pool
  }

  /** Returns the key's item, in any state. */
  find (id: string, hash: number): CachedValue | undefined {
    const item = this.#shardOf(hash).get(hash)
    return item?.id === id ? item : undefined
  }

  /** Adds an item for a read that is about to begin. It replaces that of another key with the same hash. */
  reserve (id: string, hash: number, version: number): CachedValue {
    const other = this.#shardOf(hash).get(hash)
    if (other !== undefined) this.drop(other)
    const item = new CachedValue(this, version, copyId(id), hash)
    this.#shardOf(hash).set(hash, item)
    this.#pool.add(item, OVERHEAD_BYTES + id.length)
    return item
  }

  /** Keeps the result of an item's first read, unless a write has overtaken that read. */
  fill (item: CachedValue, value: Data | undefined): void {
    if (item.isDropped || item.awaits !== LOADING) return
    item.awaits = null
    this.#set(item, value)
  }

  onWrite (changes: Changes, hash: number, key: Uint8Array, value: Uint8Array | null): void {
    const item = this.#shardOf(hash).get(hash)
    if (item === undefined || item.id !== idOf(key)) return
    if (item.claim(changes)) this.#set(item, value ?? undefined)
    else this.drop(item)
  }

  drop (item: CachedValue): void {
    if (item.isDropped) return
    this.#shardOf(item.hash).delete(item.hash)
    this.#pool.remove(item)
    // An entry of a span, or a write in flight, may still list the item.
    item.id = ''
    item.text = undefined
  }

  clear (): void {
    for (const shard of this.#shards) {
      for (const item of shard.values()) this.#pool.remove(item)
      shard.clear()
    }
  }

  #shardOf (hash: number): Map<number, CachedValue> {
    return this.#shards[hash % SHARDS] as Map<number, CachedValue>
  }

  #set (item: CachedValue, value: Data | undefined): void {
    if (value !== undefined && !isCacheable(value)) return this.drop(item)
    if (typeof value === 'object') {
      const bytes = Buffer.from(value.buffer, value.byteOffset, value.length)
      const text = bytes.toString()
      item.encoding = isLossless(text) ? 'utf8' : 'latin1'
      item.text = item.encoding === 'utf8' ? text : bytes.toString('latin1')
    } else {
      item.encoding = 'utf8'
      item.text = value
    }
    const { id, text = '', encoding } = item
    const textBytes = encoding === 'utf8' ? heapBytesOf(text) : text.length
    this.#pool.resize(item, OVERHEAD_BYTES + id.length + textBytes)
  }
}

function isCacheable (value: Data): boolean {
  return value.length <= VALUE_LENGTH_MAX && (typeof value !== 'string' || isLossless(value))
}
