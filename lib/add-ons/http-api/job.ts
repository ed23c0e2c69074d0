import type { Kernel } from '../../replicator/kernel/kernel.ts'
import type { DatabaseReplicator } from '../../replicator/replicator.ts'
import type { Caller } from './data-tokens.ts'
import type { FailureDetails } from './protocol.ts'
import type { Reads } from './read-limiter.ts'
import type { Scope } from './scope.ts'

export interface AdminNode {
  readonly replicator: DatabaseReplicator
  readonly kernel: Kernel
}

/**
 * Yields the lines of the reply, some at a time, and returns its `end`. Keys and values stay `Uint8Array`s: the server
 * charges the lines to the token, encodes them, and then empties the array. A generator should keep no other reference.
 */
export type Lines = AsyncGenerator<object[], object, void>

/** How the lines of a job appear with `?reply=json`. */
export interface Collection {
  /** The array field that collects the lines; null drops them. */
  readonly field: string | null
  readonly itemOf?: (line: any) => unknown
}

/** A validated request, ready to run. */
export interface Job {
  /** The details to log for a mutating request. Never keys or values. */
  readonly change?: object
  /** Whether the change is logged even for data tokens. */
  readonly isAlwaysLogged?: boolean
  /** Whether the request's JSON is stored, so numbers too large to parse exactly are refused. */
  readonly storesJson?: boolean
  /**
   * Where `?reply=json` puts the lines: by default in the field `lines`. Null for an endless stream, which refuses that
   * format.
   */
  readonly collection?: Collection | null
  /**
   * Runs the request, reading the store through `reads`. `signal` aborts when the client disconnects or its token is
   * revoked, and for `Lines` also at shutdown.
   */
  readonly run: (signal: AbortSignal, reads: Reads) => Promise<object> | Lines
}

/** Validates a request without side effects. `root` is the token's sublevel. */
export type Route = (node: AdminNode, request: unknown, root: Scope, rights: Caller['rights']) => Job

const details = new WeakMap<Error, FailureDetails>()

/** Gives an error further fields in the reply. */
export function withDetails (error: Error, fields: FailureDetails): Error {
  details.set(error, fields)
  return error
}

export function detailsOf (error: Error): FailureDetails | undefined {
  return details.get(error)
}
