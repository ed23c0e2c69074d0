import { setImmediate as nextTurn } from 'node:timers/promises'
import { onAbort } from '../../base/wait.ts'
import type { Item, Source } from './events.ts'
import { encodeChanges, encodeEvent } from './events.ts'
import type { PositionCipher } from './positions.ts'
import type { Range, Shape } from './shape.ts'
import type { Stream } from './stream.ts'

/** Yield to the event loop after this many events, so the node keeps answering its peers. */
const EVENTS_PER_TURN = 256

/** The progress of a stream or shared feed. A position from a client lacks `number` and `line`. */
interface Cursor {
  readonly position: string | undefined
  readonly number?: number
  readonly line?: string
}

interface Follower {
  readonly stream: Stream
  readonly scope: string
  cursor: Cursor
}

/** Ends a follower's subscription. `unsent`: an event that its stream could not take at once. */
interface Subscription { resolve (unsent?: Buffer): void, reject (error: unknown): void }

interface SharedFeed {
  readonly followers: Map<Follower, Subscription>
  readonly controller: AbortController
  /** The last item's cursor, set before the item is sent. */
  cursor: Cursor
}

/**
 * Sends the changes of ranges to streams. A stream catches up on a feed of its own, and then subscribes to the one live
 * feed of its range. That feed waits for nobody: a stream that is full, or may have missed a write, catches up again.
 */
export class FanOut {
  readonly #source: Source
  readonly #positions: PositionCipher
  readonly #feeds = new Map<string, SharedFeed>()
  #sent = 0

  constructor (source: Source, positions: PositionCipher) {
    this.#source = source
    this.#positions = positions
  }

  /** Runs until the stream aborts. The caller has awaited `sync()`. */
  async follow (shape: Shape, since: string | undefined, stream: Stream): Promise<never> {
    const follower: Follower = { stream, scope: shape.scope, cursor: { position: since } }
    for (let isFirst = true; ; isFirst = false) {
      const before = this.#feeds.get(shape.rangeId)?.cursor
      const wasReplaced = await this.#catchUp(shape.range, follower)
      if (isFirst || wasReplaced) await stream.send(encodeEvent({ type: 'ready' }))
      stream.isReady = true
      // Meanwhile, the shared feed may have passed a write that came too late for the catch-up.
      const now = this.#feeds.get(shape.rangeId)?.cursor
      if (now !== undefined && now !== before && !hasReached(follower.cursor, now)) continue
      const unsent = await this.#subscribe(shape, follower)
      if (unsent !== undefined) await stream.send(unsent)
    }
  }

  /** Resolves with whether it sent snapshot pieces. Only a non-live feed, by ending, shows that the last was sent. */
  async #catchUp (range: Range, follower: Follower): Promise<boolean> {
    const { stream, scope, cursor: { position: since } } = follower
    let hasPieces = false
    for await (const item of this.#source.changes({ ...range, since, signal: stream.signal, live: false })) {
      hasPieces ||= item.entries !== undefined
      // Only a snapshot's first piece begins where the range does.
      const isFirst = item.range !== undefined && (item.range.gte === undefined || range.gte?.equals(item.range.gte))
      const event = encodeChanges(item)(this.#positions.seal(item.position, scope))
      await stream.send(isFirst === true ? Buffer.concat([encodeEvent({ type: 'reset' }), event]) : event)
      follower.cursor = cursorOf(item)
    }
    return hasPieces
  }

  /** Resolves when the follower has to catch up by itself again. */
  async #subscribe ({ range, rangeId }: Shape, follower: Follower): Promise<Buffer | undefined> {
    const { signal } = follower.stream
    signal.throwIfAborted()
    const running = this.#feeds.get(rangeId)
    const feed = running ?? { followers: new Map(), controller: new AbortController(), cursor: follower.cursor }
    const ended = new Promise<Buffer | undefined>((resolve, reject) => {
      feed.followers.set(follower, { resolve, reject })
    })
    if (running === undefined) {
      this.#feeds.set(rangeId, feed)
      void this.#run(feed, range, rangeId)
    }
    const unlisten = onAbort(signal, () => { feed.followers.get(follower)?.reject(signal.reason) })
    try {
      return await ended
    } finally {
      unlisten()
      feed.followers.delete(follower)
      if (feed.followers.size === 0) this.#end(feed, rangeId)
    }
  }

  async #run (feed: SharedFeed, range: Range, rangeId: string): Promise<void> {
    const { followers, controller: { signal } } = feed
    try {
      for await (const item of this.#source.changes({ ...range, since: feed.cursor.position, signal })) {
        // The log was truncated past this feed, or replaced.
        if (item.entries !== undefined) break
        await this.#broadcast(feed, item)
      }
      for (const { resolve } of followers.values()) resolve()
    } catch (error) {
      for (const { reject } of followers.values()) reject(error)
    }
    this.#end(feed, rangeId)
  }

  async #broadcast (feed: SharedFeed, item: Item): Promise<void> {
    const { followers, cursor: previous } = feed
    const cursor = feed.cursor = cursorOf(item)
    const eventWith = encodeChanges(item)
    // Positions are sealed for one user. All streams of public data share the whole event.
    let sealed: { scope: string, event: Buffer } | undefined
    for (const [follower, subscription] of followers) {
      const { stream, scope } = follower
      if (hasReached(follower.cursor, cursor)) continue
      let event: Buffer | undefined
      // The range has no write between the previous item and this one.
      const isNext = hasReached(follower.cursor, previous) && previous.line === item.line
      if (isNext || follower.cursor === previous) {
        if (sealed?.scope !== scope) sealed = { scope, event: eventWith(this.#positions.seal(item.position, scope)) }
        event = sealed.event
        follower.cursor = cursor
      }
      if (event === undefined || !stream.trySend(event)) {
        followers.delete(follower)
        subscription.resolve(event)
      }
      if (++this.#sent % EVENTS_PER_TURN === 0) await nextTurn()
    }
  }

  #end (feed: SharedFeed, rangeId: string): void {
    if (this.#feeds.get(rangeId) === feed) this.#feeds.delete(rangeId)
    feed.controller.abort(null)
  }
}

/** Returns false if unknown: numbers are comparable only within one history id. */
function hasReached ({ number = NaN, line }: Cursor, other: Cursor): boolean {
  return line === other.line && number >= (other.number ?? NaN)
}

function cursorOf ({ position, number, line }: Item): Cursor {
  return { position, number, line }
}
