import type { MemberId } from '../model/entry.ts'

/** A delay counts as lag if it exceeds both this and `LAG_ROUNDS` average commit rounds. */
const LAG_MS = 20
const LAG_ROUNDS = 3
/** Fewer than `LAG_ROUNDS`, so that a member near the threshold is not promoted and demoted in turn. */
const TOLERATED_ROUNDS = 2
const HALF_LIFE_MS = 5000
/** The most that one finished delay adds to a score, so that a single delay demotes nobody. */
const DELAY_MAX_MS = 200
/** A round counts as at most this long in the average. */
const ROUND_MAX_MS = 400
/** A member is blamed only if another node has written within this time. */
const WRITES_MS = 2000
/** A member gets this much longer if it may be fetching the rest of the log, or sending a large message. */
const GRACE_MS = 400
/** A tick this late means that the process was paused. */
const PAUSE_MS = 50

/** The wait for all live members' votes up to `end`. Times are `StallDetector.running` values. */
interface Wait {
  readonly end: number
  readonly began: number
  /** The members that have not voted yet. */
  readonly missing: MemberId[]
  /** When enough members had voted. */
  enoughAt: number | null
}

/** The timing of the one group that is being sampled. */
interface Round extends Wait {
  /** For how long this process was paused just before. */
  readonly pausedMs: number
}

/**
 * The part of the failure detector that runs on the coordinator: it times one group at a time, and scores each live
 * member, itself included, by how long writes have waited for that member alone.
 */
export class LagMeter {
  readonly #self: MemberId
  readonly #clock: { readonly running: number }
  readonly #roundTripOf: (id: MemberId) => number
  readonly #scores = new Map<MemberId, number>()
  #live: readonly MemberId[] = []
  /** The number of votes after which the remaining ones count as lagging. */
  #enough = 0
  /** How many members have to stay live. A promoted learner's vote would lag if it came after theirs. */
  #needed = 0
  #round: Round | null = null
  /**
   * The wait for the log's end, sampled at ticks. It catches members that `#round` misses: those not yet following, or
   * lacking untimed groups.
   */
  #wait: Wait | null = null
  #roundMs = 0
  /** The moving average of the time until `#needed` members have voted, in this view. */
  #neededRoundMs = 0
  #pausedMs = 0
  /** The sum of this process's recent pauses, less `LAG_MS` for each tick, and the longest of them. */
  #pauses = { ms: 0, longestMs: 0 }
  #tickedAt = 0
  /** The node that wrote last, when it did, and when any other did. */
  #writer: MemberId = ''
  #wroteAt = -Infinity
  #otherWroteAt = -Infinity

  constructor (self: MemberId, clock: { readonly running: number }, roundTripOf: (id: MemberId) => number) {
    this.#self = self
    this.#clock = clock
    this.#roundTripOf = roundTripOf
  }

