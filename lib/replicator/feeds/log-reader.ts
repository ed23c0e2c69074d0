import type { Group } from '../../core/model/entry.ts'
import { CachedLogSpan } from './cached-log-span.ts'

/** The log no longer has the requested position: it was truncated or replaced. */
export class GapError extends Error {}

interface Request {
  readonly first: number
  readonly resolve: (span: CachedLogSpan | undefined) => void
  readonly reject: (error: unknown) => void
}

const CHUNK_BYTES = 2 ** 20
const CHUNKS = 8
/** The cache of recent groups is divided into about this many spans, its units of eviction. */
const RECENT_SPANS = 16

/** Reads the log for all feeds: the newest groups from memory, and older ones once for all feeds. */
export class LogReader {
  readonly #read: (first: number, bytesMax: number) => Promise<Group[]>
  readonly #recentBytesMax: number
  readonly #nextTurn: () => Promise<void>
  #recent: CachedLogSpan[] = []
  /** The spans most recently read from disk. */
  #chunks: CachedLogSpan[] = []
  /** The requests waiting for a disk read. A read is in flight whenever there are any. */
  readonly #requests = new Set<Request>()

  /** `read` reads groups from the log on disk, beginning with the one that starts at or after `first`. */
  constructor (
    read: (first: number, bytesMax: number) => Promise<Group[]>, recentBytesMax: number, nextTurn: () => Promise<void>
  ) {
    this.#read = read
    this.#recentBytesMax = recentBytesMax
    this.#nextTurn = nextTurn
  }

  take (groups: readonly Group[]): void {
    for (const group of groups) {
      const last = this.#recent.at(-1)
      if (last?.last === group.first - 1 && last.bytes < this.#recentBytesMax / RECENT_SPANS) last.add(group)
      else this.#recent.push(new CachedLogSpan([group], this.#nextTurn))
    }
    let bytes = this.#recent.reduce((sum, span) => sum + span.bytes, 0)
    while (bytes > this.#recentBytesMax && this.#recent.length > 1) {
      bytes -= (this.#recent.shift() as CachedLogSpan).bytes
    }
  }

  /** Empties the caches. Unlike `reset()`, it keeps the disk read in flight. */
  forget (): void {
    this.#recent = []
    this.#chunks.length = 0
  }

  /** Drops the caches and the read in flight, because the log may have been replaced. */
  reset (): void {
    this.#recent = []
    this.#chunks = []
  }

  /** Estimates the log bytes that one read covers from position `first`. */
  bytesFrom (first: number): number {
    return this.#cached(first)?.bytesFrom(first) ?? CHUNK_BYTES
  }

  #cached (first: number): CachedLogSpan | undefined {
    const has = (span: CachedLogSpan): boolean => span.first <= first && first <= span.last
    return this.#recent.find(has) ?? this.#chunks.find(has)
  }

  /** Returns a span with the applied group that begins at `first`, or rejects with a GapError. */
  async spanAt (first: number): Promise<CachedLogSpan> {
    const span = this.#cached(first) ?? await new Promise((resolve, reject) => {
      if (this.#requests.add({ first, resolve, reject }).size === 1) void this.#serve()
    })
    if (span?.group(first) === undefined) throw new GapError()
    return span
  }

  /** Serves requests one read at a time, lowest position first, since that read may cover others. */
  async #serve (): Promise<void> {
    while (this.#requests.size > 0) {
      let first = Infinity
      for (const request of this.#requests) first = Math.min(first, request.first)
      const chunks = this.#chunks
      try {
        const groups = await this.#read(first, CHUNK_BYTES)
        // After a reset, the groups may belong to the replaced log.
        if (chunks !== this.#chunks) continue
        const span = groups.length === 0 ? undefined : new CachedLogSpan(groups, this.#nextTurn)
        if (span !== undefined && chunks.push(span) > CHUNKS) chunks.shift()
        for (const { resolve } of this.#served(first, Math.max(first, span?.last ?? 0))) resolve(span)
      } catch (error) {
        for (const { reject } of this.#served(first, first)) reject(error)
      }
    }
  }

  #served (first: number, last: number): Request[] {
    const served = [...this.#requests].filter(request => request.first >= first && request.first <= last)
    for (const request of served) this.#requests.delete(request)
    return served
  }
}
