import type { Application } from '../log/application.ts'
import { lastPosition } from '../model/entry.ts'
import type { Host } from '../model/host.ts'
import type { Log } from '../log/log.ts'
import type { Message } from '../model/messages.ts'
import type { View } from '../model/view.ts'

/**
 * Follows the coordinator of one epoch: brings the log into line, installs the view, appends, votes. Made when the
 * coordinator of the promised epoch says that it has opened it. See `spec/protocol.md`, "Views".
 */
export class Participant {
  readonly view: View
  readonly #host: Host
  readonly #log: Log
  readonly #application: Application
  readonly #tailBytesMax: number
  readonly #onInstalled: (participant: Participant) => void
  #phase: 'asked' | 'syncing' | 'installed' = 'asked'
  /** True once the view is durable here, whatever the session does. */
  #durable: boolean
  #openEnd = 0
  /** The end of the coordinator's log when it let us follow. */
  #syncEnd = 0
  /** The durable end, and the one acknowledged. */
  #end = 0
  #acknowledged = 0
  /** The highest committed point that the coordinator has told. */
  #told = 0

  /** `tailBytesMax`: while more than this waits to be applied, it acknowledges nothing. */
  constructor (
    host: Host,
    { log, application }: { log: Log, application: Application },
    view: View,
    installed: boolean,
    tailBytesMax: number,
    onInstalled: (participant: Participant) => void
  ) {
    this.#host = host
    this.#log = log
    this.#application = application
    this.#tailBytesMax = tailBytesMax
    this.#onInstalled = onInstalled
    this.view = view
    this.#durable = installed
    this.#end = 0
    host.send(view.coordinator, {
      type: 'follow',
      epoch: view.epoch,
      outline: log.tail.outline(log.committed),
      intact: log.intact
    })
  }

  /** This log holds everything that was acknowledged before this session. */
  get caughtUp (): boolean {
    return this.installed && this.#end >= this.#syncEnd
  }

  /** In line with the coordinator and allowed to vote. */
  get installed (): boolean {
    return this.#phase === 'installed'
  }

  onAlign (message: Message & { type: 'align' }): void {
    if (this.#phase !== 'asked') return
    const { tail, base, committed } = this.#log
    const end = tail.end.position
    const { coordinator } = this.view
    const differs =
      message.common >= base.position && !tail.has({ position: message.common, epoch: message.commonEpoch })

    if (differs && message.common <= committed) {
      this.#host.emit({ type: 'diverged', position: message.common, peer: coordinator })
      return
    }
    if (
      differs ||
      message.common > end ||
      message.common < committed ||
      (this.#durable && message.common < end) ||
      !tail.isBoundary(message.common)
    ) {
      this.#host.emit({ type: 'disconnect', peer: coordinator, reason: 'asks to cut what is committed' })
      return
    }

    this.#phase = 'syncing'
    this.#openEnd = message.openEnd
    this.#syncEnd = message.end
    // Keep all that both logs hold: this member must still have everything that it ever voted for.
    if (message.common < end) this.#log.cut(message.common)

    // All that this log holds was durable before: it is acknowledged as soon as the view is.
    const settled = (): void => {
      this.#end = Math.max(this.#end, message.common)
      if (this.#durable) this.#install()
      this.#acknowledge()
    }

    if (this.#durable) {
      // Appends of this very process may still be on their way to the disk: wait for them, too.
      this.#host.persist({}, settled)
    } else if (message.common >= this.#openEnd) {
      this.#durable = true
      this.#host.persist({ view: this.view }, settled)
    }
  }

  onPrepare (message: Message & { type: 'prepare' }): void {
    if (this.#phase === 'asked') return
    const { group } = message
    const { end } = this.#log.tail

    if (lastPosition(group) <= end.position) return
    if (group.first !== end.position + 1 || group.epoch < end.epoch || group.epoch > this.view.epoch) {
      this.#host.emit({ type: 'disconnect', peer: this.view.coordinator, reason: 'sends a group out of order' })
      return
    }

    const last = lastPosition(group)
    const installs = !this.#durable && last >= this.#openEnd
    if (installs) this.#durable = true
    this.#log.append(group, () => {
      this.#end = last
      if (installs) this.#install()
    }, installs ? this.view : null)
    // A COMMIT may have overtaken the groups that it commits.
    this.#told = Math.max(this.#told, message.committed)
    this.#log.commit(Math.min(this.#told, last), this.view)
  }

  onCommit (committed: number): void {
    if (this.#phase === 'asked') return
    this.#told = Math.max(this.#told, committed)
    this.#log.commit(Math.min(this.#told, this.#log.end), this.view)
  }

  /**
   * Several persists may have become durable at once: one vote covers them. It waits while there is a backlog, so that
   * no more comes than this node can apply.
   */
  acknowledge (): void {
    const isBacklogged =
      this.#log.tail.bytes >= this.#tailBytesMax && this.#log.committed > this.#application.applied
    if (this.#end > this.#acknowledged && !isBacklogged) this.#acknowledge()
  }

  #acknowledge (): void {
    this.#acknowledged = this.#end
    this.#host.send(this.view.coordinator, {
      type: 'ack', epoch: this.view.epoch, end: this.#end, installed: this.installed
    })
  }

  #install (): void {
    if (this.#phase === 'installed') return
    this.#phase = 'installed'
    this.#onInstalled(this)
  }
}
