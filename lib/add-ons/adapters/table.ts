import type { Replicator, Transaction } from '../../../index.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { checked, number, optional } from '../../base/options.ts'
import type { OwnSublevel } from '../../base/own-sublevel.ts'
import { ownSublevel } from '../../base/own-sublevel.ts'
import type { Handle } from '../handle/index.ts'
import { handleOf } from '../handle/index.ts'
import { Availability } from './availability.ts'

/** The longest TTL that a put takes. */
const TTL_MS_MAX = 2 ** 48

/** What a store runs on: a replicator, or a client that `connect()` has returned. */
export type Backend = Pick<Replicator<any>, 'sync' | 'timeLeft' | 'transaction'>

/** The options that all stores take. */
export interface StoreOptions {
  /**
   * Once the node has been `notready` for so long, or no node has admitted the client, the store rejects at once what
   * cannot be served, with LEVEL_CONSENSUS_UNREACHABLE. Calls that began earlier wait for their timeouts, and with
   * `Infinity` all calls do.
   *
   * Rate limits fail sooner than the others, because they stand in front of every request. Sessions and Keyv wait out a
   * restart as a write would.
   * @defaultValue 2,000 for rate limits; else the longest of `writeTimeoutMs`, the store's `timeoutMs` and 2 s
   */
  failFastAfterMs?: number | undefined
}

interface TableSettings {
  readonly name: string
  /** Undefined: as long as a write waits. */
  readonly failFastAfterMs?: number | undefined
  readonly timeoutMs?: number | undefined
}

export const failFastAfterMs = optional(number({ min: 0, infinity: true }))
export const tableName = checked(
  'a string of ASCII letters, digits and _ . : -', name => typeof name === 'string' && /^[\w.:-]+$/.test(name)
)
export const duration = optional(number({ min: 1 }))

/** The sublevel in which an adapter keeps its strings. */
export class AdapterTable {
  readonly availability: Availability
  readonly handle: Handle
  readonly #replicator: Backend
  readonly #name: string
  readonly #timeoutMs: number | undefined

  constructor (replicator: Backend, { name, failFastAfterMs, timeoutMs }: TableSettings) {
    if (typeof replicator?.transaction !== 'function') {
      throw new TypeError("The first argument 'replicator' must be what Replicator() or connect() returns")
    }
    this.handle = handleOf(replicator)
    this.availability = new Availability(this.handle, failFastAfterMs, timeoutMs)
    this.#replicator = replicator
    this.#name = name
    this.#timeoutMs = timeoutMs
  }

  get db (): OwnSublevel<string> {
    return ownSublevel(this.handle.db, this.#name, 'utf8')
  }

  /** A second sublevel. No adapter's own name has a `~`. */
  beside (suffix: string): OwnSublevel<string> {
    return ownSublevel(this.handle.db, `${this.#name}~${suffix}`, 'utf8')
  }

  /** A transaction that may only read. Before it writes, `fn` checks with `availability.laterAssertReady()`. */
  async transaction<Result> (fn: (tx: Transaction) => Promise<Result>): Promise<Result> {
    this.availability.assertTransacts()
    return await this.#replicator.transaction(fn, { timeoutMs: this.#timeoutMs })
  }

  /** A transaction that is meant to write. */
  async write<Result> (fn: (tx: Transaction) => Promise<Result>): Promise<Result> {
    this.availability.assertReady()
    return await this.transaction(fn)
  }

  timeLeft (key: string): Promise<number | null> {
    return this.#replicator.timeLeft(key, { db: this.db })
  }

  /** A key counts as absent from its deadline on, although it is deleted only later, and only while writes commit. */
  async read (tx: Transaction, key: string): Promise<{ value: string, leftMs: number } | undefined> {
    const { db } = this
    const [value, leftMs] = await Promise.all([tx.get<string, string>(key, { db }), tx.timeLeft(key, { db })])
    return value === undefined || leftMs === 0 ? undefined : { value, leftMs: leftMs ?? Infinity }
  }

  /** `what` is a promise of the adapter that only a cluster can keep. */
  assertStrong (what: string): void {
    if (!this.handle.isEventual) return
    const message = `With eventual consistency each node decides alone, so ${what}: say consistency: 'strong'`
    throw new ReplicatorError(codes.notSupported, message)
  }
}

/** The nearest TTL that a put takes. */
export function toTtl (ms: number): number {
  return Math.min(Math.max(Math.ceil(ms), 1), TTL_MS_MAX)
}
