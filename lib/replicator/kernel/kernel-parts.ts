import type { ExchangeStats } from '../exchange-stats.ts'
import type { Changes } from '../feeds/changes.ts'
import type { Internals } from '../internals.ts'
import type { Settings } from '../../config/options.ts'
import type { Runner } from '../runner.ts'
import type { Transaction } from '../transactions/transaction.ts'

/** What a `Kernel` is made of. It is made on demand, so that a page without add-ons does not load its code. */
export interface KernelParts {
  readonly runner: Runner
  readonly settings: Settings
  readonly internals: Internals
  readonly exchanges: Map<string, { stats (): ExchangeStats }>
  feeds (): Changes
  transaction<Result> (fn: (tx: Transaction) => Promise<Result>): Promise<Result>
}

/** By replicator, and by database for as long as that is wrapped. */
export const kernelParts = new WeakMap<object, KernelParts>()
