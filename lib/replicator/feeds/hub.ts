import type { Environment } from '../../base/env.ts'
import type { Core } from '../../core/core.ts'
import type { Group } from '../../core/model/entry.ts'
import { groupBytes, lastPosition } from '../../core/model/entry.ts'
import { Operations, touches } from '../../core/model/operations.ts'
import type { KeyRange } from '../../core/model/read-set.ts'
import { Conditions, nextTurnOf, PositionWaits } from '../../base/wait.ts'
import type { LogWatcher } from '../../node/log-watcher.ts'
import type { Node } from '../../node/node.ts'
import { GapError, LogReader } from './log-reader.ts'
import { RangeIndex } from './range-index.ts'
import { FeedScheduler } from './feed-scheduler.ts'
import type { CachedLogSpan, Touch } from './cached-log-span.ts'

/** One feed's subscription to the log. */
export interface Watch {
  /** The watched keys. With null, the feed wakes only when `isLate` is set, or the node's data are replaced. */
  readonly range: KeyRange | null
  /**
   * The log position of the first group that wrote to `range` since the feed reset this field to null. 0 means that any
   * group may have.
   */
  touched: number | null
  /** Whether the feed should emit a new position, before the log is truncated past its last one. */
  isLate: boolean
  /** The hub's count of written bytes when the feed last emitted a position. */
  reportedAt: number
  readonly changed: Conditions
}

/** Wakes a node's feeds, and reads the log for them. It watches the node only while there are feeds. */
export class FeedHub implements LogWatcher {
  readonly #node: Node
  readonly #reader: LogReader
  readonly #index = new RangeIndex<Watch>()
  readonly #watches = new Set<Watch>()
  /** The watches whose `isLate` is false, ordered by `reportedAt`. */
  readonly #timely = new Set<Watch>()
  readonly #scheduler: FeedScheduler
  readonly #env: Environment
  readonly #applyWaits: PositionWaits
  readonly #lateBytes: number
  /** The log bytes applied while there were feeds. */
  #bytes = 0
  #resets = 0
  #error: Error | null = null
  /**
   * The log position up to which feeds need entries applied, because they wait for them or may watch their keys. Later
   * applies can be deferred.
   */
  #needed = 0
  /**
   * The position up to which the log was searched for writes to watched keys. `#cuts` detects whether entries were
   * dropped from the log's end since.
   */
  #searched = 0
  #cuts = 0

