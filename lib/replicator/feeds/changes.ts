import type { AnyLevel } from '../../base/any-level.ts'
import { lineAt } from '../../core/model/lineage.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import { isRangeInPrefix } from '../../core/model/replicated-prefix.ts'
import type { Decoder } from '../../database/decoder.ts'
import { decodedAt, decoderOf, databaseOptionOf } from '../../database/decoder.ts'
import { codes, isReadTimeout, ReplicatorError } from '../../base/errors.ts'
import { abortError } from '../../base/abort-error.ts'
import type { Environment } from '../../base/env.ts'
import type { LazyList } from '../../base/lazy-list.ts'
import { abortable, onAbort, retry } from '../../base/wait.ts'
import type { Node } from '../../node/node.ts'
import { reachLevel } from '../../node/reach-level.ts'
import type { Trust } from '../../node/trust.ts'
import { bounds, optionsOf, signal, sublevelOptions, unchecked } from '../../base/options.ts'
import type { Settings } from '../../config/options.ts'
import type { Store } from '../../store/store.ts'
import type { Lifetime, Operation } from '../../wire/operations.ts'
import type { FeedSource, RawFeedItem, Pacer } from './follow.ts'
import { follow } from './follow.ts'
import { FeedHub } from './hub.ts'
import { sitesIn } from './imports.ts'
import type { Logged, CaughtUp } from './log-feed.ts'
import { followLog } from './log-feed.ts'
import { decodeFeedCursor, encodeFeedCursor } from './feed-cursor.ts'

/** What `changes()` takes. Bounds and encodings are as for an iterator. */
export interface ChangesOptions<K, V> {
  /**
   * The sublevel to follow. Both names mean the same.
   * @defaultValue the whole database
   */
  db?: AnyLevel<K, V> | undefined
  sublevel?: AnyLevel<K, V> | undefined
  /** The range, as for an iterator. */
  gt?: K
  gte?: K
  lt?: K
  lte?: K
  /** The encodings, as for an iterator. */
  keyEncoding?: any
  valueEncoding?: any
  /**
   * The `position` of the last item that was handled, on any node, for the same range. The feed resumes after it.
   * @defaultValue none, so the feed begins with the present state
   */
  since?: string | undefined
  /**
   * With `false`, the feed ends at the present, and times out like a read. Otherwise it waits for more, also while the
   * cluster is away.
   * @defaultValue true
   */
  live?: boolean | undefined
  /** Ends the feed with LEVEL_ABORTED. Closing the database ends it with LEVEL_REPLICATOR_CLOSED. */
  signal?: AbortSignal | undefined
}

/** For a key that expires or is ephemeral: the options of its put; in a piece, the time that was left. */
export type Lasts = { ttlMs?: number, ephemeral?: true }

export type Change<K, V> = ({ type: 'put', key: K, value: V } & Lasts | { type: 'del', key: K, value?: undefined }) & {
  /** Only if an exchange has made the change: the site whose write it is. */
  site?: string
}

/** The place of an item in the log. */
interface Placed {
  /** Pass it as `since` to go on after this item. */
  position: string
  /** When it was written, by the time of the log, in milliseconds since 1970. */
  time: number
  /** The number that this has in the log, as in `stats().applied`. After `recover()`, another write may get it. */
  number: number
  /** The name of the history that has this number: see `lineage()`. */
  line: string
}

/** One write, with all that it has changed in the range. With no changes at all: nothing has happened up to here. */
export interface Changed<K, V> extends Placed {
  /** That of the call, if it had one. */
  idempotencyKey?: string
  changes: Array<Change<K, V>>
  /** Only a piece has these. */
  range?: undefined
  entries?: undefined
}

/** A piece of the present state: `entries` are all that there are in `range`. */
export interface Piece<K, V> extends Placed {
  /** As `clear()` takes it. */
  range: { gt?: K, gte?: K, lt?: K, lte?: K }
  entries: Array<[key: K, value: V, lasts?: Lasts]>
  /** Only a write has these. */
  changes?: undefined
}

/** What `log()` gives. `position`: where to go on after this item. */
export type LogNews = CaughtUp | Omit<Logged, 'place'> & { readonly line: string, position (): string }

export const readChangesOptions = optionsOf<ChangesOptions<any, any>>('any argument')({
  ...sublevelOptions, ...bounds, valueEncoding: unchecked, since: unchecked, live: unchecked, signal
})

/** What the kernel may ask of a feed. */
interface KernelFeedOptions {
  /** Replaces the range of the options, and may be hidden. */
  readonly range?: KeyRange | undefined
  /** The state is compared with the other members as it is read. Keys and values are not copied: do not change them. */
  readonly isCompared?: boolean
  /** Keys and values are views of the log, without any comparison: do not change or keep them. */
  readonly givesViews?: boolean
  /** The changes of a large write come as a `LazyList`, for a caller that only passes them on. */
  readonly isLazy?: true
  readonly pacer?: Pacer
}

