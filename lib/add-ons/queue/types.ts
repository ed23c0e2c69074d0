import type { TransactionOptions } from '../../replicator/transactions/call.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import type { Schema } from '../table/types.ts'

/** A replicator or a client. */
export interface QueueOwner {
  transaction (fn: (tx: any) => any, options?: TransactionOptions): Promise<any>
  changes (options?: any): AsyncIterable<any>
  task (fn: (signal: AbortSignal) => any): Promise<any>
  sync (): Promise<unknown>
}

export interface Job<Payload = any> {
  /** The same in all attempts, so it can be the idempotency key for another system. */
  readonly id: string
  readonly payload: Payload
  /** How many attempts have begun, the running one included. */
  readonly attempts: number
  /** Why the last attempt failed. */
  readonly error?: string
  /** The name of the schedule that added it. */
  readonly schedule?: string
  /** The time of the schedule's tick, in milliseconds since 1970. */
  readonly tick?: number
}

export interface DeadJob<Payload = any> extends Job<Payload> {
  /** In milliseconds since 1970. Jobs of the example queue of 0.5.0 have none. */
  readonly diedAt?: number
}

/** Writes the results of a job, in the transaction that ends it. It may run more than once. */
export type Results = (tx: Transaction) => unknown

/** It may return `Results`; any other value is ignored. `signal` aborts when the attempt no longer counts. */
export type Handler<Payload = any> =
  (job: Job<Payload>, signal: AbortSignal) => Returned | PromiseLike<Returned>

type Returned = Results | object | string | number | boolean | null | undefined | void

export interface QueueOptions<Input = any, Output = Input> {
  /** A Standard Schema that `add()` and `schedule()` apply. Its output is stored. */
  schema?: Schema<Input, Output> | undefined
  /**
   * After so many attempts, a job is dead.
   * @defaultValue 5
   */
  attempts?: number | undefined
  /**
   * The delay after the first failure. It doubles with each further one; jitter takes up to a quarter off.
   * @defaultValue 1000
   */
  backoffMs?: number | undefined
  /** @defaultValue 3,600,000 */
  backoffMaxMs?: number | undefined
  /**
   * How long a worker may be silent before its jobs go to others.
   * @defaultValue 30,000
   */
  leaseMs?: number | undefined
  /**
   * How long a dead job is kept.
   * @defaultValue 30 days
   */
  keepDeadMs?: number | undefined
}

export interface AddOptions {
  /** The job exists only if this transaction commits. */
  tx?: Transaction | undefined
  /** @defaultValue 0 */
  delayMs?: number | undefined
  /** Nothing is added while a job with this id is waiting or running. */
  id?: string | undefined
}

export interface Added {
  readonly id: string
  /** False if a job with this id was waiting or running. */
  readonly added: boolean
}

export interface WorkOptions<Payload = any> {
  /**
   * How many jobs run at a time.
   * @defaultValue 1
   */
  concurrency?: number | undefined
  /**
   * An attempt fails if its handler takes longer.
   * @defaultValue Infinity
   */
  timeoutMs?: number | undefined
  /**
   * How long closing waits for running jobs.
   * @defaultValue 30,000
   */
  closeTimeoutMs?: number | undefined
  /**
   * Gets the error of each failed attempt with its job, and errors of the database without one. The worker goes on.
   * @defaultValue prints a line with `console.error`
   */
  onError?: ((error: any, job?: Job<Payload>) => void) | undefined
}

export interface ScheduleOptions {
  tx?: Transaction | undefined
  /**
   * An IANA name, such as `'Europe/Berlin'`.
   * @defaultValue 'UTC'
   */
  timeZone?: string | undefined
  /**
   * True: all ticks that an outage has delayed add one job together.
   * @defaultValue false
   */
  coalesce?: boolean | undefined
}

export interface Schedule<Payload = any> {
  readonly name: string
  readonly cron: string
  readonly timeZone: string
  readonly coalesce: boolean
  readonly payload: Payload
  /** The next tick, in milliseconds since 1970; null if there is none. */
  readonly next: number | null
}

export interface CountOptions {
  /**
   * True: it reads all keys, and never estimates.
   * @defaultValue false
   */
  exact?: boolean | undefined
}

export interface Counts {
  /** Jobs that are due, delayed, or waiting for a retry. */
  readonly waiting: number
  readonly running: number
  readonly dead: number
  /** For how long the oldest waiting job, or tick without a job, has been due; 0 if none is. */
  readonly oldestDueMs: number
  /** `waiting` or `dead` is above 10,000, and was estimated from a sample. */
  readonly isEstimate: boolean
}

export interface DeadOptions {
  /** The id of the last job of the previous page. */
  after?: string | undefined
  /** @defaultValue 100 */
  limit?: number | undefined
}

export interface ChangeOptions {
  tx?: Transaction | undefined
}
