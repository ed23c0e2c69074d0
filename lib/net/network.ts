import type { ReplicatorError, ErrorCode } from '../base/errors.ts'
import type { VersionRange } from '../wire/handshake.ts'
import type { Address, Identity } from '../wire/identity.ts'

export type { Address, Identity }

/** A live link to one peer, after the handshake. At most one per peer exists at a time. */
export interface Session {
  readonly peer: Identity
  /** The peer's dialled or announced address, for events. */
  readonly address: Address | null
  /** True if this side dialled. */
  readonly outbound: boolean
  /** The highest protocol version that both sides support. */
  readonly version: number
  /** Which of this node's secrets authenticates the session, from 0. Null or absent without a secret. */
  readonly secret?: number | null
  /** The bytes received of an incomplete frame; 0 between frames. */
  readonly partial: number
  /**
   * Sends one frame of 1 to `frameBytesMax` bytes, which must not be modified afterwards. Returns false on
   * backpressure, and `onDrain` follows. Frames sent meanwhile are still buffered. Does nothing once the session is
   * closed.
   */
  send (body: Uint8Array): boolean
  /** Sends a ping. `onAnswer` is called when the reply to this very ping arrives, if it ever does. */
  ping? (onAnswer: () => void): void
  /** Closes the link. `onClose` follows, in a later turn or microtask, exactly once. */
  close (reason: ErrorCode): void
}

/** How one entry of the option `secret` is used on this node. */
export interface SecretUse {
  /** How many open connections were authenticated with this secret. */
  connections: number
  /** When such a connection was last open, in milliseconds since 1970; null: never since this node started. */
  lastUsed: number | null
}

/** The network's callbacks. None runs re-entrantly from `send`. */
export interface NetworkHandler {
  /** The protocol versions that this node currently supports. */
  readonly versions: VersionRange
  /** Returns this node's current identity. Only called between `start()` and `close()`. */
  identify (): Identity
  /**
   * Called before `judge()`. True if the peer cannot be judged yet: the handshake then waits until `resume` is called,
   * in a later turn.
   */
  defers? (peer: Identity, resume: () => void): boolean
  /** Returns null to admit the peer, or the refusal code to send it. */
  judge (peer: Identity): ErrorCode | null
  /**
   * A peer with another id has refused this node. The connection ends, `onError` follows, and dialling continues.
   * `address` is null for an inbound connection.
   */
  onRefused (peer: Identity, code: ErrorCode, address: Address | null): void
  onSession (session: Session): void
  /** Returns the size limit for the peer's next frame. `frameBytesMax` always applies too. */
  frameBytesMaxOf (peer: Identity): number
  onFrame (session: Session, body: Uint8Array): void
  onDrain (session: Session): void
  /** The last call for this session. `error` says why. */
  onClose (session: Session, error: ReplicatorError): void
  /** Reports the address at which a peer dialled this node, in case none is configured. */
  onDialledAs (address: Address): void
  onReconnect (address: Address, attempt: number, delayMs: number): void
  /** Called after every `failAfter` consecutive failed dials. Dialling continues. */
  onFail (address: Address): void
  /** An attempt to connect, or a connection, failed. The handler need not act on it. */
  onError (error: Error, address: Address | null): void
  /** Reports which node, possibly this one, answered at an address, even if the connection is then dropped. */
  onResolve (address: Address, id: string): void
}

/** The links of one node. Implemented over rpc-stream and reconnect-core, and by simulators. */
export interface Network {
  /** Starts dialling. Inbound connections before that are refused. */
  start (handler: NetworkHandler): void
  /** Keeps a connection to this address until close(). A second call with the same address does nothing. */
  dial (address: Address): void
  /** Stops dialling the address. An existing session stays open. */
  undial (address: Address): void
  /** Closes all links and dials no more. Resolves when every link is closed. Idempotent. */
  close (): Promise<void>
}
