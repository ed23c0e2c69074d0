import type { AnyLevel } from '../../base/any-level.ts'
import { hiddenKey, hiddenRange } from '../../replicator/kernel/hidden.ts'
import type { OwnSublevel } from '../../base/own-sublevel.ts'
import { ownSublevel } from '../../base/own-sublevel.ts'
import { transactedKeysOf } from '../../database/transacted-keys.ts'
import { Transaction } from '../../replicator/transactions/transaction.ts'
import type { Handle, Owner } from '../handle/index.ts'
import { handleOf } from '../handle/index.ts'

type TicketUpdate =
  | { readonly entries: readonly unknown[] }
  | { readonly changes: ReadonlyArray<{ readonly type: string }> }

export interface Watched {
  readonly db: AnyLevel
  changes(options: { db: AnyLevel, gte: string, lte: string, signal: AbortSignal }): AsyncIterable<TicketUpdate>
}

/** Stores the tickets of all locks, as ephemeral ASCII keys. */
export interface LockQueues {
  readonly isHidden: boolean
  /** Returns the last key in the range; empty if there is none. */
  last (tx: any, gte: string, lt: string): Promise<string>
  has (tx: any, key: string): Promise<boolean>
  put (tx: any, key: string): void
  del (key: string): Promise<void>
  changes (key: string, signal: AbortSignal): AsyncIterable<TicketUpdate>
  /** Returns the ticket's own lease; undefined if it expires with its node's other ephemeral keys. */
  leaseOf? (key: string): Owner | undefined
}

/** Stores tickets in the sublevel `locks`, below protocol level 3. */
export class LegacyLockQueues implements LockQueues {
  readonly isHidden = false
  readonly #replicator: Pick<Watched, 'changes'>
  readonly #db: OwnSublevel<string>

  constructor (replicator: Pick<Watched, 'changes'>) {
    this.#replicator = replicator
    this.#db = ownSublevel(handleOf(replicator).db, 'locks', 'utf8')
  }

  async last (tx: any, gte: string, lt: string): Promise<string> {
    const [last = ''] = await tx.keys({ db: this.#db, gte, lt, reverse: true, limit: 1 }).all() as string[]
    return last
  }

  async has (tx: any, key: string): Promise<boolean> { return await tx.get(key, { db: this.#db }) !== undefined }

  /** Stores '0', which also decodes if the whole database is read as JSON. */
  put (tx: any, key: string): void { tx.put(key, '0', { db: this.#db, ephemeral: true }) }

  async del (key: string): Promise<void> { await this.#db.del(key) }

  changes (key: string, signal: AbortSignal): AsyncIterable<TicketUpdate> {
    return this.#replicator.changes({ db: this.#db, gte: key, lte: key, signal })
  }
}

const ALL = hiddenRange('locks')
const EMPTY = new Uint8Array(0)

/** Stores tickets in the hidden key space, from protocol level 3 on. */
export class HiddenLockQueues implements LockQueues {
  readonly isHidden = true
  readonly #handle: Handle

  constructor (handle: Handle) {
    this.#handle = handle
  }

  async last (tx: any, gte: string, lt: string): Promise<string> {
    const last = await this.#handle.hidden.lastIn(tx, [keyOf(gte), keyOf(lt)], ALL)
    return new TextDecoder().decode(last?.subarray(ALL[0].length))
  }

  /** Each fenced write calls this, so a node tries a point read first. A client can only read tickets by range. */
  async has (tx: any, key: string): Promise<boolean> {
    const { isClient, db } = this.#handle
    const [value] = isClient ? [] : await transactedKeysOf(db).values(Transaction.viewOf(tx), [keyOf(key)])
    return value !== undefined || await this.last(tx, key, `${key}\0`) !== ''
  }

  put (tx: any, key: string): void {
    this.#handle.hidden.writeIn(tx, { type: 'put', key: keyOf(key), value: EMPTY, lasts: 'owned' })
  }

  async del (key: string): Promise<void> { await this.#handle.hidden.write([{ type: 'del', key: keyOf(key) }]) }

  changes (key: string, signal: AbortSignal): AsyncIterable<TicketUpdate> {
    return this.#handle.follow([keyOf(key), keyOf(`${key}\0`)], signal)
  }

  leaseOf (key: string): Owner | undefined { return this.#handle.hidden.leaseOf?.(keyOf(key)) }
}

function keyOf (text: string): Uint8Array {
  return hiddenKey('locks', text)
}
