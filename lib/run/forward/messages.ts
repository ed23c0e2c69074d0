/** The messages between the supervisor's thread and the thread that forwards. */

/** One `--forward`. */
export interface Forward {
  /** The IP address and the port on which this machine accepts callers. */
  readonly host: string
  readonly port: number
  /** The program's port. */
  readonly target: number
}

export interface Settings {
  readonly forwards: readonly Forward[]
  /** The limit of open connections, of all ports together. */
  readonly callersMax: number
}

/** The location of the program during one term. */
export interface Route {
  /** Identifies the term. Its connections end with it. */
  readonly term: string
  /** Whether the program runs on this machine, though perhaps under another supervisor. */
  readonly isHere: boolean
  /** The IP addresses of the program's machine. If that is this one, they exclude loopback. */
  readonly addresses: readonly string[]
  /** The program's port for each forward. Null holds new callers. */
  readonly targets: ReadonlyArray<number | null>
  /** The time that the program may take to stop. It also applies until the next term. */
  readonly stopMs: number
}

/** `route` is null between terms. `listen` opens the ports, `refuse` closes them, and `close` also resets callers. */
export type Instruction = { readonly route: Route | null } | 'listen' | 'refuse' | 'close'

/** Why a caller was reset before it had reached the program. */
export type Refusal = 'full' | 'late' | 'large' | 'ended'

export type Report =
  | { readonly type: 'listening' }
  /** The answer to each `route`, in order. */
  | { readonly type: 'routed' }
  | { readonly type: 'cannot-listen', readonly forward: Forward, readonly code: string }
  /** A failed dial for the forward with this index, at most once a second, and the first success after one. */
  | { readonly type: 'dialed', readonly index: number, readonly isConnected: boolean }
  | { readonly type: 'refused', readonly reason: Refusal, readonly count: number }

/** A caller waits for the program for its time to stop, and this long for the drain before and the next start. */
export const HOLD_MARGIN_MS = 35_000
/** A held caller is reset once it has sent this much. */
export const HELD_BYTES = 2 ** 16
