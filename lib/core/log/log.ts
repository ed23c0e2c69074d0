import { assert } from '../../base/errors.ts'
import type { Recovered } from '../model/config.ts'
import type { Group, EntryId, Stamp } from '../model/entry.ts'
import { groupBytes, lastPosition } from '../model/entry.ts'
import { ReplicationProgress } from './replication-progress.ts'
import type { Host } from '../model/host.ts'
import type { LogClock } from '../members/log-clock.ts'
import { LogTail } from './log-tail.ts'
import type { StallDetector } from '../members/stall-detector.ts'
import { PendingKeys, PendingRanges } from './pending.ts'
import { Retention } from './retention.ts'
import type { Submissions } from '../origin/submissions.ts'
import type { View } from '../model/view.ts'

/**
 * This node's log. `append()` is phase 1 of the two-phase commit, and `commit()` phase 2. Until a write is applied, it
 * stays in `LogTail`, and its keys in `PendingKeys`. `ApplyScheduler` and `Deferral` decide when to apply, and
 * `Retention` when to truncate.
 */
export class Log {
  readonly tail: LogTail
  readonly pending = new PendingKeys()
  readonly #ranges = new PendingRanges()
  readonly progress = new ReplicationProgress()
  /** Whether the log holds every entry that this node has ever acknowledged. */
  intact: boolean
  readonly #host: Host
  readonly #clock: LogClock
  readonly #submissions: Submissions
  readonly #stallDetector: StallDetector
  readonly #retention: Retention
  #base: EntryId
  #durableEnd: number
  #committed: number
  #cuts = 0

  /** `isDecided`: every recovered entry is known to be committed. */
  constructor (
    host: Host,
    { clock, submissions, stallDetector }: { clock: LogClock, submissions: Submissions, stallDetector: StallDetector },
    recovered: Recovered,
    bytesMax: number,
    isDecided: boolean
  ) {
    this.#host = host
    this.#clock = clock
    this.#submissions = submissions
    this.#stallDetector = stallDetector
    this.intact = recovered.intact
    this.#base = recovered.base
    this.tail = new LogTail(recovered.applied, recovered.runs)
    for (const group of recovered.groups) {
      this.tail.append(group)
      this.pending.mark(group)
    }
    this.#durableEnd = this.tail.end.position
    this.#committed = isDecided ? this.#durableEnd : recovered.applied
    this.#retention = new Retention(bytesMax, recovered.base.position, recovered.logMarks)
  }

  /** The position and epoch up to which the log is truncated. */
  get base (): EntryId { return this.#base }
  get end (): number { return this.tail.end.position }
  get durableEnd (): number { return this.#durableEnd }
  /** The position up to which the log is known to be committed. */
  get committed (): number { return this.#committed }
  /** The approximate size of the log. */
  get bytes (): number { return this.#retention.bytes }
  /** How many times the log was cut or reset. An earlier position may since name another entry. */
  get cuts (): number { return this.#cuts }

  /** Appends a group, and calls `then` once it is durable. A `view` is installed in the same atomic step. */
  append (group: Group, then: () => void, view: View | null = null): void {
    if (group.stamp !== undefined) this.#clock.take(group.stamp)
    this.tail.append(group)
    this.pending.mark(group)
    this.#retention.onAppended(lastPosition(group), groupBytes(group))
    for (const entry of group.entries) this.#submissions.onLogged(entry)

    const cuts = this.#cuts
    this.#host.persist({ groups: [group], view }, () => {
      // A cut may have removed the group on its way to the disk.
      if (cuts === this.#cuts) this.#durableEnd = lastPosition(group)
      then()
    })
  }

  /** Deletes the entries after `position`. The cut is durable before any later append is. */
  cut (position: number): void {
    assert(position >= this.#committed, 'nothing that is committed is cut')
    for (const group of this.tail.cut(position)) for (const entry of group.entries) this.#submissions.onCut(entry)
    this.#cuts++
    this.#durableEnd = Math.min(this.#durableEnd, position)
    this.#retention.onCut(position)
    this.pending.clear()
    this.tail.visit(this.tail.base, (group) => { this.pending.mark(group); return true })
    // Persist the cut now, so that the log on disk matches this one even if no append follows.
    this.#host.persist({ cut: this.tail.end })
  }

  /** Advances the commit point. `view` is the one whose live members all hold `position`; null if unknown. */
  commit (position: number, view: View | null): void {
    assert(position <= this.end, 'what is committed is in the log')
    if (view !== null) this.progress.onCommit(position, view)
    if (position > this.#committed) this.#committed = position
    this.#submissions.onCommitted(position, view)
  }

  onApplied (groups: readonly Group[]): void {
    for (const group of groups) this.pending.release(group)
    const last = groups[groups.length - 1]
    if (last !== undefined) this.tail.drop(lastPosition(last))
  }

  /** The position that a read of the keys for which `inRange` holds must wait for; 0 if none. */
  lastTouching (inRange: (key: Uint8Array) => boolean): number {
    return this.pending.empty
      ? 0
      : this.#ranges.lastTouching(this.tail.after(this.tail.base), inRange, this.#stallDetector.awake)
  }

  /** Empties the log, which then continues after `base`, whose stamp is `stamp`. */
  reset (base: EntryId, stamp: Stamp): void {
    this.#clock.onCopy(stamp)
    this.tail.reset(base)
    this.pending.clear()
    this.#cuts++
    this.#base = base
    this.#committed = this.#durableEnd = base.position
    this.#retention.reset(base.position)
  }

  /** Drops the prefix that `Retention` no longer needs. An erasure passes `wanted` to force truncation there. */
  truncate (byAll: number, byLive: number, wanted?: number): void {
    const position = wanted !== undefined && wanted <= byLive ? wanted : this.#retention.truncation(byAll, byLive)
    if (position === null || position <= this.#base.position || position > this.tail.base) return
    this.#base = this.tail.nameAt(position)
    this.tail.truncate(position)
    this.#retention.onTruncated(position)
    this.#host.persist({ truncate: this.#base })
  }
}
