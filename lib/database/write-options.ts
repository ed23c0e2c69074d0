import type { AnyLevel } from '../base/any-level.ts'
import { flag, hintFor, integer, optional } from '../base/options.ts'
import type { Lifetime } from '../wire/operations.ts'
import { TTL_MS_MAX } from '../wire/operations.ts'

/** Additional options of put(), del(), batch() and a chained batch's write(). */
export interface WriteOptions {
  /**
   * Makes it safe to repeat a write, on any node. Of all writes with this key, one takes effect, and the others resolve
   * without writing. The key is a non-empty string of at most 128 bytes in UTF-8. Reusing it for different operations
   * rejects with LEVEL_KEY_REUSED. **Retry within ten minutes**: see
   * docs/reference/database.md#how-long-an-idempotency-key-is-kept.
   */
  idempotencyKey?: string | undefined
}

/** The options of a put, alone or in a batch. */
export interface PutOptions {
  /**
   * The key expires after this many milliseconds, on all nodes at once, unless it is overwritten first. Pass an integer
   * from 1 to 2^48. The TTL keeps counting down through restarts and failovers. It depends on wall clocks only while
   * all nodes are down.
   */
  ttlMs?: number | undefined
  /**
   * The key is deleted when its owner is gone. The owner is the client or node that wrote it; a node's ownership ends
   * when it stops. See docs/reference/database.md#ephemeral-keys.
   */
  ephemeral?: boolean | undefined
  /**
   * Keeps the key's current expiry deadline. If the key has no deadline, the put applies `ttlMs` if you pass it, and
   * otherwise acts as a plain put. If the deadline passes before the put commits, the key is deleted. A put with this
   * option runs as a small transaction.
   */
  keepTtl?: boolean | undefined
}

/** The preconditions of a write. If one fails, the write rejects with LEVEL_CONDITION_FAILED. */
export interface ConditionOptions<V> {
  /** The write happens only if the key is absent. */
  ifAbsent?: boolean | undefined
  /**
   * The write happens only if the key has this value; with `undefined`, only if it is absent. The comparison uses the
   * write's encoding and is byte for byte, so JSON with a different property order does not match.
   */
  ifValue?: V | undefined
}

/** Selects the replicated database or one of its sublevels. */
export interface In<K, V> {
  /** The sublevel to act on. The two options are aliases. */
  db?: AnyLevel<K, V> | undefined
  sublevel?: AnyLevel<K, V> | undefined
}

/** What a call does with an option: it uses it, writes without it and warns, or throws a TypeError. */
type Handling = 'use' | 'warn' | 'refuse'

/** How each method handles an option. A put uses them all. */
interface Rule {
  readonly del: Handling
  readonly clear: Handling
  /** The `write()` of a chained batch. `'default'`: the option is the default of its puts. */
  readonly write: Handling | 'default'
  /** The option belongs to a whole call, and not to an operation of a batch. */
  readonly ofCall?: true
}

/** `sync` is accepted because other databases take it: here, `durability` decides. */
type WriteOption =
  keyof (WriteOptions & PutOptions & ConditionOptions<any> & In<any, any>) | 'keyEncoding' | 'valueEncoding' | 'sync'

/** Every option of a write. docs/reference/database.md has the same table. */
export const writeRules: Readonly<Record<WriteOption, Rule>> = {
  ifAbsent: { del: 'use', clear: 'refuse', write: 'refuse' },
  ifValue: { del: 'use', clear: 'refuse', write: 'refuse' },
  db: { del: 'use', clear: 'use', write: 'refuse' },
  sublevel: { del: 'use', clear: 'use', write: 'refuse' },
  ttlMs: { del: 'warn', clear: 'warn', write: 'default' },
  ephemeral: { del: 'warn', clear: 'warn', write: 'default' },
  keepTtl: { del: 'warn', clear: 'warn', write: 'refuse' },
  idempotencyKey: { del: 'use', clear: 'warn', write: 'use', ofCall: true },
  keyEncoding: { del: 'use', clear: 'use', write: 'warn' },
  valueEncoding: { del: 'use', clear: 'use', write: 'warn' },
  sync: { del: 'use', clear: 'use', write: 'use' }
}

export function writeOptionsWhere (matches: (rule: Rule) => boolean): readonly string[] {
  return Object.entries(writeRules).filter(([, rule]) => matches(rule)).map(([name]) => name)
}

export const writeOptions: ReadonlySet<string> = new Set(Object.keys(writeRules))

export const putOptions = writeOptionsWhere(({ del }) => del !== 'use')

export const conditionOptions = writeOptionsWhere(({ clear }) => clear === 'refuse')

/** Builds the warning for an ignored write option, with a hint. */
export function ignoredOptionWarning (name: string): string {
  const warning = `The option '${name}' of a write has no effect`
  if (!writeOptions.has(name)) return warning + hintFor(/idem/i.test(name) ? 'idempotencyKey' : name, writeOptions)
  const { del, ofCall } = writeRules[name as WriteOption]
  if (ofCall) return `${warning} here: give it to a whole put(), del() or batch(). clear() is several writes`
  return `${warning} on ${del === 'warn' ? 'a deletion' : 'write(): give it to put() or del()'}`
}

/** `undefined` and `false` count as left out, except for `ifValue`. */
export function isSet (options: object, name: string): boolean {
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

export const ttlOption = optional(integer({ min: 1, max: TTL_MS_MAX }))

export function lifetimeOf (ttlMs: number | undefined, ephemeral: boolean | undefined): Lifetime | undefined {
  const isOwned = ephemeral !== undefined && flag(ephemeral, 'ephemeral')
  if (ttlMs === undefined) return isOwned ? 'owned' : undefined
  if (isOwned) throw new TypeError("A key with 'ephemeral' takes no 'ttlMs': it is deleted when its owner is gone")
  return ttlOption(ttlMs, 'ttlMs')
}

/** For option types in which abstract-level already declares `sublevel`. */
type InDb = Pick<In<any, any>, 'db'>

// Adds these options to abstract-level's types. Merged interfaces must repeat the type parameters, even unused ones.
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