  /** The moving average of the time until enough members have voted for a group. */
  get roundMs (): number { return this.#roundMs }

  /** The delay, beyond a member's shortest round trip, that does not count as lag in this view. */
  get toleratedMs (): number { return Math.max(LAG_MS, TOLERATED_ROUNDS * this.#neededRoundMs) }

  onWrites (from: MemberId): void {
    if (from !== this.#writer) this.#otherWroteAt = this.#wroteAt
    this.#writer = from
    this.#wroteAt = this.#clock.running
  }

  onAppend (end: number): void {
    if (this.#round !== null || this.#enough === 0) return
    const began = this.#clock.running
    this.#round = { end, began, pausedMs: this.#pausedMs, missing: this.#live.slice(), enoughAt: null }
    this.#pausedMs = 0
  }

  onVote (id: MemberId, end: number): void {
    const round = this.#round
    const index = round === null || end < round.end ? -1 : round.missing.indexOf(id)
    if (round === null || index === -1) return
    const tookMs = this.#clock.running - round.began
    this.#add(id, this.#lagIn(round, id))
    round.missing.splice(index, 1)
    const votes = this.#live.length - round.missing.length
    if (votes === this.#needed) this.#neededRoundMs += (Math.min(tookMs, ROUND_MAX_MS) - this.#neededRoundMs) / 8
    if (votes === this.#enough) {
      round.enoughAt = this.#clock.running
      this.#roundMs += (Math.min(tookMs, ROUND_MAX_MS) - this.#roundMs) / 8
    }
    if (round.missing.length > 0) return
    this.#round = null
    // Blame this process for its pause only if the round was fast. Otherwise all members may share an overloaded
    // machine.
    if (round.pausedMs > 0 && tookMs <= LAG_MS + 2 * Math.max(...this.#live.map(this.#roundTripOf))) {
      this.#add(this.#self, round.pausedMs)
    }
  }

  /** Called at each tick. `missing`: the live members that do not follow, or have not voted for the log's `end`. */
  onMissing (end: number, missing: MemberId[]): void {
    const { running } = this.#clock
    const { began, enoughAt } = this.#wait?.end === end ? this.#wait : { began: running, enoughAt: null }
    const areEnough = this.#enough > 0 && this.#live.length - missing.length >= this.#enough
    this.#wait = missing.length === 0 ? null : { end, began, missing, enoughAt: areEnough ? enoughAt ?? running : null }
  }

  /** Scores belong to one view. */
  onView (): void {
    this.#scores.clear()
    this.#round = this.#wait = null
    this.#enough = this.#pausedMs = this.#neededRoundMs = 0
    this.#pauses = { ms: 0, longestMs: 0 }
  }

  /** Decays the scores, on the coordinator. `enough` must be less than `live.length`. */
  onTick (live: readonly MemberId[], needed: number, enough: number, lateMs: number): void {
    const { running } = this.#clock
    const decay = 0.5 ** ((running - this.#tickedAt) / HALF_LIFE_MS)
    this.#tickedAt = running
    this.#live = live
    this.#needed = needed
    this.#enough = enough
    for (const [id, score] of this.#scores) this.#scores.set(id, score * decay)
    if (lateMs > this.#lagMinMs && this.#delaysOthers(this.#self)) this.#pausedMs = lateMs
    const ms = Math.max(0, this.#pauses.ms * decay + (lateMs >= PAUSE_MS ? lateMs : 0) - LAG_MS)
    this.#pauses = { ms, longestMs: ms === 0 ? 0 : Math.max(lateMs, this.#pauses.longestMs * decay) }
  }

  /**
   * The total of this process's recent pauses while others write. This detects constant pausing, which `onVote()`
   * misses because it scores a pause only if the next round is fast. The longest pause is excluded, so that a single
   * one demotes nobody.
   */
  get starvedMs (): number {
    return this.#delaysOthers(this.#self, this.#wait?.began) ? this.#pauses.ms - this.#pauses.longestMs : 0
  }

  /** The member's lag in milliseconds, including any outstanding vote. With `isSending`, only that vote counts. */
  scoreOf (id: MemberId, isSending = false): number {
    const inRound = this.#lagIn(this.#round, id)
    const overdue = Math.max(0, inRound - GRACE_MS, this.#lagIn(this.#wait, id) - GRACE_MS)
    return isSending ? overdue : (this.#scores.get(id) ?? 0) + Math.max(inRound, overdue)
  }

  get #lagMinMs (): number { return Math.max(LAG_MS, LAG_ROUNDS * this.#roundMs) }

  #add (id: MemberId, ms: number): void {
    if (ms > 0) this.#scores.set(id, (this.#scores.get(id) ?? 0) + Math.min(DELAY_MAX_MS, ms))
  }

  /** How much longer this member's vote has taken than the others', minus its round-trip time. */
  #lagIn (wait: Wait | null, id: MemberId): number {
    if (wait === null || wait.enoughAt === null || !wait.missing.includes(id)) return 0
    const ms = this.#clock.running - wait.enoughAt - this.#roundTripOf(id)
    return ms > Math.max(this.#lagMinMs, wait.enoughAt - wait.began) && this.#delaysOthers(id, wait.began) ? ms : 0
  }

  /** Whether another node has written since shortly before the delay `began`. */
  #delaysOthers (id: MemberId, began = this.#clock.running): boolean {
    return began - (id === this.#writer ? this.#otherWroteAt : this.#wroteAt) < WRITES_MS
  }
}
