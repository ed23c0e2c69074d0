import type { ReplicatorError } from '../../base/errors.ts'
import { codes } from '../../base/errors.ts'
import { nextTurnOf } from '../../base/wait.ts'
import { mapKeyOf } from '../../database/overlay.ts'
import { overlayPacer } from '../../database/unapplied.ts'
import type { ArgsOf, CallName, EntriesPiece, ResultOf } from '../../wire/client-messages.ts'
import { isNodeFailure } from './errors.ts'
import type { PointCall, PointItem, RangeQuery, ReadCache } from './read-cache.ts'
import { bytesOf, CACHE_BYTES_MAX, emptyReadList, ITEM_BYTES, nameOfRange, pointCalls } from './read-cache.ts'
import type { HeldState, ReadConnection, StateRead } from './state.ts'

/**
 * Stands in for the store's snapshot during one attempt of a client's transaction. It forwards reads to the cache, and
 * records them for the next attempt's prefetch.
 */
export class AttemptSnapshot implements HeldState, ReadConnection {
  /** A read error for which the node or connection is at fault. It invalidates the attempt. */
  failure: unknown = null
  readonly reads = emptyReadList()
  /** The total time with at least one read in flight. */
  readingMs = 0
  /** Keeps a function that polls cached data from blocking the event loop. */
  readonly #pace = overlayPacer(() => nextTurnOf(this.#cache.source.env))
  readonly #cache: ReadCache
  readonly #pending = new Set<Promise<unknown>>()
  #readingSince = 0

  constructor (cache: ReadCache) {
    this.#cache = cache
  }

  get isOpen (): boolean { return this.#cache.source.connection.isOpen }
  nextId (): number { return this.#cache.source.connection.nextId() }
  hold (handle: number): void { this.#cache.source.connection.hold(handle) }
  release (handle: number): void { this.#cache.source.connection.release(handle) }

  call<Name extends CallName> (name: Name, args: ArgsOf<Name>): Promise<ResultOf<Name>> {
    if (!pointCalls.includes(name as PointCall)) return this.#cache.call(name, args)
    return this.#readKeys(name as PointCall, (args as ArgsOf<PointCall>).keys) as Promise<ResultOf<Name>>
  }

  async read<Result> (read: StateRead<Result>): Promise<Result> {
    const { env, handle, deadline } = this.#cache.source
    if (this.#pending.size === 0) this.#readingSince = env.now()
    const reading = read(this, handle, deadline)
    this.#pending.add(reading)
    try {
      return await reading
    } catch (error) {
      if (isNodeFailure(error) || (error as ReplicatorError).code === codes.snapshotLost) this.failure ??= error
      throw error
    } finally {
      this.#pending.delete(reading)
      if (this.#pending.size === 0) this.readingMs += env.now() - this.#readingSince
    }
  }

  /** Resolves when the reads in flight have settled; null if there are none. */
  settled (): Promise<unknown> | null {
    return this.#pending.size === 0 ? null : Promise.allSettled(this.#pending)
  }

  pieceOf (query: RangeQuery): EntriesPiece | undefined { return this.#cache.pieceOf(query) }

  /**
   * Called when an iterator yields prefetched entries. An empty read paces it, and keeps the node's transaction open.
   */
  onCachedRead (): Promise<unknown> { return this.read(() => this.#readKeys('get', [])) }

  /** Records that an iterator has requested the first `size` entries of its range, ending with `entries`. */
  onEntries (query: RangeQuery, size: number, entries: EntriesPiece['entries']): void {
    const { ranges } = this.reads
    const name = nameOfRange(query)
    if (size <= (ranges.get(name)?.size ?? 0)) return
    const bytes = entries.reduce((sum, { key, value }) => sum + bytesOf(key, value), ranges.has(name) ? 0 : ITEM_BYTES)
    if (this.#admits(bytes)) ranges.set(name, { query, size })
  }

  /** Does nothing, because the node holds the snapshot until the attempt ends. */
  ref (): void {}
  unref (): void {}

  async #readKeys (kind: PointCall, keys: readonly Uint8Array[]): Promise<readonly PointItem[]> {
    const names = keys.map(mapKeyOf)
    const items = await this.#cache.read(kind, keys, names)
    const listed = this.reads[kind]
    names.forEach((name, i) => {
      const key = keys[i] as Uint8Array
      if (!listed.has(name) && this.#admits(bytesOf(key, items[i]))) listed.set(name, key)
    })
    return await this.#pace(items)
  }

  #admits (bytes: number): boolean {
    if (this.reads.bytes + bytes > CACHE_BYTES_MAX) return false
    this.reads.bytes += bytes
    return true
  }
}
