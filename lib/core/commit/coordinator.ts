import type { ApplyScheduler, EndOfLog } from '../log/apply-scheduler.ts'
import type { SequencerLimits } from '../model/config.ts'
import type { Group, MemberId } from '../model/entry.ts'
import { lastPosition } from '../model/entry.ts'
import type { FailureDetector } from '../members/failure-detector.ts'
import type { Host } from '../model/host.ts'
import type { SequencerParts } from './sequencer.ts'
import { Sequencer } from './sequencer.ts'
import type { Log } from '../log/log.ts'
import type { LogOutline, Message } from '../model/messages.ts'
import type { Owners } from './owners.ts'
import { CatchUpWindow } from '../catch-up/catch-up-window.ts'
import type { View } from '../model/view.ts'
import { commitPoint } from '../model/view.ts'

/** The coordinator's record of one participant's progress. */
interface Follower {
  /**
   * 'away': no session. 'asked': VIEW is sent, and FOLLOW awaited. 'loading': groups that it lacks are being read from
   * disk. 'waiting': those are sent, and not yet acknowledged. 'streaming': it gets each group as it is formed.
   */
  state: 'away' | 'asked' | 'loading' | 'waiting' | 'streaming'
  /** The position to send next. */
  next: number
  /** Whether the participant has installed the view. Only then are its ACKs votes. */
  installed: boolean
  /** The position that the participant has acknowledged as fsynced, with this view installed. */
  vote: number
  /** The commit point last sent to the participant. */
  sentCommit: number
  /** The position of the participant's latest write, whose caller awaits the commit. */
  lastSubmitted: number
  /** The highest acknowledged position, even before the view was installed. */
  received: number
  /** Whether the participant cannot follow in this epoch: it needs truncated entries, or its disk is stale. */
  lost: boolean
}

/**
 * The coordinator of the two-phase commit, for one epoch. Its `Sequencer` orders the writes, and every other live
 * member runs a `Participant`.
 *
 * - Phase 1, prepare: `#append()` writes a group to the local log and sends PREPARE. `onAck()` collects the votes.
 * - Phase 2, commit: `#countVotes()` commits what every live member has fsynced, and `flush()` sends COMMIT, unless the
 *   next PREPARE has carried the commit point.
 *
 * Before phase 1, `onFollow()` aligns each participant's log with this one. The decision needs no record of its own,
 * because every later view has the committed entries: so a failed coordinator blocks nobody permanently.
 *
 * Created once the view is durably opened, by the one process that may lead it. See `spec/protocol.md`, "A write".
 */
export class Coordinator {
  readonly view: View
  /** The end of the log with which the view was opened. */
  readonly openEnd: number
  readonly sequencer: Sequencer

  readonly #host: Host
  readonly #log: Log
  readonly #failureDetector: FailureDetector
  readonly #applyScheduler: ApplyScheduler
  readonly #followers = new Map<MemberId, Follower>()
  readonly #window = new CatchUpWindow()
  /** The coordinator's own vote: the position up to which its log is fsynced. */
  #ownVote: number
  /** The commit point reached in this epoch; 0 at first. */
  #committed = 0
  /** Nothing commits before this time, because an excluded member may still hold a read lease. */
  #waitUntil: number
  #deposed = false
  /** Whether the next flush sends the commit point to every participant that lacks it. */
  #announcesCommit = false

  /**
   * `atEnd` is the state at the log's end, `line` is this epoch's history id, and `owners` tracks the owners of
   * ephemeral keys.
   */
  constructor (
    host: Host,
    parts: SequencerParts & { readonly failureDetector: FailureDetector },
    view: View,
    atEnd: EndOfLog,
    waitUntil: number,
    limits: SequencerLimits,
    line: string,
    owners: Owners
  ) {
    this.#host = host
    this.#log = parts.log
    this.#failureDetector = parts.failureDetector
    this.#applyScheduler = parts.applyScheduler
    this.view = view
    this.sequencer = new Sequencer(host, parts, view, atEnd, limits, line, owners)
    this.#waitUntil = waitUntil
    this.openEnd = parts.log.end
    this.#ownVote = this.openEnd
    for (const { id } of view.live) {
      if (id === host.self) continue
      const follower: Follower = {
        state: 'away',
        next: 0,
        installed: false,
        vote: 0,
        sentCommit: 0,
        lastSubmitted: 0,
        received: 0,
        lost: false
      }
      this.#followers.set(id, follower)
    }
    this.#countVotes()
  }

