import { Batcher, joined, splitLike } from '../../base/batcher.ts'
import type { Environment } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { nextTurnOf } from '../../base/wait.ts'
import { mapKeyOf } from '../../database/overlay.ts'
import type { ArgsOf, CallName, EntriesPiece, ResultOf } from '../../wire/client-messages.ts'
import { CALL_KEYS_MAX } from '../../wire/client-messages.ts'
import type { Connection } from './connection.ts'

/** The calls that take keys, and give one item for each. */
export const pointCalls = ['get', 'has', 'deadlines'] as const
export type PointCall = typeof pointCalls[number]
export type PointItem = ResultOf<PointCall>[number]

export type RangeQuery = Pick<ArgsOf<'iterate'>, 'range' | 'reverse' | 'values'>

/** An attempt's reads, which the next attempt prefetches. The maps are keyed by `mapKeyOf()` and `nameOfRange()`. */
export interface ReadList extends Record<PointCall, Map<string, Uint8Array>> {
  readonly ranges: Map<string, { readonly query: RangeQuery, readonly size: number }>
  /** The estimated memory of the answers. */
  bytes: number
}

/** Limits the estimated size of a `ReadList`, and of a cache's point reads. */
export const CACHE_BYTES_MAX = 2 ** 20
/** The assumed overhead per cached item, chosen so that a prefetch's keys fit into one call. */
export const ITEM_BYTES = CACHE_BYTES_MAX / CALL_KEYS_MAX
const BATCH_KEYS_MAX = 1024
/** After this long without a request, even a cached read contacts the node, which closes idle handles. */
const KEEP_ALIVE_MS = 5000

export function emptyReadList (): ReadList {
  return { get: new Map(), has: new Map(), deadlines: new Map(), ranges: new Map(), bytes: 0 }
}

export function nameOfRange ({ range: { gte, lt }, reverse, values }: RangeQuery): string {
  return `${reverse} ${values} ${gte.length} ${mapKeyOf(gte)}${mapKeyOf(lt)}`
}

export function bytesOf (key: Uint8Array, item: PointItem): number {
  return ITEM_BYTES + key.length + (typeof item === 'object' ? item.length : 0)
}

/** The node's transaction behind a cache. */
export interface CacheSource {
  readonly env: Environment
  readonly connection: Connection
  readonly handle: number
  readonly deadline: number
  /** Sends `begin`, at most once. */
  begin (): unknown
}

/**
 * Caches the reads of one attempt of a node's transaction, for all functions in the chain. The first read puts a key
 * into the node's read set, so the node need not see later ones.
 */
export class ReadCache {
  readonly source: CacheSource
  readonly #items: Record<PointCall, Map<string, PointItem>> = { get: new Map(), has: new Map(), deadlines: new Map() }
  readonly #pieces = new Map<string, EntriesPiece>()
  readonly #batchers: Partial<Record<PointCall, Batcher<readonly Uint8Array[], readonly PointItem[]>>> = {}
  #bytes = 0
  #calledAt: number
  #isEnded = false

  constructor (source: CacheSource) {
    this.source = source
    this.#calledAt = source.env.now()
  }

  /** Refuses further requests, which would read the next attempt's snapshot. */
  end (): void { this.#isEnded = true }

  call<Name extends CallName> (name: Name, args: ArgsOf<Name>): Promise<ResultOf<Name>> {
    if (this.#isEnded) {
      const message = 'This run of the transaction has ended, and reads nothing more'
      return Promise.reject(new ReplicatorError(codes.transactionEnded, message, { outcome: 'aborted' }))
    }
    const { source } = this
    source.begin()
    this.#calledAt = source.env.now()
    return source.connection.call(name, args, source.deadline)
  }

  /** Fetches uncached keys, batched with this event-loop turn's other reads. `names` holds each key's `mapKeyOf()`. */
  async read (kind: PointCall, keys: readonly Uint8Array[], names: readonly string[]): Promise<readonly PointItem[]> {
    if (this.source.env.now() - this.#calledAt >= KEEP_ALIVE_MS) await this.#fetch(kind, [])
    const cached = this.#items[kind]
    const missing: number[] = []
    const items = names.map((name, i) => {
      if (!cached.has(name)) missing.push(i)
      return cached.get(name)
    })
    if (missing.length === 0) return items
    const fetched = await this.#batcherOf(kind).add(missing.map(i => keys[i] as Uint8Array))
    missing.forEach((i, at) => {
      items[i] = fetched[at]
      this.#keep(kind, names[i] as string, keys[i] as Uint8Array, items[i])
    })
    return items
  }

  /** The first entries of a range, if they were prefetched. */
  pieceOf (query: RangeQuery): EntriesPiece | undefined {
    return this.#pieces.size === 0 ? undefined : this.#pieces.get(nameOfRange(query))
  }

  /** Fetches the reads of earlier attempts, with at most `callsMax` requests, which are sent before this returns. */
  prefetch (lists: readonly ReadList[], callsMax: number): Array<Promise<void>> {
    const all = union(lists)
    const kinds = pointCalls.filter(kind => all[kind].size > 0).slice(0, callsMax)
    const ranges = [...all.ranges].slice(0, callsMax - kinds.length)
    const { connection, handle: state } = this.source
    return [
      ...kinds.map(async kind => {
        const items = await this.#fetch(kind, [...all[kind].values()])
        let at = 0
        for (const [name, key] of all[kind]) this.#keep(kind, name, key, items[at++])
      }),
      ...ranges.map(async ([name, { query, size }]) => {
        const handle = connection.nextId()
        this.#pieces.set(name, await this.call('iterate', { handle, state, size, ...query }))
        connection.release(handle)
      })
    ]
  }

  #fetch (kind: PointCall, keys: readonly Uint8Array[]): Promise<readonly PointItem[]> {
    return this.call(kind, { state: this.source.handle, keys })
  }

  #keep (kind: PointCall, name: string, key: Uint8Array, item: PointItem): void {
    const bytes = this.#bytes + bytesOf(key, item)
    if (bytes > CACHE_BYTES_MAX || this.#items[kind].has(name)) return
    this.#bytes = bytes
    this.#items[kind].set(name, item)
  }

  #batcherOf (kind: PointCall): Batcher<readonly Uint8Array[], readonly PointItem[]> {
    return (this.#batchers[kind] ??= new Batcher({
      // An event-loop turn's batches are all flushed before the connection is, so they share a frame.
      schedule: flush => { void nextTurnOf(this.source.env).then(flush) },
      sizeMax: BATCH_KEYS_MAX,
      sizeOf: keys => keys.length,
      together: async lists => splitLike(lists, await this.#fetch(kind, joined(lists))),
      alone: keys => this.#fetch(kind, keys)
    }))
  }
}

/** Joins the first lists that fit into a cache. */
function union (lists: readonly ReadList[]): ReadList {
  const all = emptyReadList()
  for (const list of lists) {
    all.bytes += list.bytes
    if (all.bytes > CACHE_BYTES_MAX) break
    for (const kind of pointCalls) for (const [name, key] of list[kind]) all[kind].set(name, key)
    for (const [name, { query, size }] of list.ranges) {
      // Add the sizes, because functions that consume the start of one range each need their own entries.
      all.ranges.set(name, { query, size: Math.min(CALL_KEYS_MAX, size + (all.ranges.get(name)?.size ?? 0)) })
    }
  }
  return all
}
