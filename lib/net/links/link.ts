import type { Environment } from '../../base/env.ts'
import type { Address, Session } from '../network.ts'
import { Inbox } from './inbox.ts'
import { LinkOutbox } from './outbox.ts'

/** The statistics of one connection. */
export interface Traffic {
  readonly session: Session
  /** When the connection opened, by the wall clock. */
  readonly since: number
  /** The time since data last arrived. */
  readonly heardMs: number
  /** The bytes of received frame bodies, without transport overhead. */
  readonly bytesIn: number
  readonly bytesOut: number
}

/** The connection to one peer, with its outbox, inbox and statistics. */
export class Link {
  readonly session: Session
  readonly outbox: LinkOutbox
  readonly inbox: Inbox
  /** The peer's address. Connect and disconnect events are emitted only once it is known. */
  address: Address | null = null
  /** The addresses in the peer's last ADDRESSES message. */
  advertised: readonly Address[] = []
  /** The addresses last advertised to the peer, as text. */
  sentAddresses = ''
  /** Whether `Links.disconnect()` ended the session. */
  isDropped = false
  /** Whether the peer has announced that it serves images. */
  givesImages = false
  /** Whether the peer has offered or requested an image. */
  knowsImages = false
  /** When the session began, by the monotonic clock. */
  readonly openedAt: number
  readonly #env: Environment
  readonly #since: number
  /** When the last frame, or part of one, arrived, by the monotonic clock. */
  #lastReceivedAt: number
  /** The partial frame's size and the piece count at the last `pollReceiving()`. */
  #partial = 0
  #pieces = 0
  #bytesIn = 0
  #bytesOut = 0

  /** `frameBytesMax` returns the size limit for the peer's next frame. */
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

  onFrame (body: Uint8Array): void {
    this.#bytesIn += body.length
    this.#lastReceivedAt = this.#env.now()
  }

  /** Whether more of an incomplete message has arrived since the last call. */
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
