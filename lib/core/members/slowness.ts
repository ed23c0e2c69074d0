import type { MemberId } from '../model/entry.ts'
import { LagMeter } from './lag.ts'
import { LEASE_HELD_MS } from './leases.ts'
import type { PaceReport } from '../model/messages.ts'
import { defaultPace } from '../model/messages.ts'
import type { StallDetector } from './stall-detector.ts'

/** A member's demotion is proposed after this long a silence. Voters agree slightly sooner, after `QUIET_MS`. */
const SILENT_MS = 400
const QUIET_MS = 300
/** How long a member must report this node as silent to count as cut off. Local pauses cause shorter reports. */
const UNHEARD_MS = 150
/** A member lags once its score reaches both this and `SCORE_FACTOR` times that of each member that would stay. */
const SCORE_MS = 300
const SCORE_FACTOR = 3
/**
 * The `starvedMs` at which a coordinator lags. Long rounds do not raise this threshold, since its pauses cause them.
 */
const STARVED_MS = 600
/** A view change stops writes for about this many rounds, so a member is waited for that much longer. */
const CHANGE_ROUNDS = 5
/** A round takes about this many turns of an event loop. */
const ROUND_TURNS = 4
/** The silence threshold grows by this multiple of the remaining members' own pauses. */
const PAUSE_FACTOR = 2
/**
 * A member is reported as slow after a pause this long, if that also exceeds `SCORE_FACTOR` times the others' pauses.
 */
const PAUSE_SHOWN_MS = 300
/** How long a first demotion lasts. Each repeat multiplies that by `HOLD_FACTOR`. */
const HOLD_MS = 3000
const HOLD_FACTOR = 4
const HOLD_MAX_MS = 64_000
/** How long a member counts as sending after part of a large message arrives. Demotion would force a resend. */
const BUSY_MS = 1000
/** A demotion is remembered for this long. */
const MEMORY_MS = 60_000
/** A learner's link is slow while, of its last `PROBES` round trips, at least `LATE_PROBES` were late. */
const PROBES = 10
const LATE_PROBES = 4

/**
 * Why a member is slow. 'silent': nothing comes from it. 'process' and 'disk': it reports pauses of its event loop, or
 * slow appends. 'network': it reports neither.
 */
export type SlowCause = 'silent' | 'process' | 'disk' | 'network'

class SlownessRecord {
  heard = 0
  /** Since when the member has reported this node as silent. */
  unheardSince: number | null = null
  /** When part of a large message last arrived. */
  busyAt = -Infinity
  /** The member's latest report; null if it is disconnected, or its release has no learners. */
  report: PaceReport | null = null
  /** The member's last reported symptom as a learner. */
  symptom: SlowCause | null = null
  /** A learner's latest round-trip times, in milliseconds. Empty for release 0.4.0. */
  probes: number[] = []
  lags = false
  demotions = 0
  demotedAt = -Infinity
  holdMs = 0
}

export interface Quorum {
  readonly live: readonly MemberId[]
  /** How many members have to stay live. */
  readonly needed: number
  readonly leads: boolean
}

/**
 * Finds members, this node included, that delay writes without failing, and decides how long a demotion lasts. Times
 * are `StallDetector.running` values. See `spec/protocol.md`, "Slow members".
 */
export class Slowness {
  readonly meter: LagMeter
  readonly #self: MemberId
  readonly #stallDetector: Pick<StallDetector, 'running' | 'lateMs'>
  readonly #roundTripOf: (id: MemberId) => number | null
  readonly #records = new Map<MemberId, SlownessRecord>()
  #quorum: Quorum = { live: [], needed: 0, leads: false }
  #recent: Array<{ readonly id: MemberId, readonly at: number }> = []

