import type { AnyLevel } from '../../base/any-level.ts'
import type { Environment } from '../../base/env.ts'
import type { Settings } from '../../config/options.ts'
import type { Interception } from '../../database/intercept.ts'
import type { Node } from '../../node/node.ts'

export interface ErasureHost {
  readonly runner: {
    readonly db: AnyLevel
    readonly node: Node
    readonly interception: Interception
    task<Result> (fn: (signal: AbortSignal) => Result, readOnly: boolean): Promise<Awaited<Result>>
  }
  readonly settings: Settings
  readonly internals: { readonly env: Environment }
  /** The running exchanges, by name. */
  readonly exchanges: ReadonlyMap<string, unknown>
}

/** Lets the steps of one node's erasure wait, and end early. */
export interface Waiter {
  /** Throws if the erasure was aborted, or the node has stopped or lost its data. */
  assertRunning (): void
  /** Repeats `attempt` until it gives true. After `waitMs`, it throws an error with the message `obstacle`. */
  until (attempt: () => boolean | Promise<boolean>, obstacle: string): Promise<void>
}
