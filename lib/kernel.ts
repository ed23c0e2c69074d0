import type { AnyLevel } from './base/any-level.ts'
import { insides } from './base/insides.ts'
import type { ExchangeStats } from './exchange-stats.ts'
import type { Changes } from './feeds/changes.ts'
import type { Internals } from './internals.ts'
import type { Settings } from './options/options.ts'
import type { Runner } from './runner.ts'
import type { Transaction } from './transactions/transaction.ts'

/** The inside of a replicator, for locks, archives and exchanges. No entry point exports it. */
export interface Kernel {
  readonly db: AnyLevel
  readonly runner: Runner
  readonly settings: Settings
  readonly internals: Internals
  /** By name: those that `stats()` shows. */
  readonly exchanges: Map<string, { stats (): ExchangeStats }>
  feeds (): Changes
  transaction<Result> (fn: (tx: Transaction) => Promise<Result>): Promise<Result>
}

/** Of a replicator, a user's wrapper of one, or a wrapped database; null for anything else. */
export function kernelOf (owner: object): Kernel | null {
  const { db } = (owner ?? {}) as { db?: object }
  return (insides.get(owner) ?? insides.get(db as object) ?? null) as Kernel | null
}