  /** `roundTripOf` returns a member's shortest measured round trip, or null. */
  constructor (
    self: MemberId,
    stallDetector: Pick<StallDetector, 'running' | 'lateMs'>,
    roundTripOf: (id: MemberId) => number | null
  ) {
    this.#self = self
    this.#stallDetector = stallDetector
    this.#roundTripOf = roundTripOf
    this.meter = new LagMeter(self, stallDetector, id => this.#distanceOf(id))
  }

  // Observations.

  /** `reports`: whether the peer supports the PACE message. */
  onUp (id: MemberId, reports: boolean): void {
    Object.assign(
      this.#of(id), { report: reports ? defaultPace : null, symptom: null, heard: this.#stallDetector.running }
    )
  }

  onDown (id: MemberId): void {
    Object.assign(this.#of(id), { report: null, lags: false, probes: [], unheardSince: null })
  }

  forget (id: MemberId): void { this.#records.delete(id) }

  /** `isBusy`: a part of a large message has come. */
  onHeard (id: MemberId, isBusy = false): void {
    const record = this.#records.get(id)
    if (record === undefined) return
    record.heard = this.#stallDetector.running
    if (!isBusy) return
    record.busyAt = record.heard
    // A large write counts as waiting while it is still arriving.
    if (this.#quorum.leads) this.meter.onWrites(id)
  }

  /** `isUnheard`: whether the member reports this node as silent. */
  onStatus (id: MemberId, isUnheard: boolean): void {
    const record = this.#of(id)
    record.unheardSince = isUnheard ? record.unheardSince ?? this.#stallDetector.running : null
  }

  onReport (id: MemberId, report: PaceReport): void {
    const record = this.#of(id)
    const before = report.isLearner && record.report !== null ? record.symptom ?? symptomOf(record.report) : null
    record.symptom = report.isLearner ? symptomOf(report) ?? before : null
    record.report = report
    if (!report.isLearner) record.probes = []
  }

  /** Records a round-trip time to a learner. */
  onProbe (id: MemberId, ms: number): void {
    const { probes } = this.#of(id)
    if (probes.push(ms) > PROBES) probes.shift()
  }

  /** Marks a coordinator that proposed its own demotion as lagging, so that another member can finish the change. */
  onStepDown (id: MemberId): void { this.#of(id).lags = true }

  /** `demoted`: the members that the view excludes although they can be reached. */
  onView (demoted: readonly MemberId[]): void {
    const { running } = this.#stallDetector
    this.meter.onView()
    for (const record of this.#records.values()) record.lags = false
    for (const id of demoted) {
      const record = this.#of(id)
      const isRepeated = running - record.demotedAt - record.holdMs <= MEMORY_MS
      record.holdMs = isRepeated ? Math.min(HOLD_MAX_MS, HOLD_FACTOR * record.holdMs) : HOLD_MS
      record.demotedAt = running
      record.demotions++
      this.#recent.push({ id, at: running })
    }
  }

  onTick (quorum: Quorum, lateMs: number): void {
    const { running } = this.#stallDetector
    const { live, needed, leads } = quorum
    this.#quorum = quorum
    if (this.#recent.length > 0) this.#recent = this.#recent.filter(({ at }) => running - at < MEMORY_MS)
    // A coordinator that has promised its successor keeps its verdicts until that view is known.
    if (!leads) return
    // Even if no member can be demoted, identify the slowest for the operator.
    const enough = Math.min(needed, live.length - 1)
    this.meter.onTick(live, needed, enough, lateMs)
    const ranked = live.map(id => ({ id, score: this.meter.scoreOf(id) })).sort((a, b) => a.score - b.score)
    const least = SCORE_FACTOR * (ranked[enough - 1]?.score ?? 0)
    for (const [rank, { id }] of ranked.entries()) {
      const record = this.#of(id)
      // Hysteresis: a flapping verdict would keep restarting the proposal that acts on it.
      const share = record.lags ? 0.5 : 1
      const score = this.meter.scoreOf(id, running - record.busyAt <= BUSY_MS)
      const isLate = rank >= enough && score >= share * Math.max(least, this.#thresholdMs(id, SCORE_MS))
      const isStarved = id === this.#self && enough > 0 && this.meter.starvedMs >= share * this.#doubled(id, STARVED_MS)
      record.lags = (isLate || isStarved) && !this.#areOthersSlow(id)
    }
  }

  // Verdicts.

  /** Whether the member's votes are persistently late, as measured by the coordinator. */
  lags (id: MemberId): boolean { return this.#records.get(id)?.lags === true }

  /** Whether a connected member has been silent long enough to vote for its demotion. */
  isQuiet (id: MemberId): boolean { return this.#silentMs(id) >= QUIET_MS }

  isSilent (id: MemberId): boolean {
    const patienceMs = (): number => this.#thresholdMs(id, SILENT_MS) + PAUSE_FACTOR * this.#othersPauseMs(id)
    return this.isQuiet(id) && this.#silentMs(id) >= patienceMs()
  }

  /** Whether the member is silent, or does not hear this node. */
  isCutOff (id: MemberId): boolean {
    const since = this.#records.get(id)?.unheardSince ?? null
    return this.isSilent(id) ||
      (since !== null && this.#stallDetector.running - since >= this.#thresholdMs(id, UNHEARD_MS))
  }

  /** Whether the member is connected, and its release supports learners. */
  knowsLearners (id: MemberId): boolean { return this.#reportOf(id) !== null }

  isDemotable (id: MemberId): boolean { return this.#reportOf(id)?.isDemotable === true }

  /** Whether the member reports pauses or a slow disk. */
  hasSymptom (id: MemberId): boolean { return symptomOf(this.#reportOf(id) ?? defaultPace) !== null }

  isLearner (id: MemberId): boolean { return this.#reportOf(id)?.isLearner === true }

  /**
   * Whether a learner must stay demoted. Pauses or a slow disk extend the demotion up to `HOLD_MAX_MS`, unless this
   * node has the same symptom. A slow link extends it for as long as the link is slow.
   */
  isHeldOut (id: MemberId): boolean {
    const { report, demotedAt, holdMs } = this.#of(id)
    if (report?.isLearner !== true) return false
    if (this.#hasSlowLink(id)) return true
    const own = this.#reportOf(this.#self) ?? defaultPace
    const isStillSlow = (report.pauseMs > 0 && own.pauseMs === 0) || (report.hasSlowDisk && !own.hasSlowDisk)
    return this.#stallDetector.running - demotedAt < (isStillSlow ? HOLD_MAX_MS : holdMs)
  }

  /** Why the member is slow or was demoted; null if it is neither. */
  causeOf (id: MemberId): SlowCause | null {
    const record = this.#records.get(id)
    if (record?.report == null) return null
    const { report, symptom, lags } = record
    if (this.#silentMs(id) >= SILENT_MS) return 'silent'
    if (report.isLearner) return symptom ?? 'network'
    const isPausing = report.pauseMs >= PAUSE_SHOWN_MS && report.pauseMs > SCORE_FACTOR * this.#othersPauseMs(id)
    if (isPausing && this.#quorum.live.length > 1) return 'process'
    // Without a measured round trip, a distant member cannot be told from a slow one.
    return lags ? symptomOf(report) ?? (this.#roundTripOf(id) === null ? null : 'network') : null
  }

  demotionsOf (id: MemberId): number { return this.#records.get(id)?.demotions ?? 0 }

  #reportOf (id: MemberId): PaceReport | null { return this.#records.get(id)?.report ?? null }

  /**
   * The round-trip time that is not counted as lag, so that distant members keep local reads. 0 if too long for a
   * lease.
   */
  #distanceOf (id: MemberId): number {
    const ms = this.#roundTripOf(id) ?? 0
    return ms < LEASE_HELD_MS ? ms : 0
  }

  /** Whether a learner's votes would lag, allowing for its distance and this node's load. */
  #hasSlowLink (id: MemberId): boolean {
    const limitMs = this.#distanceOf(id) + Math.max(this.meter.toleratedMs, ROUND_TURNS * this.#stallDetector.lateMs)
    return this.#of(id).probes.filter(ms => ms > limitMs).length >= LATE_PROBES
  }

  #silentMs (id: MemberId): number {
    const record = this.#records.get(id)
    return id === this.#self || record?.report == null ? 0 : this.#stallDetector.running - record.heard
  }

  /**
   * Whether too few other members are healthy to demote this one. If its process pauses, members that only have a slow
   * disk count as healthy.
   */
  #areOthersSlow (id: MemberId): boolean {
    const { live, needed } = this.#quorum
    const isPausing = (this.#reportOf(id)?.pauseMs ?? 0) > 0
    const symptoms = live.filter(other => other !== id).map(other => symptomOf(this.#reportOf(other) ?? defaultPace))
    const healthy = symptoms.filter(symptom => symptom === null || (symptom === 'disk' && isPausing))
    return healthy.length < Math.min(needed, symptoms.length)
  }

  /** The longest recent pause among the members that would stay without this one. */
  #othersPauseMs (id: MemberId): number {
    const { live, needed } = this.#quorum
    const pauses = live.filter(other => other !== id).map(other => this.#reportOf(other)?.pauseMs ?? 0)
    return pauses.sort((a, b) => a - b)[Math.min(needed, pauses.length) - 1] ?? 0
  }

  /** Adds the estimated duration of a view change to `ms`, and applies `#doubled()`. */
  #thresholdMs (id: MemberId, ms: number): number {
    const transitMs = id === this.#self ? 0 : Math.max(ROUND_TURNS * this.#stallDetector.lateMs, this.#distanceOf(id))
    return this.#doubled(id, ms + CHANGE_ROUNDS * Math.max(this.meter.roundMs, transitMs))
  }

  /** Doubles `ms` for each recent demotion of another member, since those suggest general overload. */
  #doubled (id: MemberId, ms: number): number {
    return ms * 2 ** this.#recent.filter(demotion => demotion.id !== id).length
  }

  #of (id: MemberId): SlownessRecord {
    let record = this.#records.get(id)
    if (record === undefined) this.#records.set(id, record = new SlownessRecord())
    return record
  }
}

/** Pauses take precedence, because they also make the disk look slow. */
function symptomOf ({ pauseMs, hasSlowDisk }: PaceReport): SlowCause | null {
  return pauseMs > 0 ? 'process' : hasSlowDisk ? 'disk' : null
}
