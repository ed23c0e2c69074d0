/** The interfaces between a site's replica and the transports that carry its deltas to other sites. */
import type { Environment } from '../../base/env.ts'
import type { WaitOptions } from '../../base/wait.ts'
import type { SecretUse } from '../../net/network.ts'
import type { Header, Remainder } from './model/delta.ts'
import type { Vector } from './model/vector.ts'

/** `'push'`: this site only sends. `'pull'`: it only receives. */
export type Direction = 'both' | 'push' | 'pull'

/** A delta that is being sent. It holds a snapshot until it is closed. */
export interface OutgoingDelta {
  readonly header: Header
  /** Reads the next piece, or any earlier one again. Calls must not overlap. */
  piece (number: number): Promise<{ readonly bytes: Uint8Array, readonly isLast: boolean }>
  close (): Promise<void>
}

/** The result of receiving a piece. Every result except `'stored'` ends the transfer. */
export type Receipt =
  /** The piece is in the inbox: pass the next one. */
  | 'stored'
  /** The piece was the last, and the site's vector now covers the delta's. */
  | 'applied'
  /** The site has all of this delta already. */
  | 'known'
  /**
   * The site lacks the delta's `since`, earlier pieces, or a final follow-up delta, so the transport must ask again.
   */
  | 'stale'
  /** Another large delta is arriving at this site, perhaps on another node: try again when `revision` has changed. */
  | 'busy'

/** The site's state, once all earlier local writes have versions. */
export interface SiteSummary {
  readonly vector: Vector
  /** The approximate size of a delta with all the site's data. */
  readonly bytes: number
  /** The delta that is arriving, and how many of its pieces are stored. */
  readonly inbox: { readonly id: string, readonly pieces: number } | null
  /** The ids of partly received deltas that were moved out of the inbox. */
  readonly parked?: readonly string[]
}

/**
 * The state of one exchange at one site. Methods may be called concurrently, and on several nodes of the site. They
 * may reject while the site cannot write (no quorum, a closed database, LEVEL_EXCHANGE_HELD): report that, and retry.
 */
export interface Replica {
  readonly name: string
  readonly site: string
  /** The cluster id, known once `summary()` has resolved. Unlike `site`, it is unique except for clones. */
  readonly cluster: string
  /** How many nodes of the site hold its data. */
  readonly members: number
  readonly env: Environment
  /** Rises whenever the site may have something new: a local write, an import on any node. */
  readonly revision: number
  /** Waits until the revision differs from the argument. Read `revision` before the state, so no change is missed. */
  changed (revision: number, options?: WaitOptions): Promise<boolean>
  summary (): Promise<SiteSummary>
  /** Checks a remote version vector for signs that this node was rolled back. Call it before `export()`. */
  observe? (vector: Vector): void
  /** Opens a delta with all writes so far that `since` does not cover; null if there are none. */
  export (since: Vector, id?: string): Promise<OutgoingDelta | null>
  /**
   * Throws if this site can never take such a delta (LEVEL_EXCHANGE_MISMATCH: another name or range), or not yet
   * (LEVEL_UPGRADE_NEEDED: another schema).
   */
  check (header: Header): void
  /**
   * Takes the pieces of a delta in order, one call at a time. Rejects like `check()`, and with LEVEL_EXCHANGE_DAMAGED,
   * LEVEL_TOO_LARGE or LEVEL_UPGRADE_NEEDED for a piece that it cannot take; then no data have changed.
   */
  receive (header: Header, piece: Uint8Array, continues?: Remainder): Promise<Receipt>
  /**
   * Moves an interrupted delta back into the inbox, if that is empty. Returns how many of its pieces the inbox holds.
   */
  unpark? (id: string): Promise<number>
  /** Whether a partly received delta existed at the last `summary()`. */
  readonly hasInterrupted?: boolean
  /** Returns the missing part of an interrupted delta that this sender may be able to continue. */
  remainder? (sender: Vector): Promise<Remainder | null>
  /** Opens the continuation of another site's partly received delta; null if this site cannot continue it. */
  exportRemainder? (remainder: Remainder): Promise<OutgoingDelta | null>
}

/** Numbered records in the site's database, which survive restarts. `reset()` and `purge()` delete them. */
export interface SpoolRecords {
  get (number: number): Promise<Uint8Array | undefined>
  put (number: number, bytes: Uint8Array): Promise<void>
  /** Deletes all records, in ascending order. */
  clear (): Promise<void>
}

/** The status of one remote: a folder, a configured address, or an inbound connection. */
export interface Link {
  readonly kind: 'folder' | 'stream'
  /** The folder or `host:port`, for display; empty for an inbound connection without an address. */
  readonly to: string
  /** The site at the other end of a stream; null until it is known, and for a folder. */
  readonly site: string | null
  /** The stream is up, or the last round with the folder has succeeded. */
  readonly connected: boolean
  /** Wall-clock time; null if there was no contact since this node started. */
  readonly lastContact: number | null
  /** The remote's version vector; null if unknown. */
  readonly vector: Vector | null
  /** False if this site is pull-only, or the remote is push-only. */
  readonly sends: boolean
  /** The current failure in either direction; null while the link works. */
  readonly error: Error | null
}

/** Carries deltas between sites. Starts when constructed, and retries until closed. */
export interface DeltaTransport {
  readonly links: readonly Link[]
  /** Present only if the transport authenticates connections. */
  readonly secrets?: SecretUse[]
  /** When each other site was last heard, by the wall clock; null: not since this node started. */
  readonly heard?: ReadonlyMap<string, number | null>
  /** A human-readable reason, other than an error, why `flush()` is waiting. */
  readonly waitingFor?: string | null
  /**
   * Resolves when every link's remote covers `vector`, and this site has everything that the remote had at some time
   * after the call, as far as the directions allow. Rejects on errors that no retry can fix, or when `signal` aborts.
   * The result is false if there was no link.
   */
  flush (vector: Vector, signal: AbortSignal): Promise<boolean>
  /**
   * Returns the writer's highest counter at any remote, without using the replica. Rejects if a remote is unreachable.
   */
  highestCounter (writer: string, signal: AbortSignal): Promise<number>
  /** Resolves once the replica is no longer used, and all timers, sockets and deltas are released. Idempotent. */
  close (): Promise<void>
}

export interface TransportHost {
  readonly replica: Replica
  readonly direction: Direction
  /** Reports each new error to the application once, not at every retry. */
  readonly onError: (error: Error) => void
}

export interface FolderHost extends TransportHost {
  readonly records: SpoolRecords
}
