import { assert } from '../../base/errors.ts'
import type { Recovered } from '../model/config.ts'
import type { Group, LogName } from '../model/entry.ts'
import { groupBytes, lastPosition } from '../model/entry.ts'
import { Holdings } from './holdings.ts'
import type { Host } from '../model/host.ts'
import type { LogClock } from '../members/log-clock.ts'
import { LogTail } from './log-tail.ts'
import type { Pace } from '../members/pace.ts'
import { PendingKeys, PendingRanges } from './pending.ts'
import { Retention } from './retention.ts'
import type { Submissions } from '../client/submissions.ts'
import type { View } from '../model/view.ts'

/** This node's copy of the log, with its points: where it begins, what is durable, and what is committed. */
export class Log {
  readonly tail: LogTail
  readonly pending = new PendingKeys()
  readonly #ranges = new PendingRanges()
  readonly holdings = new Holdings()
  /** Everything that it ever held is in it. */
  intact: boolean
  readonly #host: Host
  readonly #clock: LogClock
  readonly #submissions: Submissions
  readonly #pace: Pace
  readonly #retention: Retention
  #base: LogName
  #durableEnd: number
  #committed: number
  #cuts = 0

  /** `isDecided`: all that it holds is committed. */
  constructor (
    host: Host,
    { clock, submissions, pace }: { clock: LogClock, submissions: Submissions, pace: Pace },
    recovered: Recovered,
    bytesMax: number,
    isDecided: boolean
  ) {
    this.#host = host
    this.#clock = clock
    this.#submissions = submissions
    this.#pace = pace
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

  /** Where it was truncated. */
  get base (): LogName { return this.#base }
  get end (): number { return this.tail.end.position }
  /** Everything up to here is durable. */
  get durableEnd (): number { return this.#durableEnd }
  /** Everything up to here is known to be committed. */
  get committed (): number { return this.#committed }
  /** About how many bytes it takes. */
  get bytes (): number { return this.#retention.bytes }
  /** How often a part of it was cut off: positions of before mean nothing after. */
  get cuts (): number { return this.#cuts }

  /** With `view`, that view is installed in the same atomic step. */
  append (group: Group, then: () => void, view: View | null = null): void {
    if (group.stamp !== undefined) this.#clock.take(group.stamp)
    this.tail.append(group)
    this.pending.mark(group)
    this.#retention.onAppended(lastPosition(group), groupBytes(group))
    for (const entry of group.entries) this.#submissions.onLogged(entry)

    const cuts = this.#cuts
    this.#host.persist({ groups: [group], view }, () => {
      // Unless it was cut on its way to the disk.
      if (cuts === this.#cuts) this.#durableEnd = lastPosition(group)
      then()
    })
  }

  /** Deletes all after this position, durably before anything that is appended later. */
  cut (position: number): void {
    assert(position >= this.#committed, 'nothing that is committed is cut')
    for (const group of this.tail.cut(position)) for (const entry of group.entries) this.#submissions.onCut(entry)
    this.#cuts++
    this.#durableEnd = Math.min(this.#durableEnd, position)
    this.#retention.onCut(position)
    this.pending.clear()
    this.tail.visit(this.tail.base, (group) => { this.pending.mark(group); return true })
    // At once: whatever is lost next, the log on disk is the one in memory.
    this.#host.persist({ cut: this.tail.end })
  }

  /** `view`: in which all live members have everything up to here; null if not known. */
  commit (position: number, view: View | null): void {
    assert(position <= this.end, 'what is committed is in the log')
    if (view !== null) this.holdings.onCommit(position, view)
    if (position > this.#committed) this.#committed = position
    this.#submissions.onCommitted(position, view)
  }

  /** These groups are in the data. */
  onApplied (groups: readonly Group[]): void {
    for (const group of groups) this.pending.release(group)
    const last = groups[groups.length - 1]
    if (last !== undefined) this.tail.drop(lastPosition(last))
  }

  /** What a read of the keys for which `inRange` holds has to wait for; 0 if nothing. */
  lastTouching (inRange: (key: Uint8Array) => boolean): number {
    return this.pending.empty
      ? 0
      : this.#ranges.lastTouching(this.tail.after(this.tail.base), inRange, this.#pace.awake)
  }

  /** It begins anew, empty, after this name. */
  reset (base: LogName): void {
    this.tail.reset(base)
    this.pending.clear()
    this.#cuts++
    this.#base = base
    this.#committed = this.#durableEnd = base.position
    this.#retention.reset(base.position)
  }

  /** Drops what is not needed any more: see `Retention`. */
  truncate (byAll: number, byLive: number): void {
    const position = this.#retention.truncation(byAll, byLive)
    if (position === null || position <= this.#base.position || position > this.tail.base) return
    this.#base = this.tail.nameAt(position)
    this.tail.truncate(position)
    this.#retention.onTruncated(position)
    this.#host.persist({ truncate: this.#base })
  }
}
