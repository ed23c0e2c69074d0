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
}

/**
 * What a write may be called with, beside `idempotencyKey`: how its keys and values are encoded, and what `durability`
 * is for here.
 */
export const writeOptions: ReadonlySet<string> = new Set([
  'idempotencyKey',
  'keyEncoding',
  'valueEncoding',
  'sync'
])

/** The same for a put. */
export const putOptions: ReadonlySet<string> = new Set([...writeOptions, 'ttlMs', 'ephemeral'])

/**
 * The same for an array of operations: abstract-level gives them all options of the batch. With a `prewrite` hook, a
 * put is such a batch, too.
 */
export const batchOptions: ReadonlySet<string> = new Set([...putOptions, 'sublevel'])

// So that they can be given to any database. What is merged has to have the same parameters.
/* eslint-disable @typescript-eslint/no-unused-vars */
declare module 'abstract-level' {
  interface AbstractPutOptions<K, V> extends WriteOptions, PutOptions {}
  interface AbstractBatchPutOperation<TDatabase, K, V> extends PutOptions {}
  interface AbstractChainedBatchPutOptions<TDatabase, K, V> extends PutOptions {}
  interface AbstractDelOptions<K> extends WriteOptions {}
  interface AbstractBatchOptions<K, V> extends WriteOptions {}
  interface AbstractChainedBatchWriteOptions extends WriteOptions {}
}