/** What a feed with `isLazy` gives in place of `Changed`. */
export type LazilyChanged<K, V> =
  Omit<Changed<K, V>, 'changes'> & { changes: Array<Change<K, V>> | LazyList<Change<K, V>> }

interface Feed<K, V> {
  readonly node: Node
  readonly news: AsyncGenerator<RawFeedItem[], void, void>
  /** Received, but not asked for yet. */
  readonly ahead: RawFeedItem[]
  readonly range: KeyRange
  readonly decoder: Decoder<K, V>
}

const PIECE_BYTES = 256 * 1024
/** Up to this many changes, an array is small, and spares their decoding at each pass. */
const ARRAY_CHANGES_MAX = 4096
/** In such pieces, so much of the log is at hand. */
const RECENT_PIECES = 16
/** The log always keeps a quarter of its limit. */
const LATE_SHARE = 1 / 8

/** All feeds of a database that is replicated by `nodeOf()`, which may be another one later. */
export class Changes {
  readonly #db: AnyLevel
  readonly #store: Store
  readonly #env: Environment
  readonly #part: Settings['part']
  readonly #logBytesMax: number
  readonly #trust: Trust
  readonly #nodeOf: () => Node
  readonly #opened: () => Promise<void>
  readonly #pieceBytes: number
  #hub: { readonly node: Node, readonly hub: FeedHub } | null = null

  /** `opened`: resolves when the database does not open any more; rejects if it could not. */
  constructor (
    db: AnyLevel,
    store: Store,
    env: Environment,
    { part, logBytesMax }: Settings,
    trust: Trust,
    nodeOf: () => Node,
    opened: () => Promise<void>,
    pieceBytes = PIECE_BYTES
  ) {
    this.#db = db
    this.#store = store
    this.#env = env
    this.#part = part
    this.#logBytesMax = logBytesMax
    this.#trust = trust
    this.#nodeOf = nodeOf
    this.#opened = opened
    this.#pieceBytes = pieceBytes
  }