  /**
   * `recentBytes` is the size of the log cache. A watch gets `isLate` once `lateBytes` were written since its feed last
   * emitted a position.
   */
  constructor (node: Node, env: Environment, recentBytes: number, lateBytes: number) {
    this.#node = node
    this.#env = env
    this.#applyWaits = new PositionWaits(env)
    this.#scheduler = new FeedScheduler(env)
    this.#lateBytes = lateBytes
    this.#reader = new LogReader(async (first, bytesMax) => {
      const { applied } = this
      const groups = await node.readLog(first, bytesMax)
      // Unapplied groups may still be replaced.
      return groups.filter(group => lastPosition(group) <= applied)
    }, recentBytes, () => nextTurnOf(env))
  }

  get applied (): number { return this.#node.core?.applied ?? 0 }

  /**
   * The last log position that reads can see. It may be ahead of `applied`, since applying unwatched keys can be
   * deferred.
   */
  get visible (): number { return this.#node.core?.visible ?? 0 }

  /** The last position of the apply in flight. */
  get applying (): number { return this.#node.core?.applying ?? 0 }

  /** The last truncated position. */
  get base (): number { return this.#node.core?.base.position ?? 0 }

  /** Counts the replacements of this node's data, such as snapshot transfers, which break a feed's continuity. */
  get resets (): number { return this.#resets }

  /** The timestamp of the last applied group. */
  get time (): number { return this.#node.core?.timeApplied ?? 0 }

  watch (range: KeyRange | null): Watch {
    const watch = { range, touched: 0, isLate: false, reportedAt: this.#bytes, changed: new Conditions(this.#env) }
    if (range !== null) this.#index.add(range, watch)
    this.#watches.add(watch)
    this.#timely.add(watch)
    if (this.#watches.size === 1) this.#node.watch(this)
    // Existing entries are not searched for the new range, so request that all be applied.
    this.#need(this.#node.core?.end ?? 0)
    return watch
  }

  unwatch (watch: Watch): void {
    this.#index.remove(watch)
    this.#timely.delete(watch)
    this.#watches.delete(watch)
    if (this.#index.size === 0) this.#reader.forget()
    if (this.#watches.size > 0) return
    this.#reader.reset()
    this.#node.watch(null)
  }

  /** Records that the feed has emitted a position. */
  onReported (watch: Watch): void {
    watch.reportedAt = this.#bytes
    watch.isLate = false
    this.#timely.delete(watch)
    this.#timely.add(watch)
  }

  /** Resolves when the watch's range is written, or its feed should emit a new position (`isLate`). */
  async wait (watch: Watch, signal?: AbortSignal): Promise<void> {
    await watch.changed.until(() => {
      this.assertRunning()
      return watch.touched !== null || watch.isLate
    }, { signal })
  }

  /** The group that begins at this position. */
  group (first: number): Promise<Group> {
    return this.#read(first, span => span.group(first) as Group)
  }

  /**
   * Returns the writes to `range` from log position `first` on. It may stop before `end`: `last` is the last position
   * that it has covered.
   */
  touches (first: number, end: number, range: KeyRange): Promise<{ touches: Touch[], last: number }> {
    return this.#read(first, span => span.touches(first, end, range))
  }

  /** Estimates the log bytes that one call of `touches()` covers from position `first`. */
  bytesFrom (first: number): number { return this.#reader.bytesFrom(first) }

  async #read<Result> (first: number, read: (span: CachedLogSpan) => Result): Promise<Result> {
    this.assertRunning()
    if (first <= this.base) throw new GapError()
    const resets = this.#resets
    const stretch = await this.#reader.spanAt(first)
    // Queue again after the span is indexed, or all waiting feeds would resume in one turn.
    for (let sorting; ; await sorting) {
      const turn = this.#scheduler.wait()
      if (turn !== null) await turn
      sorting = stretch.prepare()
      if (sorting === null) break
    }
    this.assertRunning()
    if (resets !== this.#resets) throw new GapError()
    return read(stretch)
  }

  /** Resolves when `position` is applied. */
  async reach (position: number): Promise<void> {
    this.assertRunning()
    if (position <= this.applied) return
    this.#need(position)
    await this.#applyWaits.reach(position)
  }

  #need (position: number): void {
    if (position <= this.#needed) return
    this.#needed = position
    this.#node.onWaiting()
  }

  neededThrough ({ tail, end, cuts }: Core): number {
    if (cuts !== this.#cuts) this.#needed = end
    else if (end > this.#searched && end > this.#needed && this.#index.size > 0) {
      const groups = tail.after(Math.max(this.#searched, this.#needed))
      if (groups.some(group => this.#isWatched(group))) this.#needed = end
    }
    this.#searched = end
    this.#cuts = cuts
    return this.#needed
  }

  #isWatched ({ entries }: Group): boolean {
    return entries.some(entry => entry.kind === 'write' && touches(entry.body, key => this.#index.covers(key)))
  }

  assertRunning (): void {
    if (this.#error !== null) throw this.#error
  }

  onApplied (groups: readonly Group[]): void {
    if (this.#index.size > 0) {
      this.#reader.take(groups)
      this.#touch(groups)
    }
    const last = groups[groups.length - 1]
    if (last === undefined) return
    this.#applyWaits.advance(lastPosition(last))

    for (const group of groups) this.#bytes += groupBytes(group)
    for (const watch of this.#timely) {
      if (this.#bytes - watch.reportedAt < this.#lateBytes) break
      this.#timely.delete(watch)
      watch.isLate = true
      this.#wake(watch)
    }
  }

  #touch (groups: readonly Group[]): void {
    for (const { first, entries } of groups) {
      const touch = (watch: Watch): void => {
        if (watch.touched !== null) return
        watch.touched = first
        this.#wake(watch)
      }
      for (const entry of entries) {
        if (entry.kind !== 'write') continue
        const operations = new Operations(entry.body)
        while (operations.next()) this.#index.visit(operations.key, touch)
      }
    }
  }

  #wake ({ changed }: Watch): void {
    if (changed.size > 0) this.#scheduler.run(() => { changed.check() })
  }

  onReset (): void {
    this.#resets++
    this.#reader.reset()
    this.#applyWaits.rejectAll(new GapError())
    for (const watch of this.#watches) {
      watch.touched = 0
      this.#wake(watch)
    }
  }

  onStopped (error: Error): void {
    this.#error = error
    this.#applyWaits.end(error)
    for (const watch of this.#watches) watch.changed.check()
  }
}
