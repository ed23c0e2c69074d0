import type { ApplyScheduler } from '../log/apply-scheduler.ts'
import { lastPosition } from '../model/entry.ts'
import type { Host } from '../model/host.ts'
import type { Log } from '../log/log.ts'
import type { Message } from '../model/messages.ts'
import type { View } from '../model/view.ts'

/**
 * A participant in the two-phase commit, for one epoch. Its counterpart is the `Coordinator`.
 *
 * - Phase 1, prepare: `onPrepare()` appends a group to the log. Once that is fsynced, `acknowledge()` votes with an
 *   ACK. There is no vote against: a member that does not answer is left out of the next view.
 * - Phase 2, commit: `onCommit()`, or the next PREPARE, advances the commit point, and the entries become visible.
 *
 * Before it may vote, it sends FOLLOW, aligns its log in `onAlign()`, and installs the view. Created when the
 * coordinator of the promised epoch announces its view. See `spec/protocol.md`, "A write" and "Views".
 */
export class Participant {
  readonly view: View
  readonly #host: Host
  readonly #log: Log
  readonly #applyScheduler: ApplyScheduler
  readonly #tailBytesMax: number
  readonly #onInstalled: (participant: Participant) => void
  #state: 'asked' | 'syncing' | 'installed' = 'asked'
  /** Whether the view is persisted or being persisted, possibly from an earlier session. */
  #hasView: boolean
  /** The end of the log with which the view was opened. The view is installed once this log reaches it. */
  #openEnd = 0
  /** The end of the coordinator's log when it sent ALIGN. */
  #alignEnd = 0
  /** The position up to which this log is aligned and fsynced. */
  #durableEnd = 0
  /** The position of the last ACK. */
  #acknowledged = 0
  /** The highest commit point that the coordinator has sent. */
  #commitPoint = 0

  /** `tailBytesMax`: votes are withheld while this many bytes wait to be applied. */
  constructor (
    host: Host,
    { log, applyScheduler }: { log: Log, applyScheduler: ApplyScheduler },
    view: View,
    installed: boolean,
    tailBytesMax: number,
    onInstalled: (participant: Participant) => void
  ) {
    this.#host = host
    this.#log = log
    this.#applyScheduler = applyScheduler
    this.#tailBytesMax = tailBytesMax
    this.#onInstalled = onInstalled
    this.view = view
    this.#hasView = installed
    this.#durableEnd = 0
    host.send(view.coordinator, {
      type: 'follow',
      epoch: view.epoch,
      outline: log.tail.outline(log.committed),
      intact: log.intact
    })
  }

  /** Whether this log holds everything that was acknowledged before this session. */
  get caughtUp (): boolean {
    return this.installed && this.#durableEnd >= this.#alignEnd
  }

  /** Whether the log is aligned and the view is durable, so that ACKs count as votes. */
  get installed (): boolean {
    return this.#state === 'installed'
  }

  /** Cuts off the entries that the coordinator's log does not share. Refuses to cut a committed one. */
  onAlign (message: Message & { type: 'align' }): void {
    if (this.#state !== 'asked') return
    const { tail, base, committed } = this.#log
    const end = tail.end.position
    const { coordinator } = this.view
    const differs =
      message.common >= base.position && !tail.has({ position: message.common, epoch: message.commonEpoch })

    if (differs && message.common <= committed) {
      this.#host.emit({ type: 'diverged', position: message.common, peer: coordinator })
      return
    }
    const isCommonPrefix = !differs && message.common <= end && tail.isBoundary(message.common)
    // Every later view contains the committed entries, so a correct coordinator never cuts one.
    const cutsCommitted = message.common < committed
    // A member that has stored the view may have voted in it, and those votes remain valid.
    const cutsVoted = this.#hasView && message.common < end
    if (!isCommonPrefix || cutsCommitted || cutsVoted) {
      this.#host.emit({ type: 'disconnect', peer: coordinator, reason: 'asks to cut what is committed' })
      return
    }

    this.#state = 'syncing'
    this.#openEnd = message.openEnd
    this.#alignEnd = message.end
    // Keep all that both logs hold: this member must still have everything that it ever voted for.
    if (message.common < end) this.#log.cut(message.common)

    // The common prefix is durable already, so it is acknowledged as soon as the view is.
    const settled = (): void => {
      this.#durableEnd = Math.max(this.#durableEnd, message.common)
      if (this.#hasView) this.#install()
      this.#sendAck()
    }

    if (this.#hasView) {
      // Earlier appends of this process may still be on their way to the disk: wait for them, too.
      this.#host.persist({}, settled)
    } else if (message.common >= this.#openEnd) {
      this.#hasView = true
      this.#host.persist({ view: this.view }, settled)
    }
  }

  /** Phase 1: appends the next group. A PREPARE also carries phase 2 of earlier groups, as its commit point. */
  onPrepare (message: Message & { type: 'prepare' }): void {
    if (this.#state === 'asked') return
    const { group } = message
    const { end } = this.#log.tail

    if (lastPosition(group) <= end.position) return
    if (group.first !== end.position + 1 || group.epoch < end.epoch || group.epoch > this.view.epoch) {
      this.#host.emit({ type: 'disconnect', peer: this.view.coordinator, reason: 'sends a group out of order' })
      return
    }

    const last = lastPosition(group)
    const installs = !this.#hasView && last >= this.#openEnd
    if (installs) this.#hasView = true
    this.#log.append(group, () => {
      this.#durableEnd = last
      if (installs) this.#install()
    }, installs ? this.view : null)
    // A COMMIT may have overtaken the groups that it commits.
    this.#commitPoint = Math.max(this.#commitPoint, message.committed)
    this.#log.commit(Math.min(this.#commitPoint, last), this.view)
  }

  /** Phase 2: commits up to the coordinator's commit point, as far as this log reaches. */
  onCommit (committed: number): void {
    if (this.#state === 'asked') return
    this.#commitPoint = Math.max(this.#commitPoint, committed)
    this.#log.commit(Math.min(this.#commitPoint, this.#log.end), this.view)
  }

  /**
   * Phase 1: votes for all that has become durable, with one ACK. The vote is withheld while applies lag behind, so
   * that the coordinator sends no more than this node can apply.
   */
  acknowledge (): void {
    const isBacklogged =
      this.#log.tail.bytes >= this.#tailBytesMax && this.#log.committed > this.#applyScheduler.applied
    if (this.#durableEnd > this.#acknowledged && !isBacklogged) this.#sendAck()
  }

  #sendAck (): void {
    this.#acknowledged = this.#durableEnd
    this.#host.send(this.view.coordinator, {
      type: 'ack', epoch: this.view.epoch, end: this.#durableEnd, installed: this.installed
    })
  }

  #install (): void {
    if (this.#state === 'installed') return
    this.#state = 'installed'
    this.#onInstalled(this)
  }
}
