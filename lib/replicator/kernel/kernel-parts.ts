import type { ExchangeStats } from '../exchange-stats.ts'
import type { Changes } from '../feeds/changes.ts'
import type { Internals } from '../internals.ts'
import type { Settings } from '../../config/options.ts'
import type { Runner } from '../runner.ts'
import type { Transaction } from '../transactions/transaction.ts'

/** The dependencies of a `Kernel`, which is created on demand so that pages without add-ons need not load it. */
export interface KernelParts {
  readonly replicator: object
  readonly runner: Runner
  readonly settings: Settings
  readonly internals: Internals
  readonly exchanges: Map<string, { stats (): ExchangeStats }>
  feeds (): Changes
  transaction<Result> (fn: (tx: Transaction) => Promise<Result>): Promise<Result>
}

/** The `KernelParts` of each replicator, also keyed by its database until `release()`. */
export const kernelParts = new WeakMap<object, KernelParts>()