  /** How many participants are streaming and have installed the view. */
  get following (): number {
    let following = 0
    for (const { state, installed } of this.#followers.values()) if (state === 'streaming' && installed) following++
    return following
  }

  /** Whether the leases of all excluded members have expired. */
  get waited (): boolean {
    return this.#host.now >= this.#waitUntil
  }

  /** Ends the wait for leases early: no member can still answer reads under an earlier view. */
  endWait (): void {
    this.#waitUntil = -Infinity
    this.#countVotes()
  }

  /** The highest position that the member has acknowledged in this epoch; 0 if none. */
  receivedBy (member: MemberId): number {
    return this.#followers.get(member)?.received ?? 0
  }

  /** Whether every participant is streaming and has installed the view. New groups are formed only then. */
  get allFollow (): boolean {
    return this.following === this.#followers.size
  }

  /** Members that can never follow in this epoch. */
  get lost (): MemberId[] {
    return [...this.#followers].filter(([, { lost }]) => lost).map(([id]) => id)
  }

  /** The participants that do not follow yet, or have not voted for all that is durable here. */
  get awaited (): MemberId[] {
    return this.#behind(this.#ownVote)
  }

  /** Stops counting votes, because this node has promised a later epoch. */
  depose (): void {
    this.#deposed = true
    this.sequencer.owners.pause(this.#host.awake)
  }

  onUp (peer: MemberId): void {
    // A peer that is not live learns that from the view.
    this.#host.send(peer, { type: 'view', view: this.view })
    this.sequencer.reports.onUp(peer)
    const follower = this.#followers.get(peer)
    if (follower === undefined) return
    follower.state = 'asked'
    follower.sentCommit = 0
  }

  onDown (peer: MemberId): void {
    const follower = this.#followers.get(peer)
    if (follower !== undefined) follower.state = 'away'
  }

  /**
   * Commits what has waited for leases to expire, tells the failure detector whose votes are missing, and schedules a
   * COMMIT for participants that lack one.
   */
  onTick (): void {
    this.sequencer.onTick()
    this.#countVotes()
    const { end } = this.#log
    this.#failureDetector.slowness.meter.onMissing(
      end, [...this.#behind(end), ...this.#ownVote < end ? [this.#host.self] : []]
    )
    for (const follower of this.#followers.values()) this.#announcesCommit ||= this.#needsCommit(follower, true)
  }

  /**
   * Answers FOLLOW with ALIGN, the last position that both logs share, and sends the participant what it lacks.
   * `intact`: it claims to hold every entry that it has ever acknowledged. `applied`: the position that it is known to
   * have applied durably. An intact log that ends before that is an old copy, and is refused.
   */
  onFollow (peer: MemberId, outline: LogOutline, intact: boolean, applied: number): void {
    const follower = this.#followers.get(peer)
    if (follower === undefined || follower.state !== 'asked') return
    const end = outline.runs[outline.runs.length - 1]?.position ?? outline.base
    if (intact && end < Math.max(follower.vote, applied)) {
      follower.lost = true
      this.#host.send(peer, { type: 'deny', id: peer, why: 'stale' })
      return
    }

    const common = this.#log.tail.common(outline)
    // The logs diverge within the truncated prefix, so the missing entries cannot be sent.
    follower.lost = common < this.#log.base.position
    if (follower.lost) return
    const { epoch: commonEpoch } = this.#log.tail.nameAt(common)
    this.#host.send(peer, {
      type: 'align',
      epoch: this.view.epoch,
      common,
      commonEpoch,
      openEnd: this.openEnd,
      end: this.#log.end
    })
    follower.next = common + 1
    this.#sendMissing(peer, follower)
  }

  /** Sends a participant the groups that `#sendMissing()` had read from disk. */
  onLoaded (peer: MemberId, from: number, groups: readonly Group[]): void {
    const follower = this.#followers.get(peer)
    if (follower?.state !== 'loading' || follower.next !== from) return
    // The requested position may have been truncated meanwhile.
    follower.lost = groups[0]?.first !== from
    if (follower.lost) return
    for (const group of groups) {
      // The groups that were read may have been cut since, and replaced.
      if (this.#log.tail.holds(group)) this.#sendPrepare(peer, follower, group)
      else break
    }
    // Send the next batch only once this one is acknowledged.
    follower.state = 'waiting'
  }

  /** Phase 1: takes an ACK. Once the participant has installed the view, that is its vote for all up to `end`. */
  onAck (peer: MemberId, end: number, installed: boolean): void {
    const follower = this.#followers.get(peer)
    if (follower === undefined || follower.state === 'away' || follower.state === 'asked') return
    if (end > this.#log.end) {
      this.#host.emit({ type: 'disconnect', peer, reason: 'acknowledges what was never sent' })
      return
    }

    if (end > follower.received || installed !== follower.installed) this.#failureDetector.onProgress(peer)
    follower.received = Math.max(follower.received, end)
    if (follower.state === 'waiting' && end >= follower.next - 1) this.#sendMissing(peer, follower)
    if (!installed) return

    follower.installed = true
    if (end > follower.vote) {
      follower.vote = end
      this.#failureDetector.slowness.meter.onVote(peer, end)
      this.#countVotes()
    }
  }

  /**
   * Accepts writes sent in an earlier epoch, and appends them immediately. Otherwise a large write might never commit:
   * its origin can be excluded during each slow upload, and readmission changes the view again.
   */
  onLateSubmit (node: MemberId, message: Message & { type: 'submit' }): void {
    this.sequencer.onLateSubmit(node, message)
    this.flush(false)
  }

  /**
   * Runs at the end of an event loop turn. Starts phase 1 for the queued writes, then sends COMMIT (phase 2) to the
   * participants that no PREPARE has told the commit point. `last`: the node is stopping, so only COMMITs are sent.
   */
  flush (last: boolean): void {
    if (!last && !this.sequencer.isEmpty && this.allFollow) {
      this.sequencer.formGroups(
        group => {
          this.#append(group)
        },
        (node, position) => {
          const follower = this.#followers.get(node)
          if (follower !== undefined) follower.lastSubmitted = position
        }
      )
    }

    for (const [peer, follower] of this.#followers) {
      if (!this.#needsCommit(follower, last)) continue
      follower.sentCommit = this.#committed
      this.#host.send(peer, { type: 'commit', epoch: this.view.epoch, committed: this.#committed })
    }
    this.#announcesCommit = false
  }

  get needsFlush (): boolean {
    if (this.#announcesCommit || !this.sequencer.isEmpty) return true
    for (const follower of this.#followers.values()) if (this.#needsCommit(follower, false)) return true
    return false
  }

  /**
   * Whether to send this participant a COMMIT now. One without a waiting caller gets it only when no apply is under way
   * here, or at the next tick: by then, a PREPARE may have carried the commit point.
   */
  #needsCommit ({ state, sentCommit, lastSubmitted }: Follower, last: boolean): boolean {
    if (state !== 'streaming' || sentCommit >= this.#committed) return false
    return last || this.#announcesCommit || lastSubmitted > sentCommit || this.#applyScheduler.atRest
  }

  /** The participants that do not follow yet, or have not voted up to this position. */
  #behind (position: number): MemberId[] {
    return [...this.#followers]
      .filter(([, { state, installed, vote }]) => state !== 'streaming' || !installed || vote < position)
      .map(([id]) => id)
  }

  /** Phase 1: appends a group to the local log, and sends PREPARE while that is being fsynced. */
  #append (group: Group): void {
    const end = lastPosition(group)
    const { meter } = this.#failureDetector.slowness
    meter.onAppend(end)
    this.#log.append(group, () => {
      this.#ownVote = end
      if (!this.#deposed) meter.onVote(this.#host.self, end)
      this.#countVotes()
    })
    for (const [peer, follower] of this.#followers) {
      if (follower.state === 'streaming') this.#sendPrepare(peer, follower, group)
    }
  }

  #sendPrepare (peer: MemberId, follower: Follower, group: Group): void {
    follower.next = lastPosition(group) + 1
    follower.sentCommit = this.#committed
    this.#host.send(peer, { type: 'prepare', epoch: this.view.epoch, committed: this.#committed, group })
  }

  /** Sends a follower what it lacks: from memory, or else from the log on disk. */
  #sendMissing (peer: MemberId, follower: Follower): void {
    const { tail } = this.#log
    if (follower.next <= tail.base) {
      follower.state = 'loading'
      const bytes = this.#window.next(peer, this.#host.now)
      this.#host.emit({ type: 'load', to: peer, from: follower.next, bytes })
      return
    }
    this.#window.end(peer)
    tail.visit(follower.next - 1, group => {
      this.#sendPrepare(peer, follower, group)
      return true
    })
    follower.state = 'streaming'
  }

  /** Phase 2, the decision: commits up to the lowest vote of all live members. */
  #countVotes (): void {
    if (this.#deposed || this.#host.now < this.#waitUntil) return
    const votes = [this.#ownVote]
    for (const follower of this.#followers.values()) votes.push(follower.vote)
    const committed = commitPoint(votes)
    if (committed <= this.#committed) return
    this.#committed = committed
    this.#log.commit(committed, this.view)
  }
}
