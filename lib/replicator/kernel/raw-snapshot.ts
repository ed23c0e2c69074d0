import type { AbstractSnapshot } from 'abstract-level'
import { countWhile } from '../../base/binary-search.ts'
import { compareBytes } from '../../base/bytes.ts'
import { LazyList } from '../../base/lazy-list.ts'
import { abortable } from '../../base/wait.ts'
import type { Core } from '../../core/core.ts'
import type { Group } from '../../core/model/entry.ts'
import { SYSTEM_ORIGIN } from '../../core/model/entry.ts'
import { lineAt } from '../../core/model/lineage.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import { NO_LINE, readHash } from '../../core/model/read-set.ts'
import type { FeedHub } from '../feeds/hub.ts'
import { isImport } from '../feeds/imports.ts'
import { GapError } from '../feeds/log-reader.ts'
import type { KernelParts } from './kernel-parts.ts'
import type { Node } from '../../node/node.ts'
import type { Lifetime, Operation } from '../../wire/operations.ts'

export type Entry = [key: Uint8Array, value: Uint8Array]

/** A cursor in the log: the group at `first`, and how many of its changes are processed. */
interface GroupCursor {
  readonly line: string
  readonly first: number
  readonly done: number
}

/** One log group's changes to a key range, without those that an exchange has imported. */
export interface LocalGroup {
  readonly first: number
  readonly time: number
  readonly age: number
  readonly changes: LazyList<LocalChange>
}

export interface LocalChange {
  readonly operation: Operation
  readonly isExpiry: boolean
}

/** `entries()` stops once it exceeds this size. */
const ENTRIES_BYTES = 2 ** 20
const CHUNK = 500

/**
 * A byte-level snapshot, including hidden keys, with access to the log before it. Reads may see writes after
 * `position`, and without store snapshots may be inconsistent; `commit()` fails if that affects its read set.
 */
export class RawSnapshot {
  readonly position: number
  /** The log's timestamp at `position`: wall-clock `time`, and monotonic `age`. */
  readonly stamp: { readonly time: number, readonly age: number }
  /** True if no read returns anything newer than `position`. */
  readonly isExact: boolean
  hasCommitted = false
  readonly #hub: FeedHub
  readonly #parts: KernelParts
  readonly #node: Node
  readonly #signal: AbortSignal
  readonly #core: Core
  readonly #line: string
  readonly #snapshot: AbstractSnapshot | null

  /** `signal` makes `commit()` stop waiting for its outcome. */
  constructor (parts: KernelParts, node: Node, signal: AbortSignal) {
    const { db } = parts.runner
    this.#signal = signal
    this.#parts = parts
    this.#node = node
    this.#core = node.core as Core
    this.#hub = parts.feeds().hubOf(node)
    this.position = this.#core.applied
    this.stamp = this.#core.lineageApplied.stamp
    this.#line = this.placeAt(this.position + 1).line
    this.#snapshot = db.supports.explicitSnapshots === true ? db.snapshot() : null
    this.isExact = this.#snapshot !== null && this.#core.applying <= this.position
  }

