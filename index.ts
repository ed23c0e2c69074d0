/**
 * quorum-level replicates an abstract-level database, such as LevelDB, by two-phase commit with automatic failover.
 *
 * `Replicator(db, options)` wraps the database on each node, and the program uses `db` as before. One member is the
 * coordinator. In phase 1 it sends a write to the members (PREPARE), which store it in their logs and vote. In phase 2
 * it announces the decision (COMMIT), and they apply the write. When a node fails, a majority agrees on a new view.
 *
 * To use it, start with `README.md` and `docs/README.md`. To read the code, start with `spec/architecture.md`, then
 * `lib/replicator/replicator.ts` (the API), `lib/replicator/runner.ts` (its parts) and `lib/core/core.ts` (the
 * protocol, which `spec/protocol.md` specifies).
 */
export { Replicator } from './lib/factory.ts'
export { ReplicatorError } from './lib/base/errors.ts'
export { httpStatusOf } from './lib/base/http-status.ts'
export type { ReplicatorConstructor } from './lib/factory.ts'
export type { DatabaseReplicator } from './lib/replicator/replicator.ts'
export type { ClientOrReplicator } from './lib/replicator/client-or-replicator.ts'
export type { EventualOptions } from './lib/add-ons/eventual/options.ts'
export type { EventualReplicator } from './lib/add-ons/eventual/replicator.ts'
export type {
  AutopilotOptions, ListenTarget, Logger, PeerAddress, ReplicatorOptions, Transport
} from './lib/config/options.ts'
export type { TlsOption, TlsOptions } from './lib/config/tls-options.ts'
export type { AutopilotEvent, ReplicatorEvents, ViewInfo } from './lib/replicator/events.ts'
export type { ScrubOptions } from './lib/node/scrub/report.ts'
export type { EraseOptions } from './lib/replicator/erasure/report.ts'
export type { ChangesOptions } from './lib/replicator/feeds/changes.ts'
export type { Transaction } from './lib/replicator/transactions/transaction.ts'
export type { TransactionOptions } from './lib/replicator/transactions/call.ts'
export type { IncrementOptions } from './lib/replicator/transactions/increment.ts'
export type { ReadyOptions } from './lib/replicator/ready-options.ts'
export type { TaskOptions } from './lib/replicator/life/tasks.ts'
export type { WriteOptions } from './lib/database/write-options.ts'
export type * from './lib/replicator/result-types.ts'
