/** What couriers, which carry deltas between sites, and the replica of one site know of each other. */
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
  /** One call at a time. Any piece up to the one after the highest so far may be asked for, also again. */
  piece (number: number): Promise<{ readonly bytes: Uint8Array, readonly isLast: boolean }>
  /** Idempotent. */
  close (): Promise<void>
}

/** What became of a piece. After all but `'stored'`, the delta is over, and further pieces of it are of no use. */
export type Receipt =
  /** It is in the inbox: give the next one. */
  | 'stored'
  /** It was the last, and the site's vector covers that of the delta now. */
  | 'applied'
  /** The site has all of this delta already. */
  | 'known'
  /** The site lacks the delta's `since`, the pieces before this one, or one more segment: ask again. */
  | 'stale'
  /** Another large delta is arriving at this site, perhaps on another node: try again when `revision` has changed. */
  | 'busy'

/** What one node knows of its site, after it has versioned all earlier local writes. */
export interface SiteSummary {
  readonly vector: Vector
  /** About how many bytes a delta from nothing would have. */
  readonly bytes: number
  /** The delta that is arriving, and how many of its pieces are stored. */
  readonly inbox: { readonly id: string, readonly pieces: number } | null
  /** The ids of the deltas that have arrived in part, and have left the inbox. */
  readonly parked?: readonly string[]
}

/**
 * The state of one exchange at one site. Methods may be called concurrently, and on several nodes of the site. Any of
 * them rejects while the site cannot write (no quorum, a closed database, LEVEL_EXCHANGE_HELD): report that, and retry.
 */
export interface Replica {
  readonly name: string
  readonly site: string
  /** The id of the site's cluster, once `standing()` has resolved. Unlike `site`, only a clone has the same. */
  readonly cluster: string
  /** How many nodes of the site hold its data. */
  readonly members: number
  readonly env: Environment
  /** Rises whenever the site may have something new: a local write, an import on any node. */
  readonly revision: number
  /** Resolves with true once `revision` differs from this one. Read that before the call whose result you wait on. */
  changed (revision: number, options?: WaitOptions): Promise<boolean>
  summary (): Promise<SiteSummary>
  /** Another site, or a delta in a folder, has this vector. Call it before `export()`: it may show a rollback. */
  observe? (vector: Vector): void
  /** What a site with this vector lacks, of all that was written here before the call; null if nothing. */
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
  /** Moves a parked delta back to the inbox, if that is empty. Resolves with how many of its pieces are there. */
  unpark? (id: string): Promise<number>
  /** False if `remainder()` would find nothing, as of the last `standing()`. */
  readonly hasInterrupted?: boolean
  /** What this site lacks of an interrupted delta that a site with this vector may be able to continue. */
  remainder? (sender: Vector): Promise<Remainder | null>
  /** The next segment of a delta that another site has in part; null if this site cannot continue it. */
  exportRemainder? (remainder: Remainder): Promise<OutgoingDelta | null>
}

/** Numbered records in the site's database, which survive restarts. `reset()` and `purge()` delete them. */
export interface SpoolRecords {
  get (number: number): Promise<Uint8Array | undefined>
  put (number: number, bytes: Uint8Array): Promise<void>
  /** Deletes all, in the order of their numbers. */
  clear (): Promise<void>
}

/** One other side: a folder, a configured address, or an inbound connection. */
export interface Link {
  readonly kind: 'folder' | 'stream'
  /** For people: the folder, or `host:port`; empty for an inbound connection without an address. */
  readonly to: string
  /** The site at the other end of a stream; null until it is known, and for a folder. */
  readonly site: string | null
  /** The stream is up, or the last round with the folder has succeeded. */
  readonly connected: boolean
  /** By the wall clock; null: never since this node started. */
  readonly lastContact: number | null
  /** What the other side is known to have; null if that is not known. */
  readonly vector: Vector | null
  /** Whether this site is to send there: false if it is pull-only, or the other side push-only. */
  readonly sends: boolean
  /** Why this link does not work now, in either direction; null once it does again. */
  readonly error: Error | null
}

/** Starts in its constructor, and retries by itself until it is closed. */
export interface DeltaTransport {
  readonly links: readonly Link[]
  /** Of a courier that authenticates connections. */
  readonly secrets?: SecretUse[]
  /** When each other site was last heard, by the wall clock; null: not since this node started. */
  readonly heard?: ReadonlyMap<string, number | null>
  /** For people: what keeps `flush()` waiting, if that is no error yet. */
  readonly waitingFor?: string | null
  /**
   * Resolves when each other side (a folder, each configured address, each inbound connection that is up) has all of
   * `vector`, and this site has all that the other side had at some moment after the call, as far as the directions
   * allow. Waits through errors that a retry may fix, and rejects with the others, or when `signal` aborts.
   */
  flush (vector: Vector, signal: AbortSignal): Promise<void>
  /**
   * The highest counter of a writer at the other sides, without the help of the replica. Rejects if one of them cannot
   * be asked.
   */
  highestCounter (writer: string, signal: AbortSignal): Promise<number>
  /** Resolves when it uses the replica no more, and holds no timer, socket or `Outgoing`. Idempotent. */
  close (): Promise<void>
}

/** What every courier is given beside its own options. */
export interface TransportHost {
  readonly replica: Replica
  readonly direction: Direction
  /** Tells the program. Couriers call it once for each new error, not for each retry that fails alike. */
  readonly onError: (error: Error) => void
}

export interface FolderHost extends TransportHost {
  readonly records: SpoolRecords
}
