import type { Transaction } from '../../replicator/transactions/transaction.ts'

/**
 * Marks the current attempt of a transaction as a write, even if it ends up writing nothing, or throws. An observer,
 * whose data may be stale, then has the cluster validate the reads. Members and clients are unaffected. `isEnsuring`
 * marks a create-if-missing call: if it writes nothing, an observer that starts offline skips the validation.
 */
export function declareWrite (tx: object, isEnsuring = false): void {
  // The class is not imported, because a bundler may have loaded this package twice.
  (tx.constructor as Partial<typeof Transaction>).declareWrite?.(tx as Transaction, isEnsuring)
}
