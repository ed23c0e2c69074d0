/**
 * Eventual consistency: a single node, plus an exchange of all its data with its peers. `replicator.ts` combines the
 * two, and `options.ts` splits their options. See `spec/eventual.md`.
 */
import type { AnyLevel } from '../../base/any-level.ts'
import type { EventualOptions } from './options.ts'
import { EventualReplicator } from './replicator.ts'

export { ReplicatorError } from '../../base/errors.ts'
export type { Counters, Sets } from '../exchange/data-types.ts'
export type { OwnExchange } from './replicator.ts'
export type { Conflict } from '../exchange/conflicts.ts'
export type * from '../../replicator/result-types.ts'
export type { EventualOptions, EventualReplicator }

/** Makes eventual replicators, with or without `new`. */
export interface EventualReplicatorConstructor {
  <T extends AnyLevel>(db: T, opts?: EventualOptions): EventualReplicator<T>
  new <T extends AnyLevel>(db: T, opts?: EventualOptions): EventualReplicator<T>
  readonly prototype: EventualReplicator
}

/**
 * Replicates an abstract-level database eventually: each node writes alone, and nodes that have seen the same writes
 * hold the same data. Throws like the `Replicator()` of the main entry point.
 */
export const Replicator = function (db: AnyLevel, opts?: EventualOptions): EventualReplicator {
  // Importing this entry point is a request for eventual consistency.
  const isImplied = opts?.minConsensus === 0 && opts.consistency === undefined
  return new EventualReplicator<AnyLevel>(db, isImplied ? { ...opts, consistency: 'eventual' } : opts)
} as unknown as EventualReplicatorConstructor

Object.defineProperty(Replicator, 'prototype', { value: EventualReplicator.prototype })
export type Replicator<T = AnyLevel> = EventualReplicator<T>
