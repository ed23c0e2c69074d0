import { codes, notWritten, ReplicatorError } from '../../base/errors.ts'
import { fixedLimits } from '../../config/limits.ts'
import type { Deadline } from '../../core/model/read-set.ts'
import { tooLarge, tooManyOperations } from '../../database/too-large.ts'
import { transactedKeysOf } from '../../database/transacted-keys.ts'
import type { TransactionView } from '../../database/transaction-view.ts'
import type { Mark } from '../../replicator/kernel/serving.ts'
import { incrementing } from '../../replicator/transactions/increment.ts'
import { Transaction } from '../../replicator/transactions/transaction.ts'
import { WireError } from '../../wire/bytes.ts'
import type { ArgsOf, ResultOf, Ticket, Yielded } from '../../wire/client-messages.ts'
import { nothingYielded } from '../../wire/client-messages.ts'
import { crc32c } from '../../wire/crc32c.ts'
import type { Operation } from '../../wire/operations.ts'
import { encodeOperations, OPERATIONS_MAX, TTL_MS_MAX } from '../../wire/operations.ts'
import type { Host } from './host.ts'
import { Receipts } from './receipts.ts'
import type { Rights } from './rights.ts'

const LEASE_MS = fixedLimits.clientLeaseMs.value
/** No single call waits longer, whatever its client asks for: the client calls again. */
const TIMEOUT_MS_MAX = 60_000

/** Carries out the writes of one connection, each with its receipt. */
export class Writes {
  readonly #host: Host
  readonly #rights: Rights
  readonly #receipts: Receipts
  readonly #signal: AbortSignal
  /** Taken before the client could send its next plain write, so before any receipt that concerns that write. */
  #mark: Mark

  /** `signal` aborts when the connection closes. */
  constructor (host: Host, rights: Rights, clientId: string, signal: AbortSignal) {
    this.#host = host
    this.#rights = rights
    this.#receipts = new Receipts(host, rights.root, clientId)
    this.#signal = signal
    this.#mark = host.serving.mark()
  }

  /** Null if the cluster has a hidden space for receipts; else resolves when it has. */
  prepare (): Promise<void> | null {
    this.#rights.assertWrites()
    const { hidden } = this.#host.kernel
    return hidden.exists ? null : hidden.create('The writes of clients').catch(error => { throw notWritten(error) })
  }

