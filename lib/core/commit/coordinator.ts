import type { Application, EndOfLog } from '../log/application.ts'
import type { IntakeLimits } from '../model/config.ts'
import type { Group, MemberId } from '../model/entry.ts'
import { lastPosition } from '../model/entry.ts'
import type { Health } from '../members/health.ts'
import type { Host } from '../model/host.ts'
import type { IntakeParts } from './intake.ts'
import { Intake } from './intake.ts'
import type { Log } from '../log/log.ts'
import type { LogOutline, Message } from '../model/messages.ts'
import type { Owners } from './owners.ts'
import { Portions } from '../catch-up/portions.ts'
import type { View } from '../model/view.ts'
import { commitPoint } from '../model/view.ts'

/** How far one other member is. */
interface Follower {
  /**
   * 'away': no session. 'asked': the view is sent. 'loading': groups are being read from the log for it. 'waiting':
   * for its receipt of those. 'streaming': every group is sent as it is made.
   */
  state: 'away' | 'asked' | 'loading' | 'waiting' | 'streaming'
  /** The position to send next. */
  next: number
  /** It has installed the view. */
  installed: boolean
  /** The end that it acknowledged in this epoch after that: its vote. */
  vote: number
  /** The committed point that it was told last. */
  told: number
  /** The last position of a write of its own. */
  own: number
  /** The end that it acknowledged last, as a vote or a receipt. */
  received: number
  /** This log does not reach back to what it needs. */
  lost: boolean
}

/**
 * **Has to be right.** Leads one epoch: brings the others into line, sends phase one, counts votes, tells phase two.
 * Made when the view has been opened durably, by the one process that may lead it. See `spec/protocol.md`, "A write".
 */
export class Coordinator {
  readonly view: View
  /** The end of the log with which the view was opened. */
  readonly openEnd: number
  /** Decides what enters the log. */
  readonly intake: Intake

  readonly #host: Host
  readonly #log: Log
  readonly #health: Health
  readonly #application: Application
  readonly #followers = new Map<MemberId, Follower>()
  readonly #portions = new Portions()
  #ownEnd: number
  /** Reached in this epoch. */
  #committed = 0
  /** Nothing commits before that: an excluded member may still answer reads. */
  #waitUntil: number
  #deposed = false
  /** The next flush tells all followers what is committed. */
  #tells = false

  /**
   * `atEnd`: of this node's log. `line`: the random name of the log from here on. `owners`: what is known of them
   * from the view before.
   */
  constructor (
    host: Host,
    parts: IntakeParts & { readonly health: Health },
    view: View,
    atEnd: EndOfLog,
    waitUntil: number,
    limits: IntakeLimits,
    line: string,
    owners: Owners
  ) {
    this.#host = host
    this.#log = parts.log
    this.#health = parts.health
    this.#application = parts.application
    this.view = view
    this.intake = new Intake(host, parts, view, atEnd, limits, line, owners)
    this.#waitUntil = waitUntil
    this.openEnd = parts.log.end
    this.#ownEnd = this.openEnd
    for (const { id } of view.live) {
      if (id === host.self) continue
      const follower: Follower = {
        state: 'away',
        next: 0,
        installed: false,
        vote: 0,
        told: 0,
        own: 0,
        received: 0,
        lost: false
      }
      this.#followers.set(id, follower)
    }
    this.#count()
  }

