import type { Replicator } from '../../../../index.ts'
import type { Kernel } from '../../../replicator/kernel/kernel.ts'

export interface AdminNode {
  readonly replicator: Replicator
  readonly kernel: Kernel
}

/** Yields whole lines of the reply, and returns its `end`. */
export type Lines = AsyncGenerator<string, object, void>

/** What a request asks for, once its fields are checked. */
export interface Job {
  /** If it changes something: what the log says of that. Never keys or values. */
  readonly change?: object
  /** With `?reply=json`: the fields that stand for its lines; by default, `lines`. Null if the lines never end. */
  readonly fieldsOf?: ((lines: any[]) => object) | null
  /**
   * `signal` aborts when the client has gone. It also ends `Lines` when the node shuts down. `limited` makes lines that
   * are read from the store take turns with the token's other reads.
   */
  readonly run: (signal: AbortSignal, limited: (reads: Lines) => Lines) => Promise<object> | Lines
}

/** Throws if the request is wrong, and has no effect. `root`: the prefix of the token's sublevel. */
export type Route = (node: AdminNode, request: unknown, root: string) => Job

export function line (value: object): string {
  return `${JSON.stringify(value)}\n`
}
