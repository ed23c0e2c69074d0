import type { Environment } from '../../base/env.ts'
import type { Address, Session } from '../network.ts'
import { Inbox } from './inbox.ts'
import { LinkOutbox } from './outbox.ts'

/** A connection, and what went over it. */
export interface Traffic {
  readonly session: Session
  /** Since when it is there, by the wall clock. */
  readonly since: number
  /** For how long it has been silent. */
  readonly heardMs: number
  /** Of frames, as they are without what carries them. */
  readonly bytesIn: number
  readonly bytesOut: number
}

/** The connection to one peer: what is to be sent over it, and what has come and gone. */
export class Link {
  readonly session: Session
  readonly outbox: LinkOutbox
  readonly inbox: Inbox
  /** Where the peer is, once that is known: then, and only then, its coming and going are events. */
  address: Address | null = null
  /** The addresses in the peer's last ADDRESSES message. */
  advertised: readonly Address[] = []
  /** Those in the last one that it was sent, as text. */
  sentAddresses = ''
  /** This node has ended the session. */
  isDropped = false
  /** The peer has said that it gives images. */
  givesImages = false
  /** It has said so, or has asked for one. */
  knowsImages = false
  /** When the session began, by the monotonic clock. */
  readonly openedAt: number
  readonly #env: Environment
  readonly #since: number
  /** When the last frame, or more of one, came, by this node's clock. */
  #lastReceivedAt: number
  /** How much of the next frame, and how many pieces, had come at the last `receives()`. */
  #partial = 0
  #pieces = 0
  #bytesIn = 0
  #bytesOut = 0

  /** `frameBytesMax`: how large a frame of this peer may be that begins now. */
  constructor (session: Session, env: Environment, frameBytesMax: () => number) {
    const { peer, address, outbound, version } = session
    this.session = session
    this.outbox = new LinkOutbox({
      peer,
      address,
      outbound,
      version,
      send: body => {
        this.#bytesOut += body.length
        return session.send(body)
      },
      close: reason => {
        session.close(reason)
      }
    }, () => env.now())
    this.inbox = new Inbox(version, this.outbox, frameBytesMax)
    this.#env = env
    this.#since = env.wall()
    this.#lastReceivedAt = this.openedAt = env.now()
  }

  /** A frame has come. */
  onFrame (body: Uint8Array): void {
    this.#bytesIn += body.length
    this.#lastReceivedAt = this.#env.now()
  }

  /** Whether more of a message has come since the last call, but not yet all of it. */
  pollReceiving (): boolean {
    const { partial } = this.session
    const { pieces } = this.inbox
    const isReceiving = (partial > 0 && partial !== this.#partial) || pieces !== this.#pieces
    if (isReceiving) this.#lastReceivedAt = this.#env.now()
    this.#partial = partial
    this.#pieces = pieces
    return isReceiving
  }

  trafficAt (now: number): Traffic {
    return {
      session: this.session,
      since: this.#since,
      heardMs: Math.round(now - this.#lastReceivedAt),
      bytesIn: this.#bytesIn,
      bytesOut: this.#bytesOut
    }
  }
}
