import type { AnyLevel } from './base/any-level.ts'
import type { ExchangeStats } from './exchange-stats.ts'
import type { Changes } from './feeds/changes.ts'
import type { Internals } from './internals.ts'
import type { Settings } from './options/options.ts'
import type { Runner } from './runner.ts'

/** The inside of a replicator, for exchanges. No entry point exports it. */
export interface Kernel {
  readonly db: AnyLevel
  readonly runner: Runner
  readonly settings: Settings
  readonly internals: Internals
  /** By name: those that `stats()` shows. */
  readonly exchanges: Map<string, { stats (): ExchangeStats }>
  feeds (): Changes
}

export const kernels = new WeakMap<object, Kernel>()
