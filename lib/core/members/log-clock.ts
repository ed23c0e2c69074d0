import type { MemberId, Stamp } from '../model/entry.ts'
import type { Host } from '../model/host.ts'
import type { ClockReading } from '../model/messages.ts'
import type { ViewState } from './view-state.ts'
import type { View } from '../model/view.ts'

/** Where the log is ahead of the wall clocks, its time runs so much slower than they do, until they have caught up. */
const SLEW_RATE = 0.9

/** Rounds a reading for the wire. It saturates, because a peer may have sent the largest value that can be encoded. */
const encodable = (ms: number): number => Math.min(Math.floor(ms), Number.MAX_SAFE_INTEGER)

/**
 * The two clocks of the log. Its *time* is the median of what the live members have on the wall, so that one wrong
 * clock changes nothing. Its *age* is driven by the coordinator's monotonic clock, which cannot be set: keys expire by
 * that. Neither ever goes back. See `spec/protocol.md`, "Time".
 */
export class LogClock {
  readonly #host: Host
  readonly #viewState: ViewState
  /** The newest stamp that is known, here or elsewhere. */
  #stamp: Stamp
  /** When it was made, by this node's clock; null: before this node started. */
  #at: number | null = null
  /** This node is an observer. It gets no regular heartbeats, so it takes each group to be new. */
  readonly #isObserver: boolean
  /** The newest age that this node was told, or has given to a group. */
  #reportedAge: number
  /** The highest age in this node's log. */
  #logged: number
  /** The age was told by a member that does not lead: the log may be behind that. */
  #isGuess = false
  /** How far the walls of others are from this node's clock. */
  readonly #wallOffsets = new Map<MemberId, number>()

  constructor (host: Host, viewState: ViewState, stamp: Stamp, follows = false) {
    this.#isObserver = follows
    this.#host = host
    this.#viewState = viewState
    this.#stamp = stamp
    this.#reportedAge = this.#logged = stamp.age
  }

  /** What this node tells the others; null at level 1, where some may not know this. */
  get reading (): ClockReading | null {
    const { wall } = this.#host
    const { knownView } = this.#viewState
    if (knownView === null || knownView.level === 1) return null
    return { wall: Math.floor(wall), age: this.#at === null ? 0 : this.age }
  }

  /** As far as it is known here. */
  get age (): number { return encodable(this.#stamp.age + this.#elapsedMs) }

  /** How far the time of the log is ahead of what the live members have on the wall, in milliseconds. */
  get aheadMs (): number {
    const { knownView } = this.#viewState
    return knownView === null || knownView.level === 1
      ? 0
      : Math.max(0, Math.round(this.#stamp.time + this.#elapsedMs - this.#median(knownView)))
  }

  /**
   * A group is in the log. It may be an old one: as long as this node knows of no clock that runs, it cannot tell how
   * old.
   */
  take (stamp: Stamp): void {
    this.#logged = Math.max(this.#logged, stamp.age)
    if (this.#at !== null || this.#isObserver) return this.#advance(stamp)
    this.#stamp = { time: Math.max(this.#stamp.time, stamp.time), age: Math.max(this.#stamp.age, stamp.age) }
    this.#reportedAge = this.#stamp.age
  }

  /** A copy begins at this stamp. Members of earlier releases tell an observer no other age until the next write. */
  onCopy (stamp: Stamp): void {
    if (this.#isObserver && stamp.time > 0 && stamp.age >= this.age) this.take(stamp)
  }

  onHeard (from: MemberId, { wall, age }: ClockReading): void {
    // An observer hears only from a member that answers its read index, and may never reach the coordinator.
    if (this.#isObserver) return this.#advance({ time: 0, age })
    this.#wallOffsets.set(from, wall - this.#host.now)
    // Where a machine was suspended, the clocks of others are ahead of the log: if it followed them, keys would go too
    // early.
    const leads = from === this.#viewState.knownView?.coordinator
    // A node that has just started, and knows no age, sends 0.
    if (!(this.#at === null || leads) || age === 0) return
    if (leads && this.#isGuess) {
      this.#stamp = { time: this.#stamp.time + this.#elapsedMs * SLEW_RATE, age: Math.max(age, this.#logged) }
      this.#reportedAge = this.#stamp.age
      this.#at = this.#host.now
      this.#isGuess = false
      return
    }
    this.#isGuess ||= !leads
    this.#advance({ time: 0, age })
  }

  forget (member: MemberId): void { this.#wallOffsets.delete(member) }

  /** For the next group; called by the coordinator of this view. */
  next (view: View): Stamp {
    const median = this.#median(view)
    // After a stop of all nodes, only wall clocks tell how much time has passed.
    const isFirst = this.#stamp.time === 0
    const passed = this.#at !== null || isFirst ? this.#elapsedMs : Math.max(0, median - this.#stamp.time)
    this.#stamp = { time: Math.max(median, this.#stamp.time + passed * SLEW_RATE), age: this.#stamp.age + passed }
    this.#at = this.#host.now
    this.#reportedAge = this.#stamp.age
    return { time: encodable(this.#stamp.time), age: encodable(this.#stamp.age) }
  }

  /** Of the walls of the live members; of an even number, the lower middle one. */
  #median ({ live }: View): number {
    const { self, now, wall } = this.#host
    const sorted = [wall]
    for (const { id } of live) {
      const offset = id === self ? undefined : this.#wallOffsets.get(id)
      if (offset === undefined) continue
      // By insertion: there are few, and sort() allocates more than the rest of a write.
      let at = sorted.length
      for (; at > 0 && (sorted[at - 1] as number) > offset + now; at--) sorted[at] = sorted[at - 1] as number
      sorted[at] = offset + now
    }
    return sorted[Math.floor((sorted.length - 1) / 2)] as number
  }

  get #elapsedMs (): number { return this.#at === null ? 0 : this.#host.now - this.#at }

  #advance ({ time, age }: Stamp): void {
    const passed = this.#elapsedMs
    this.#stamp = {
      time: Math.max(time, this.#stamp.time + passed * SLEW_RATE),
      // News counts even where this node has reckoned more: the coordinator's machine may have been suspended.
      age: age > this.#reportedAge ? age : this.#stamp.age + passed
    }
    this.#reportedAge = Math.max(age, this.#reportedAge)
    this.#at = this.#host.now
  }
}
