import { codes, ReplicatorError } from '../../base/errors.ts'
import { fixedLimits } from '../../config/limits.ts'
import type { TransactionView } from '../../database/transaction-view.ts'
import { transactedKeysOf } from '../../database/transacted-keys.ts'
import { hiddenKey } from '../../replicator/kernel/hidden.ts'
import { WireError } from '../../wire/bytes.ts'
import type { ResultOf, Ticket, WriteResult } from '../../wire/client-messages.ts'
import { decode, emptyWriteResult, SLOTS_MAX, yielded } from '../../wire/client-messages.ts'
import { encode, optional, struct, uint } from '../../wire/codec.ts'
import type { Operation } from '../../wire/operations.ts'
import type { Host } from './host.ts'

const RECEIPT_MS = fixedLimits.receiptMs.value
/** Older tickets are refused, long before a receipt that voids them can expire. */
const TICKET_MS = RECEIPT_MS / 2
/** Up to this age of a ticket, a missing receipt shows that its write has not committed. */
const SETTLE_MS = 0.9 * RECEIPT_MS

/** A slot's last ticket number and its write's result. Without a result, that ticket is void. */
const receipt = struct({ number: uint, yielded: optional(yielded) })

/**
 * The receipts of one client: a hidden key for each slot, written with each write except a plain one with an
 * idempotency key. A write commits only while the receipt has a lower number, so it takes effect at most once, and
 * never after it was settled as void. All ages are those of the log, so no clock of a frozen process matters. See
 * `spec/client.md`, "Exactly once".
 */
export class Receipts {
  readonly #host: Host
  readonly #owner: string
  /** Cached receipt keys, by slot. */
  readonly #keys: Uint8Array[] = []

  constructor (host: Host, root: string, clientId: string) {
    this.#host = host
    this.#owner = `${clientId}${root}/`
  }

  keyOf ({ slot }: Ticket): Uint8Array {
    if (slot >= SLOTS_MAX) throw new WireError('no such slot')
    return (this.#keys[slot] ??= hiddenKey('receipts', this.#owner + slot))
  }

  /** The put of the receipt. Without `yielded`, it voids the ticket. */
  put (ticket: Ticket, yielded?: WriteResult): Operation {
    const value = encode(receipt, { number: ticket.number, yielded })
    return { type: 'put', key: this.keyOf(ticket), value, lasts: RECEIPT_MS }
  }

  /** Throws LEVEL_WITHDRAWN unless the ticket may still be used, given the `stored` receipt of its slot. */
  assertValid (ticket: Ticket, stored: Uint8Array | undefined): void {
    const isUsed = stored !== undefined && decode(receipt, stored).number >= ticket.number
    if (!isUsed && this.#host.serving.age - ticket.age <= TICKET_MS) return
    throw new ReplicatorError(codes.withdrawn, 'The write has come too late', { outcome: 'aborted' })
  }

  /**
   * Adds the receipt to a transaction, which then commits only if the ticket is valid. `precedesTicket` means that the
   * attempt began before the client made the ticket. The snapshot's receipt then has a lower number, and need not be
   * read: the coordinator only checks that it is unchanged.
   */
  async sign (view: TransactionView, ticket: Ticket, yielded: WriteResult, precedesTicket = false): Promise<void> {
    // Either way, the receipt enters the read set.
    const stored = precedesTicket ? view.written(this.keyOf(ticket)) : await this.#read(view, ticket)
    this.assertValid(ticket, stored ?? undefined)
    view.write([this.put(ticket, yielded)], 0, false)
  }

  /** Finds a ticket's outcome within a transaction, and voids the ticket if it has none yet. */
  async settle (view: TransactionView, ticket: Ticket): Promise<ResultOf<'settle'>> {
    const stored = await this.#read(view, ticket)
    const { number = 0, yielded } = stored === undefined ? {} : decode(receipt, stored)
    if (number === ticket.number) return { is: yielded ? 'committed' : 'void', yielded: yielded ?? emptyWriteResult }
    if (number < ticket.number) view.write([this.put(ticket)], 0, false)
    const isKnown = number < ticket.number && this.#host.serving.age - ticket.age <= SETTLE_MS
    return { is: isKnown ? 'void' : 'forgotten', yielded: emptyWriteResult }
  }

  async #read (view: TransactionView, ticket: Ticket): Promise<Uint8Array | undefined> {
    const [stored] = await transactedKeysOf(this.#host.kernel.db).values(view, [this.keyOf(ticket)])
    return stored
  }
}
