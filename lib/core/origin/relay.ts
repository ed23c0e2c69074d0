import type { MemberId } from '../model/entry.ts'
import type { Host } from '../model/host.ts'
import type { Message, RelayedMessage } from '../model/messages.ts'
import type { ViewState } from '../members/view-state.ts'
import type { Peers } from '../members/peers.ts'

/**
 * Passes on the messages of observers that do not reach the coordinator. If one may have been lost on the way, it ends
 * the observer's session, for then that submits again: so this way is as reliable as a session with the coordinator.
 */
export class Relay {
  readonly #host: Host
  readonly #viewState: ViewState
  readonly #peers: Peers
  /** The observers whose messages were passed on, and to whom; also if that one had no session. */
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

  /** The coordinator has not taken something. */
  onUnrelayed (from: MemberId, node: MemberId): void {
    if (this.#relayed.get(node) === from) this.#disconnect(node, 'has to submit again what was not taken')
  }

  onDown (peer: MemberId): void {
    this.#relayed.delete(peer)
  }

  /**
   * In another session: an observer may not have noticed that the one before has ended. If that stays so, there will be
   * another view.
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