  /** Ends at once when its caller does, also while it waits. */
  follow<K, V> (
    options: ChangesOptions<K, V>, raw?: KernelFeedOptions & { isLazy?: never }
  ): AsyncIterableIterator<Changed<K, V> | Piece<K, V>>
  follow<K, V> (
    options: ChangesOptions<K, V>, raw: KernelFeedOptions
  ): AsyncIterableIterator<LazilyChanged<K, V> | Piece<K, V>>
  follow<K, V> (
    options: ChangesOptions<K, V>, raw?: KernelFeedOptions
  ): AsyncIterableIterator<LazilyChanged<K, V> | Piece<K, V>> {
    const { signal } = readChangesOptions(options)
    const controller = new AbortController()
    const isAborted = (): boolean => signal?.aborted === true
    let beginning: Promise<Feed<K, V>> | null = null
    let unlisten = (): void => {}
    let isEnded = false
    /** Calls of `next()` that have not settled. */
    let pendingCalls = 0
    const end = async (): Promise<IteratorResult<never, undefined>> => {
      unlisten()
      isEnded = true
      // Else nothing waits, and an abort costs more than all the rest. So does the reason that it would make up.
      if (pendingCalls > 0) controller.abort(null)
      // The caller of the first `next()` got the error.
      await beginning?.then(({ news }) => news.return(), () => {})
      return { done: true, value: undefined }
    }
    // Its caller may not ask for more then.
    if (signal != null) unlisten = onAbort(signal, () => { void end() })
    let { since } = options
    const next = async (): Promise<LazilyChanged<K, V> | Piece<K, V> | undefined> => {
      for (;;) {
        const begun = (beginning ??= this.#begin({ ...options, since }, controller.signal, raw))
        const { node, news, ahead, range, decoder } = await begun
        if (isEnded) return
        try {
          if (ahead.length === 0) for (const each of (await news.next()).value?.splice(0) ?? []) ahead.push(each)
        } catch (error) {
          if (!node.isRestarting) throw error
        }
        const next = ahead.shift()
        if (raw?.pacer !== undefined) raw.pacer.buffered = ahead.length
        if (next !== undefined) {
          const position = encodeFeedCursor(next.place, range)
          const item = decodedAt(position, () => toPublic(next, position, decoder, raw?.isLazy === true))
          since = position
          return item
        }
        if (!node.isRestarting) return
        raw?.pacer?.onWait()
        // Autopilot replaces the node: the feed goes on with the next one, after the last item.
        if (beginning === begun) beginning = null
      }
    }
    return {
      [Symbol.asyncIterator] () { return this },
      next: async () => {
        pendingCalls++
        try {
          const value = isEnded ? undefined : await next()
          if (value !== undefined && !isEnded) return { value }
        } catch (error) {
          if (!isEnded) {
            await end()
            throw error
          }
        } finally {
          pendingCalls--
        }
        const ended = await end()
        if (isAborted()) throw abortError('The iteration was aborted by its signal', signal?.reason)
        return ended
      },
      return: end
    }
  }

  async #begin<K, V> (
    { since, signal, live = true, ...options }: ChangesOptions<K, V>, stop: AbortSignal, raw?: KernelFeedOptions
  ): Promise<Feed<K, V>> {
    let decoder = decoderOf<K, V>(databaseOptionOf(options) ?? this.#db, this.#db, options)
    if (raw?.isCompared === true || raw?.givesViews === true) {
      decoder = { ...decoder, key: bytes => bytes as K, value: bytes => bytes as V }
    }
    const { range } = decoder
    const place = since === undefined ? null : decodeFeedCursor(since, range)
    if (!isRangeInPrefix(this.#part, range)) {
      throw new ReplicatorError(
        codes.notSupported,
        'This observer does not hold this range: follow it on a member'
      )
    }
    const { node, ...followed } = await this.#source(stop, live)
    const compared = raw?.isCompared === true ? node.scrubber.comparedReader(stop) : undefined
    const news = follow({ ...followed, compared, pacer: raw?.pacer }, raw?.range ?? range, place, stop, live)
    // The positions of a raw range are those of the whole database.
    return { node, news, ahead: [], range, decoder }
  }

  /** The log itself behind a `position` of the whole database. */
  async * log (since: string, isLocal: boolean): AsyncGenerator<LogNews, void, void> {
    const { range } = decoderOf(this.#db, this.#db, {})
    const place = decodeFeedCursor(since, range)
    if (place === null || place.next !== null) return
    for await (const news of followLog(await this.#source(undefined, false, isLocal), place, isLocal)) {
      if ('late' in news) yield news
      else {
        const { place, ...logged } = news
        yield { ...logged, line: place.line, position: () => encodeFeedCursor(place, range) }
      }
    }
  }

  /** `insists`: until `signal` aborts, it waits for a cluster that is away; else it gives up like a read. */
  async #source (
    signal: AbortSignal | undefined, retries: boolean, isLocal = false
  ): Promise<FeedSource & { readonly node: Node }> {
    const when = (error: Error): boolean => retries && isReadTimeout(error)
    const withRetry = (fn: () => Promise<void>): Promise<void> => abortable(retry(fn, { when, signal }), signal)
    await withRetry(this.#opened)
    // One that was closed gets another when it opens again.
    const node = this.#nodeOf()
    // Also where the run has stopped during a restart.
    if (node.isRestarting) throw node.stopError
    try {
      if (!isLocal) await withRetry(async () => { await reachLevel(node, 'Changes', 2) })
    } catch (error) {
      if (!node.isRestarting) throw error
      return await this.#source(signal, retries, isLocal)
    }
    return {
      node,
      hub: this.hubOf(node),
      store: this.#store,
      pieceBytes: this.#pieceBytes,
      watchTrust: () => {
        const wasRepaired = this.#trust.watchRepairs()
        return () => this.#trust.refusal === null && !wasRepaired()
      },
      sync: () => withRetry(() => node.requests.sync()),
      lineAt: (position: number) => node.core === null ? null : lineAt(node.core.lineageApplied, position),
      lastingIn: (range: KeyRange) => node.info.lifetimesIn(range)
    }
  }

  /** For what reads the log itself. */
  hubOf (node: Node): FeedHub {
    if (this.#hub?.node !== node) {
      const hub = new FeedHub(node, this.#env, RECENT_PIECES * this.#pieceBytes, LATE_SHARE * this.#logBytesMax)
      this.#hub = { node, hub }
    }
    return this.#hub.hub
  }
}

function toPublic<K, V> (
  news: RawFeedItem, position: string, decoder: Decoder<K, V>, isLazy: boolean
): LazilyChanged<K, V> | Piece<K, V> {
  const { place, time } = news
  const placed: Placed = {
    position,
    time,
    number: place.first + place.skip - 1,
    line: place.line
  }
  if ('changes' in news) {
    const siteOf = news.body === undefined ? null : sitesIn(news.body)
    const list = news.changes.mapLazily(change =>
      siteOf === null ? toChange(change, decoder) : { ...toChange(change, decoder), site: siteOf(change.key) })
    const changes = isLazy && list.length > ARRAY_CHANGES_MAX ? list : list.slice()
    return news.key === undefined || news.key === ''
      ? { ...placed, changes }
      : { ...placed, idempotencyKey: news.key, changes }
  }
  return {
    ...placed,
    range: decoder.between(news.from, place.next),
    entries: news.entries.map(([bytes, value, lasts]) => {
      const key = decoder.key(bytes)
      const entry: [K, V] = [key, decoder.value(value, key)]
      return lasts === undefined ? entry : [...entry, toLasts(lasts)]
    })
  }
}

function toChange<K, V> (change: Operation, decoder: Decoder<K, V>): Change<K, V> {
  const key = decoder.key(change.key)
  if (change.type === 'del') return { type: 'del', key }
  return { type: 'put', key, value: decoder.value(change.value, key), ...toLasts(change.lasts) }
}

function toLasts (lasts: Lifetime | undefined): Lasts {
  return lasts === undefined ? {} : lasts === 'owned' ? { ephemeral: true } : { ttlMs: lasts }
}
