import type { AnyLevel } from '../base/any-level.ts'
import type { DatabaseReplicator } from './replicator.ts'

type SharedMember =
  'transaction' | 'increment' | 'timeLeft' | 'changes' | 'sync' | 'ready' | 'task' | 'owning' | 'ownedMs' | 'schema'

/**
 * What a client and a replicator both have, for code that takes either. K and V are the types of the database's keys
 * and values. Tables, queues, locks, stores and live streams accept it.
 *
 * @example
 * const book = (db: ClientOrReplicator<string, string>) => db.transaction(tx => tx.put('slot', 'taken'))
 */
export interface ClientOrReplicator<K = any, V = any> extends Pick<DatabaseReplicator<AnyLevel<K, V>>, SharedMember> {
  /** A client has the statuses of an abstract-level database, and a replicator has its own. */
  readonly status: string
}