  /** How many others follow and have installed the view. */
  get following (): number {
    let following = 0
    for (const { state, installed } of this.#followers.values()) if (state === 'streaming' && installed) following++
    return following
  }

  /** No member that was excluded can have a lease any more. */
  get waited (): boolean {
    return this.#host.now >= this.#waitUntil
  }

  /** Every member that could have a lease of an earlier view is known to read there no more. */
  endWait (): void {
    this.#waitUntil = -Infinity
    this.#count()
  }

  /** The end that this member acknowledged last; 0 if it has not in this epoch. */
  receivedBy (member: MemberId): number {
    return this.#followers.get(member)?.received ?? 0
  }

  /** True while every live member follows: only then are new entries made. */
  get allFollow (): boolean {
    return this.following === this.#followers.size
  }

  /** Members that can never follow in this epoch. */
  get lost (): MemberId[] {
    return [...this.#followers].filter(([, { lost }]) => lost).map(([id]) => id)
  }

  /** Members that do not follow, or have not acknowledged what is durable here. */
  get awaited (): MemberId[] {
    return [...this.#followers]
      .filter(([, { state, installed, vote }]) => state !== 'streaming' || !installed || vote < this.#ownEnd)
      .map(([id]) => id)
  }

  /** This node has promised a later epoch: nothing commits from votes any more. */
  depose (): void {
    this.#deposed = true
    this.intake.owners.leave(this.#host.awake)
  }

  onUp (peer: MemberId): void {
    // A peer that is not live learns that from the view.
    this.#host.send(peer, { type: 'view', view: this.view })
    this.intake.reports.onUp(peer)
    const follower = this.#followers.get(peer)
    if (follower === undefined) return
    follower.state = 'asked'
    follower.told = 0
  }

  onDown (peer: MemberId): void {
    const follower = this.#followers.get(peer)
    if (follower !== undefined) follower.state = 'away'
  }

  /** The wait for leases may be over. */
  onTick (): void {
    this.intake.onTick()
    this.#count()
    for (const follower of this.#followers.values()) this.#tells ||= this.#isToBeTold(follower, true)
  }

  /**
   * `intact`: the peer says that its log holds all that it has ever acknowledged. `applied`: up to where it once had
   * that applied, durably.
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
    // How much more is common is unknown, and the rest could not be sent.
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
    this.#feed(peer, follower)
  }

  onLoaded (peer: MemberId, from: number, groups: readonly Group[]): void {
    const follower = this.#followers.get(peer)
    if (follower?.state !== 'loading' || follower.next !== from) return
    // The log may have been truncated beyond it.
    follower.lost = groups[0]?.first !== from
    if (follower.lost) return
    for (const group of groups) {
      // The groups that were read may have been cut since, and replaced.
      if (this.#log.tail.holds(group)) this.#prepare(peer, follower, group)
      else break
    }
    // The next chunk goes out when this one has arrived.
    follower.state = 'waiting'
  }

  onAck (peer: MemberId, end: number, installed: boolean): void {
    const follower = this.#followers.get(peer)
    if (follower === undefined || follower.state === 'away' || follower.state === 'asked') return
    if (end > this.#log.end) {
      this.#host.emit({ type: 'disconnect', peer, reason: 'acknowledges what was never sent' })
      return
    }

    if (end > follower.received || installed !== follower.installed) this.#health.onProgress(peer)
    follower.received = Math.max(follower.received, end)
    if (follower.state === 'waiting' && end >= follower.next - 1) this.#feed(peer, follower)
    if (!installed) return

    follower.installed = true
    if (end > follower.vote) {
      follower.vote = end
      this.#health.slowness.meter.onVote(peer, end)
      this.#count()
    }
  }

  /**
   * Takes writes that were sent before the view changed. Sending a large one may take so long that its origin is
   * excluded meanwhile, each time. The origin's return changes the view again: so the write enters the log at once.
   */
  onLateSubmit (node: MemberId, message: Message & { type: 'submit' }): void {
    this.intake.onLateSubmit(node, message)
    this.flush(false)
  }

  /**
   * The end of a turn: forms groups of what came in, and sends the committed point to followers that no group has told.
   * A follower without a waiting caller is told when no apply is under way here: by then, callers here may have
   * written again, and a group has told it.
   */
  flush (last: boolean): void {
    if (!last && !this.intake.empty && this.allFollow) {
      this.intake.form(
        group => {
          this.#append(group)
        },
        (node, position) => {
          const follower = this.#followers.get(node)
          if (follower !== undefined) follower.own = position
        }
      )
    }

    for (const [peer, follower] of this.#followers) {
      if (!this.#isToBeTold(follower, last)) continue
      follower.told = this.#committed
      this.#host.send(peer, { type: 'commit', epoch: this.view.epoch, committed: this.#committed })
    }
    this.#tells = false
  }

  /** `flush()` would do something. */
  get needsFlush (): boolean {
    if (this.#tells || !this.intake.empty) return true
    for (const follower of this.#followers.values()) if (this.#isToBeTold(follower, false)) return true
    return false
  }

  #isToBeTold ({ state, told, own }: Follower, last: boolean): boolean {
    if (state !== 'streaming' || told >= this.#committed) return false
    return last || this.#tells || own > told || this.#application.atRest
  }

  #append (group: Group): void {
    const end = lastPosition(group)
    const { meter } = this.#health.slowness
    meter.onAppend(end)
    this.#log.append(group, () => {
      this.#ownEnd = end
      if (!this.#deposed) meter.onVote(this.#host.self, end)
      this.#count()
    })
    for (const [peer, follower] of this.#followers) {
      if (follower.state === 'streaming') this.#prepare(peer, follower, group)
    }
  }

  #prepare (peer: MemberId, follower: Follower, group: Group): void {
    follower.next = lastPosition(group) + 1
    follower.told = this.#committed
    this.#host.send(peer, { type: 'prepare', epoch: this.view.epoch, committed: this.#committed, group })
  }

  /** Sends a follower what it lacks: from memory, or else from the log on disk. */
  #feed (peer: MemberId, follower: Follower): void {
    const { tail } = this.#log
    if (follower.next <= tail.base) {
      follower.state = 'loading'
      const bytes = this.#portions.next(peer, this.#host.now)
      this.#host.emit({ type: 'load', to: peer, from: follower.next, bytes })
      return
    }
    this.#portions.end(peer)
    tail.visit(follower.next - 1, group => {
      this.#prepare(peer, follower, group)
      return true
    })
    follower.state = 'streaming'
  }

  #count (): void {
    if (this.#deposed || this.#host.now < this.#waitUntil) return
    const votes = [this.#ownEnd]
    for (const follower of this.#followers.values()) votes.push(follower.vote)
    const committed = commitPoint(votes)
    if (committed <= this.#committed) return
    this.#committed = committed
    this.#log.commit(committed, this.view)
  }
}
