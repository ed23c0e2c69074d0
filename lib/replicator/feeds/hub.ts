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

/** What one feed waits for. */
export interface Watch {
  /** Null: all; then it wakes only if it is late, or if the data are replaced. */
  readonly range: KeyRange | null
  /** The first position of the first group that has touched the range since this was asked for; null if none has. */
  touched: number | null
  /** It has given no position for long: the log may leave it behind. */
  isLate: boolean
  /** How much had been written when it gave the last position. */
  reportedAt: number
  readonly changed: Conditions
}

/** What all feeds of a node share. While there are none, the node does not know it. */
export class FeedHub implements LogWatcher {
  readonly #node: Node
  readonly #reader: LogReader
  readonly #index = new RangeIndex<Watch>()
  readonly #watches = new Set<Watch>()
  /** Those that are not late, by what they have told, the oldest first. */
  readonly #timely = new Set<Watch>()
  readonly #scheduler: FeedScheduler
  readonly #env: Environment
  readonly #applyWaits: PositionWaits
  readonly #lateBytes: number
  /** How much was written while there were feeds. */
  #bytes = 0
  #resets = 0
  #error: Error | null = null
  /** The last position that a feed waits for, or that may touch its range. Later applies can be deferred. */
  #needed = 0
  /** Up to where the log was searched for such writes, and its count of cuts then. */
  #searched = 0
  #cuts = 0

  /**
   * `recentBytes`: how much of the log stays in memory. `lateBytes`: a feed that gives no position while so much is
   * written is late.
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
      // Behind that, the log may go on otherwise.
      return groups.filter(group => lastPosition(group) <= applied)
    }, recentBytes, () => nextTurnOf(env))
  }

  /** Everything up to here is in the data. */
  get applied (): number { return this.#node.core?.applied ?? 0 }

  /** Everything up to here can be read on this node. It is applied at once if it touches a watch. */
  get visible (): number { return this.#node.core?.visible ?? 0 }

  /** Where an apply under way ends. */
  get applying (): number { return this.#node.core?.applying ?? 0 }

  /** Where the log begins. */
  get base (): number { return this.#node.core?.base.position ?? 0 }

  /** Counts the copies that this node has got: what follows one does not follow what was before. */
  get resets (): number { return this.#resets }

  /** The time of the log at *applied*. */
  get time (): number { return this.#node.core?.timeApplied ?? 0 }

  watch (range: KeyRange | null): Watch {
    const watch = { range, touched: 0, isLate: false, reportedAt: this.#bytes, changed: new Conditions(this.#env) }
    if (range !== null) this.#index.add(range, watch)
    this.#watches.add(watch)
    this.#timely.add(watch)
    if (this.#watches.size === 1) this.#node.watch(this)
    // What is in the log already is not searched again for this range.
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

  /** It has given a position. */
  onReported (watch: Watch): void {
    watch.reportedAt = this.#bytes
    watch.isLate = false
    this.#timely.delete(watch)
    this.#timely.add(watch)
  }

  /** Resolves when something has touched its range, or it is late. */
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
   * The writes in a range, of the group that begins at `first` and of some that follow it, up to `end`. `last`: where
   * these groups end.
   */
  touches (first: number, end: number, range: KeyRange): Promise<{ touches: Touch[], last: number }> {
    return this.#read(first, span => span.touches(first, end, range))
  }

  /** About how much of the log `touches()` covers from this position. */
  bytesFrom (first: number): number { return this.#reader.bytesFrom(first) }

  async #read<Result> (first: number, read: (span: CachedLogSpan) => Result): Promise<Result> {
    this.assertRunning()
    if (first <= this.base) throw new GapError()
    const resets = this.#resets
    const stretch = await this.#reader.spanAt(first)
    // Again after the stretch was sorted: all feeds that have waited for that go on at once.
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

  /** Resolves when everything up to here is applied. */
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