  /** Submits the bodies as one write, usually without a read: the coordinator checks that the receipt is unchanged. */
  async write ({ ticket, timeoutMs, idempotencyKey, bodies }: ArgsOf<'write'>): Promise<Yielded> {
    const { kernel: { env, settings }, serving } = this.#host
    const deadline = env.now() + Math.min(timeoutMs, TIMEOUT_MS_MAX)
    const operations = bodies.flatMap(body => this.#rights.operations(body))
    const preparing = this.prepare()
    if (preparing !== null) await preparing
    if (operations.length >= OPERATIONS_MAX) throw tooManyOperations(operations.length + 1)
    const yielded = this.#lease(operations)
    const key = this.#rights.idempotencyKey(idempotencyKey)
    if (key !== '' && yielded.deadline > 0) return await this.#leaseKeyed(ticket, operations, key, yielded, deadline)

    const deadlines = operations.flatMap((operation, index): Deadline[] =>
      operation.type === 'put' && operation.deadline !== undefined ? [{ index, age: operation.deadline }] : [])
    // A keyed write adds no receipt, so that its operations equal those of a repetition from any node or client.
    const body = encodeOperations(key === '' ? [...operations, this.#receipts.put(ticket, yielded)] : operations)
    if (bodies.length > 1 && body.length > settings.writeBytesMax) throw tooLarge('These writes are too large together')
    for (let mark = this.#mark; ; mark = await this.#check(ticket, deadline)) {
      try {
        await serving.writeUnlessChanged(body, key, deadlines, this.#receipts.keyOf(ticket), mark, deadline)
        this.#mark = serving.mark()
        this.#host.mergedWrites += Math.max(0, bodies.length - 1)
        return yielded
      } catch (error) {
        if ((error as ReplicatorError).code !== codes.conflict) throw error
      }
    }
  }

  async increment ({ ticket, timeoutMs, key, isJson, ttlMs, amounts }: ArgsOf<'increment'>): Promise<Yielded> {
    const options = { keyEncoding: 'view', valueEncoding: isJson ? 'json' : 'utf8', ttlMs }
    const stored = this.#rights.writableKey(key)
    // Refuses the place of a lock.
    this.#rights.key(key)
    const steps = amounts.map(by => incrementing(stored, by, options, this.#host.kernel.db))
    const result = await this.#transact(timeoutMs, async (view, tx) => {
      const sums: number[] = []
      for (const step of steps) sums.push(await step(tx))
      const yielded = { ...nothingYielded, sums }
      await this.#receipts.sign(view, ticket, yielded)
      return yielded
    })
    this.#host.mergedWrites += Math.max(0, amounts.length - 1)
    return result
  }

  /** Extends, or deletes, the ephemeral keys that still have the deadline and value that this client gave them. */
  renew ({ ticket, timeoutMs, isRelease, keys: leased }: ArgsOf<'renew'>): Promise<Yielded> {
    const keys = leased.map(({ key }) => this.#rights.writableKey(key))
    const transacted = transactedKeysOf(this.#host.kernel.db)
    return this.#transact(timeoutMs, async view => {
      const [values, ttls] = await Promise.all([transacted.values(view, keys), transacted.ttls(view, keys)])
      const [operations, lost]: [Operation[], number[]] = [[], []]
      for (const [i, { deadline, checksum }] of leased.entries()) {
        const [key, value, ttl] = [keys[i] as Uint8Array, values[i], ttls[i]]
        if (value === undefined || ttl?.deadline !== deadline || crc32c(value) !== checksum) lost.push(i)
        else operations.push(isRelease ? { type: 'del', key } : { type: 'put', key, value, lasts: 'owned' })
      }
      const yielded = { ...this.#lease(operations), lost }
      view.write(operations, 0, false)
      await this.#receipts.sign(view, ticket, yielded)
      return yielded
    })
  }

  settle ({ ticket, timeoutMs }: ArgsOf<'settle'>): Promise<ResultOf<'settle'>> {
    return this.#transact(timeoutMs, view => this.#receipts.settle(view, ticket))
  }

  /** Adds what a client's function has written to the node's transaction. */
  async enter (
    view: TransactionView, { ticket, body, deadlines }: NonNullable<ArgsOf<'end'>['write']>
  ): Promise<Yielded> {
    const operations = this.#rights.operations(body)
    for (const { index, age } of deadlines) {
      const operation = operations[index]
      const isValid = operation?.type === 'put' && typeof operation.lasts === 'number' &&
        age <= this.#host.serving.age + TTL_MS_MAX
      if (!isValid) throw new WireError('a deadline of no TTL')
      operation.deadline = age
    }
    const yielded = this.#lease(operations)
    view.write(operations, 0, false)
    await this.#receipts.sign(view, ticket, yielded)
    return yielded
  }

  /** A keyed write with ephemeral keys. Its operations have a deadline, so no repetition could equal them. */
  async #leaseKeyed (
    ticket: Ticket, operations: Operation[], idempotencyKey: string, yielded: Yielded, deadline: number
  ): Promise<Yielded> {
    const result = await this.#host.replicator.transaction(async tx => {
      Transaction.viewOf(tx).write(operations, 0, false)
      await this.#receipts.sign(Transaction.viewOf(tx), ticket, yielded)
      return yielded
    }, { idempotencyKey, timeoutMs: Math.max(1, deadline - this.#host.kernel.env.now()), signal: this.#signal })
    return result ?? nothingYielded
  }

  /** Reads the receipt, and resolves with a mark at which the ticket is valid. */
  async #check (ticket: Ticket, deadline: number): Promise<Mark> {
    const { kernel } = this.#host
    try {
      const snapshot = await kernel.snapshot(this.#signal)
      const [stored] = await snapshot.getMany([this.#receipts.keyOf(ticket)]).finally(() => snapshot.close())
      this.#receipts.assertValid(ticket, stored)
      if (kernel.env.now() >= deadline) throw new ReplicatorError(codes.timeout, 'The write has taken too long')
      return { line: snapshot.placeAt(snapshot.position + 1).line, position: snapshot.position }
    } catch (error) {
      throw notWritten(error)
    }
  }

  /** Turns ephemeral keys into keys with one deadline, which the client renews: they must outlast this node. */
  #lease (operations: Operation[]): Yielded {
    let deadline = 0
    for (const operation of operations) {
      if (operation.type === 'del' || operation.lasts !== 'owned') continue
      operation.lasts = LEASE_MS
      operation.deadline = deadline ||= this.#host.serving.age + LEASE_MS
    }
    return deadline === 0 ? nothingYielded : { ...nothingYielded, deadline }
  }

  async #transact<Result> (
    timeoutMs: number, fn: (view: TransactionView, tx: Transaction) => Promise<Result>
  ): Promise<Result> {
    await this.prepare()
    const options = { timeoutMs: Math.max(1, Math.min(timeoutMs, TIMEOUT_MS_MAX)), signal: this.#signal }
    return await this.#host.replicator.transaction(tx => fn(Transaction.viewOf(tx), tx), options)
  }
}
