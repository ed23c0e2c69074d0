import type { OwnSublevel } from '../../base/own-sublevel.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'

/** The longest TTL that a put takes. */
const TTL_MS_MAX = 2 ** 48

export interface StoredRecord {
  readonly value: string
  /** Infinity if the key has no TTL, as after a dump without TTLs. */
  readonly leftMs: number
}

/** One key in one run of a transaction. However many calls change it, it is read and written at most once. */
export class RecordDraft {
  readonly #tx: Transaction
  readonly #db: OwnSublevel<string>
  readonly #key: string
  #record: StoredRecord | undefined
  #state: 'unread' | 'read' | 'changed' = 'unread'
  #keepsTtl = true

  constructor (tx: Transaction, db: OwnSublevel<string>, key: string) {
    this.#tx = tx
    this.#db = db
    this.#key = key
  }

  /** A key counts as absent from its deadline on, although it is deleted only later, and only while writes commit. */
  async read (): Promise<StoredRecord | undefined> {
    if (this.#state !== 'unread') return this.#record
    const [tx, db, key] = [this.#tx, this.#db, this.#key]
    const [value, leftMs] = await Promise.all([tx.get<string, string>(key, { db }), tx.timeLeft(key, { db })])
    this.#state = 'read'
    return (this.#record = value === undefined || leftMs === 0 ? undefined : { value, leftMs: leftMs ?? Infinity })
  }

  /** Whether the key is stored, without reading its value or its TTL. */
  async has (): Promise<boolean> {
    return this.#state === 'unread' ? await this.#tx.has(this.#key, { db: this.#db }) : this.#record !== undefined
  }

  /** Without `ttlMs`, the record keeps the deadline with which it was read or last put. With Infinity, it has none. */
  put (value: string, ttlMs?: number): void {
    this.#record = { value, leftMs: ttlMs ?? this.#record?.leftMs ?? Infinity }
    this.#keepsTtl &&= ttlMs === undefined
    this.#state = 'changed'
  }

  del (): void {
    this.#record = undefined
    this.#state = 'changed'
  }

  /** Writes the last state into the transaction. */
  flush (): void {
    if (this.#state !== 'changed') return
    const [tx, db, key, record] = [this.#tx, this.#db, this.#key, this.#record]
    if (record === undefined) void tx.del(key, { db })
    else if (this.#keepsTtl) void tx.put(key, record.value, { db, keepTtl: true })
    else void tx.put(key, record.value, { db, ttlMs: record.leftMs === Infinity ? undefined : toTtl(record.leftMs) })
  }
}

/** Rounds and clamps to a valid `ttlMs`. */
export function toTtl (ms: number): number {
  return Math.min(Math.max(Math.ceil(ms), 1), TTL_MS_MAX)
}
