import type { AnyLevel } from '../base/any-level.ts'
import type { Lasting } from '../wire/operations.ts'
import { TTL_MS_MAX } from '../wire/operations.ts'

/** What put(), del(), batch() and the write() of a chained batch take beside the options of the database. */
export interface WriteOptions {
  /**
   * Makes it safe to call a write again, on any node: of all writes under the same key only the first takes effect, and
   * the others resolve like it. A non-empty string of at most 128 bytes in UTF-8, chosen by the caller, different for
   * each write. The cluster remembers it for ten minutes, unless 131,072 others come meanwhile, and then until 16,384
   * others have come.
   *
   * Errors: LEVEL_KEY_REUSED if another write (other operations) has the key.
   */
  idempotencyKey?: string | undefined
}

/** What a put takes, also in a batch. */
export interface PutOptions {
  /**
   * The key expires after so many milliseconds, on all nodes at once, unless it is written again before. A whole number
   * from 1 to 2^48.
   */
  ttlMs?: number | undefined
  /**
   * The key belongs to this start of this node, and is deleted with it, on all nodes at once: when the replicator
   * closes, or when the cluster has not heard of it for three times its `failureTimeoutMs`, at least 10 s.
   */
  ephemeral?: boolean | undefined
  /** The key keeps its deadline. `ttlMs` beside it applies if the key has no TTL, or is absent. */
  keepTtl?: boolean | undefined
}

/** When a write takes place. Otherwise it rejects with LEVEL_CONDITION_FAILED. */
export interface ConditionOptions<V> {
  /** Only if the key is not there. */
  ifAbsent?: boolean | undefined
  /** Only if the key has this value: compared as it is stored. `undefined`: only if it is absent. */
  ifValue?: V | undefined
}

/** In which database: the one that is replicated, or a sublevel of it. */
export interface In<K, V> {
  db?: AnyLevel<K, V> | undefined
  /** The same as `db`. */
  sublevel?: AnyLevel<K, V> | undefined
}

/** What only a put takes. */
export const lifetimeOptions: readonly string[] = ['ttlMs', 'ephemeral', 'keepTtl']

/**
 * What a write may be called with: abstract-level gives all options of a batch to its operations. `sync` is what
 * `durability` is for here.
 */
export const writeOptions: ReadonlySet<string> = new Set([
  'idempotencyKey', 'keyEncoding', 'valueEncoding', 'sync', 'db', 'sublevel', 'ifAbsent', 'ifValue', ...lifetimeOptions
])

/** `undefined` and `false` count as left out, except for `ifValue`. */
function isSet (options: object, name: string): boolean {
  const value = (options as Record<string, unknown>)[name]
  return name === 'ifValue' ? name in options : value != null && value !== false
}

export function isAnySet (options: object, names: readonly string[]): boolean {
  return names.some(name => isSet(options, name))
}

/** Throws a TypeError if one of these options is set: it has no meaning in `method`. */
export function assertNone (options: object, names: readonly string[], method: string, why: string): void {
  const name = names.find(name => isSet(options, name))
  if (name !== undefined) throw new TypeError(`${method} takes no '${name}': ${why}`)
}

export function flagOf (value: unknown, name: string): boolean {
  if (value !== undefined && typeof value !== 'boolean') throw new TypeError(`The option '${name}' must be a boolean`)
  return value === true
}

export function lastingOf (ttlMs: number | undefined, ephemeral: boolean | undefined): Lasting | undefined {
  const isOwned = flagOf(ephemeral, 'ephemeral')
  if (ttlMs === undefined) return isOwned ? 'owned' : undefined
  if (isOwned) throw new TypeError("A key with 'ephemeral' takes no 'ttlMs': it goes with this node")
  if (Number.isInteger(ttlMs) && ttlMs >= 1 && ttlMs <= TTL_MS_MAX) return ttlMs
  throw new TypeError(`The option 'ttlMs' must be a whole number from 1 to ${TTL_MS_MAX}`)
}

/** Where abstract-level declares `sublevel` itself. */
type InDb = Pick<In<any, any>, 'db'>

// So that they can be given to any database. What is merged has to have the same parameters.
/* eslint-disable @typescript-eslint/no-unused-vars */
declare module 'abstract-level' {
  interface AbstractPutOptions<K, V> extends WriteOptions, PutOptions, ConditionOptions<V>, In<any, any> {}
  interface AbstractDelOptions<K> extends WriteOptions, ConditionOptions<any>, In<any, any> {}
  interface AbstractBatchOptions<K, V> extends WriteOptions, PutOptions, ConditionOptions<V>, In<any, any> {}
  interface AbstractBatchPutOperation<TDatabase, K, V> extends PutOptions, ConditionOptions<V>, InDb {}
  interface AbstractBatchDelOperation<TDatabase, K> extends ConditionOptions<any>, InDb {}
  interface AbstractChainedBatchPutOptions<TDatabase, K, V> extends PutOptions, ConditionOptions<V>, InDb {}
  interface AbstractChainedBatchDelOptions<TDatabase, K> extends ConditionOptions<any>, InDb {}
  interface AbstractChainedBatchWriteOptions extends WriteOptions, Omit<PutOptions, 'keepTtl'> {}
  interface AbstractClearOptions<K> extends In<any, any> {}
}
