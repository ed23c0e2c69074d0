import type { Transaction } from '../../replicator/transactions/transaction.ts'

/**
 * Declares that this run of a transaction is a write, even if it finds nothing to do, or throws. An observer's state
 * may be stale, so it then has the cluster validate what the run has read. On members and clients, it has no effect.
 * For `isEnsuring`, see `TransactionView`.
 */
export function declareWrite (tx: object, isEnsuring = false): void {
  // The class is not imported, because a bundler may have loaded this package twice.
  (tx.constructor as Partial<typeof Transaction>).declareWrite?.(tx as Transaction, isEnsuring)
}