  /** The node's applied position now, which may be beyond `position`. */
  get applied (): number { return this.#core.applied }

  /** Whether all reads see the same state. False on a store without snapshots. */
  get isIsolated (): boolean { return this.#snapshot !== null }

  /** The current reading of the log's monotonic clock, by which keys expire. */
  get age (): number { return this.#core.clock.age }

  /** Converts a log timestamp to wall time. Log time never goes back, so one wrong clock can leave it ahead. */
  wallTime (logTime: number): number {
    const { aheadMs } = this.#core.clock
    return aheadMs > 0 && logTime > this.#parts.internals.env.wall() ? logTime - aheadMs : logTime
  }

  /** Returns a cursor for the group that begins at `first`. */
  placeAt (first: number, done = 0): GroupCursor {
    return { line: lineAt(this.#core.lineageApplied, first - 1) ?? NO_LINE, first, done }
  }

  /** Whether the cursor belongs to this log's history, even if truncated. */
  knows ({ line, first }: GroupCursor): boolean {
    return first - 1 <= this.position && this.placeAt(first).line === line
  }

  /**
   * Yields the writes to `range` from log position `first` on, except those imported by an exchange. Rejects with a
   * GapError if they are truncated.
   */
  async * localWrites (range: KeyRange, first: number): AsyncGenerator<LocalGroup, void, void> {
    while (first <= this.position) {
      const { touches, last } = await this.#hub.touches(first, this.position, range)
      const writes = new Map<Group, Array<LazyList<LocalChange>>>()
      for (const { group, index, changes } of touches) {
        const entry = group.entries[index]
        if (entry?.kind !== 'write' || isImport(entry.body)) continue
        const own = changes.mapLazily(operation => ({ operation, isExpiry: entry.origin === SYSTEM_ORIGIN }))
        if (writes.get(group)?.push(own) === undefined) writes.set(group, [own])
      }
      for (const [{ first, stamp }, lists] of writes) {
        yield { first, time: stamp?.time ?? 0, age: stamp?.age ?? 0, changes: joined(lists) }
      }
      first = last + 1
    }
  }

  /**
   * Whether `key` was written from log position `first` on, other than by an exchange's import. True if that part of
   * the log is truncated.
   */
  async wasWritten (key: Uint8Array, first: number): Promise<boolean> {
    try {
      return (await this.localWrites([key, Uint8Array.of(...key, 0)], first).next()).done !== true
    } catch (error) {
      if (error instanceof GapError) return true
      throw error
    }
  }

  async getMany (keys: readonly Uint8Array[]): Promise<Array<Uint8Array | undefined>> {
    if (keys.length === 0) return []
    this.#snapshot?.ref()
    try {
      return await this.#parts.runner.interception.store.getMany(keys, this.#snapshot)
    } finally {
      this.#snapshot?.unref()
    }
  }

  /** The first entries of a range: at most `limit`, and about a MiB. `isEnd`: there are no others. */
  async entries ([gte, lt]: KeyRange, limit: number): Promise<{ entries: Entry[], isEnd: boolean }> {
    const entries: Entry[] = []
    if (compareBytes(gte, lt) >= 0) return { entries, isEnd: true }
    const { store } = this.#parts.runner.interception
    let bytes = 0
    this.#snapshot?.ref()
    try {
      for await (const chunk of store.entries({ gte, lt }, CHUNK, { snapshot: this.#snapshot, limit })) {
        for (const entry of chunk) {
          bytes += entry[0].length + entry[1].length
          if (entries.push(entry) >= limit || bytes > ENTRIES_BYTES) return { entries, isEnd: false }
        }
      }
      return { entries, isEnd: true }
    } finally {
      this.#snapshot?.unref()
    }
  }

  /** The lifetimes of the keys that have one, by the hex digits of the key. */
  lifetimesIn (range: KeyRange): Promise<ReadonlyMap<string, Lifetime>> {
    return this.#node.info.lifetimesIn(range)
  }

  /**
   * Submits a write, which rejects with LEVEL_CONFLICT if `keys` or `ranges` were written since `position`. A conflict
   * reserves them against other transactions for `claimMs`. This internal write is exempt from `writeBytesMax`, and
   * `stats()` does not count its outcome.
   */
  async commit (body: Uint8Array, keys: readonly Uint8Array[], ranges: KeyRange[], claimMs: number): Promise<void> {
    const { settings, internals } = this.#parts
    const hashes = [...new Set(keys.map(readHash))]
    const reads = { line: this.#line, position: this.position, keys: hashes, ranges, favourMs: claimMs }
    const deadline = internals.env.now() + settings.writeTimeoutMs
    await abortable(this.#node.requests.submit({ body, kind: 'write', key: '', reads }, deadline, false), this.#signal)
    this.hasCommitted = true
  }

  async close (): Promise<void> {
    await this.#snapshot?.close()
  }
}

function joined<Item> (lists: ReadonlyArray<LazyList<Item>>): LazyList<Item> {
  let length = 0
  const ends = lists.map(list => { return (length += list.length) })
  return new LazyList({ length }, index => {
    const at = countWhile(ends, end => end <= index)
    return (lists[at] as LazyList<Item>).at(index - (ends[at - 1] ?? 0))
  })
}
