import type { MemberId } from '../model/entry.ts'
import type { Host } from '../model/host.ts'
import type { Message, RelayedMessage } from '../model/messages.ts'
import type { ViewState } from '../members/view-state.ts'
import type { Peers } from '../members/peers.ts'

/**
 * Forwards the messages of observers that cannot reach the coordinator. If a message may be lost, it disconnects the
 * observer, which then resubmits. That makes relaying as reliable as a direct session.
 */
export class Relay {
  readonly #host: Host
  readonly #viewState: ViewState
  readonly #peers: Peers
  /** For each observer, the coordinator to which its messages were forwarded, even if that link was down. */
  readonly #relayed = new Map<MemberId, MemberId>()

  constructor (host: Host, { viewState, peers }: { viewState: ViewState, peers: Peers }) {
    this.#host = host
    this.#viewState = viewState
    this.#peers = peers
  }

  onMessage (from: MemberId, message: Message): void {
    const { self } = this.#host
    const { knownView } = this.#viewState
    const start = this.#peers.start(from)
    // If the epoch is over, or not known here yet, the observer learns that by STATUS, and submits again.
    if (!isRelayed(message) || start === null) return
    if (knownView?.epoch !== message.epoch || knownView.coordinator === self) return
    this.#relayed.set(from, knownView.coordinator)
    this.#host.send(knownView.coordinator, { type: 'relay', node: from, start, message })
  }

  onUnrelayed (from: MemberId, node: MemberId): void {
    if (this.#relayed.get(node) === from) this.#disconnect(node, 'has to submit again what was not taken')
  }

  onDown (peer: MemberId): void {
    this.#relayed.delete(peer)
  }

  /**
   * When the coordinator reconnects, makes observers resubmit, since they may have missed the outage. A lasting outage
   * changes the view instead.
   */
  onUp (peer: MemberId): void {
    for (const [node, to] of this.#relayed) {
      if (to === peer) this.#disconnect(node, 'has to submit again what may be lost')
    }
  }

  #disconnect (node: MemberId, reason: string): void {
    this.#relayed.delete(node)
    this.#host.emit({ type: 'disconnect', peer: node, reason, isFault: false })
  }
}

function isRelayed (message: Message): message is RelayedMessage {
  const { type } = message
  return type === 'register' || type === 'submit' || type === 'withdraw' || type === 'renew'
}
