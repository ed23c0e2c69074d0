import { fixedLimits } from '../../config/limits.ts'
import { transactedKeysOf } from '../../database/transacted-keys.ts'
import type { TransactionView } from '../../database/transaction-view.ts'
import { Transaction } from '../../replicator/transactions/transaction.ts'
import type { ArgsOf, Ticket, Yielded } from '../../wire/client-messages.ts'
import { nothingYielded } from '../../wire/client-messages.ts'
import { crc32c } from '../../wire/crc32c.ts'
import type { Operation } from '../../wire/operations.ts'
import type { Host } from './host.ts'
import type { Receipts } from './receipts.ts'
import type { Rights } from './rights.ts'

const LEASE_MS = fixedLimits.clientLeaseMs.value

/** The ephemeral keys of one connection. See `spec/client.md`, "Ephemeral keys". */
export class Leases {
  readonly #host: Host
  readonly #rights: Rights
  readonly #receipts: Receipts
  readonly #signal: AbortSignal

  /** `signal` aborts when the connection closes. */
  constructor (host: Host, rights: Rights, receipts: Receipts, signal: AbortSignal) {
    this.#host = host
    this.#rights = rights
    this.#receipts = receipts
    this.#signal = signal
  }

  /** Turns ephemeral keys into keys with one deadline, which the client renews: they must outlast this node. */
  grant (operations: Operation[]): Yielded {
    let deadline = 0
    for (const operation of operations) {
      if (operation.type === 'del' || operation.lasts !== 'owned') continue
      operation.lasts = LEASE_MS
      operation.deadline = deadline ||= this.#host.serving.age + LEASE_MS
    }
    return deadline === 0 ? nothingYielded : { ...nothingYielded, deadline }
  }

  /** The function of a transaction that extends, or deletes, the keys that still have their deadline and value. */
  async renew (view: TransactionView, { ticket, isRelease, keys: leased }: ArgsOf<'renew'>): Promise<Yielded> {
    const keys = leased.map(({ key }) => this.#rights.writableKey(key))
    const transacted = transactedKeysOf(this.#host.kernel.db)
    const [values, ttls] = await Promise.all([transacted.values(view, keys), transacted.ttls(view, keys)])
    const [operations, lost]: [Operation[], number[]] = [[], []]
    for (const [i, { deadline, checksum }] of leased.entries()) {
      const [key, value, ttl] = [keys[i] as Uint8Array, values[i], ttls[i]]
      if (value === undefined || ttl?.deadline !== deadline || crc32c(value) !== checksum) lost.push(i)
      else operations.push(isRelease ? { type: 'del', key } : { type: 'put', key, value, lasts: 'owned' })
    }
    const yielded = { ...this.grant(operations), lost }
    view.write(operations, 0, false)
    await this.#receipts.sign(view, ticket, yielded)
    return yielded
  }

  /** A keyed write with ephemeral keys. Its operations have a deadline, so no repetition could equal them. */
  async writeKeyed (
    ticket: Ticket, operations: Operation[], idempotencyKey: string, yielded: Yielded, deadline: number
  ): Promise<Yielded> {
    const result = await this.#host.replicator.transaction(async tx => {
      Transaction.viewOf(tx).write(operations, 0, false)
      await this.#receipts.sign(Transaction.viewOf(tx), ticket, yielded)
      return yielded
    }, { idempotencyKey, timeoutMs: Math.max(1, deadline - this.#host.kernel.env.now()), signal: this.#signal })
    return result ?? nothingYielded
  }
}
