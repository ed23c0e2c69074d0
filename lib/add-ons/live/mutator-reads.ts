import type { AnyLevel } from '../../base/any-level.ts'
import { READ_BYTES, readPiece, STEP_ENTRIES } from '../../base/bounded-reads.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { keyBytesOf } from '../../database/decoder.ts'
import type { Kernel } from '../../replicator/kernel/kernel.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import { PIECE_BYTES } from '../serve/cursor.ts'
import { ReadAccount, readBudgetOf } from '../serve/read-budget.ts'
import type { ValueSizes } from '../serve/value-sizes.ts'
import { valueSizesOf } from '../serve/value-sizes.ts'

/** A value is on the heap as text, and once more decoded. */
const VALUE_COPIES = 2

/**
 * The reads of one run of a mutator on a node, within the node's read budget. Each read opens its iterator before it
 * waits, so it does not see the writes that the mutator makes meanwhile.
 */
export class MutatorReads {
  readonly #kernel: Kernel
  readonly #account: ReadAccount
  readonly #sizes: ValueSizes
  #gets: Promise<unknown> | null = null

  /** All runs with the same `group` have one share of the budget, and take turns. */
  constructor (kernel: Kernel, group: object) {
    const budget = readBudgetOf(kernel)
    this.#kernel = kernel
    this.#account = new ReadAccount(budget, budget.groupOf(group))
    this.#sizes = valueSizesOf(kernel)
  }

  /** Resolves when the gets of large values have settled. The transaction's end would reject an unawaited one. */
  get settled (): Promise<unknown> | null { return this.#gets }

  /** Only a value that is known to be large waits for the budget. */
  async get (tx: Transaction, key: unknown, options: { db: AnyLevel, keyEncoding?: any }): Promise<unknown> {
    const mayBeLarge = this.#sizes.largest > 0 && key != null
    const bytes = mayBeLarge ? this.#sizes.of(keyBytesOf(options.db, this.#kernel.db, key, options.keyEncoding)) : 0
    if (bytes === 0) return await tx.get(key, options)
    const iterator = tx.values({ ...options, gte: key, lte: key, limit: 1 })
    const reading = this.#account.run(() => bytes, () => {
      this.#assertRoom(bytes)
      return iterator.all().then(([value]) => value)
    })
    this.#gets = Promise.all([this.#gets, reading.then(() => {}, () => {})])
    return await reading
  }

  async entries<Key> (tx: Transaction, options: { db: AnyLevel, values: boolean }): Promise<Array<[Key, unknown]>> {
    const pieces = { highWaterMarkBytes: PIECE_BYTES, pieceSize: PIECE_BYTES }
    const iterator = tx.iterator<Key, unknown>({ ...options, ...pieces })
    const estimate = (): number => 2 * PIECE_BYTES + (options.values ? this.#sizes.largest : 0)
    let steps = 0
    const next = (): Promise<Array<[Key, unknown]>> => this.#account.run(estimate, () => {
      // A range of one piece takes two reads, and is never refused.
      if (++steps > 2) this.#assertRoom(Math.max(READ_BYTES, estimate()))
      return iterator.nextv(STEP_ENTRIES)
    })
    // The mutator has asked for the whole range, so only the heap limits its size.
    const reading = readPiece({ firstStep: STEP_ENTRIES, next, sizeOf: () => 0 }, iterator.limit, Infinity)
    return (await reading.finally(() => iterator.close())).items
  }

  /** The error is transient, because other mutators may have filled the heap. */
  #assertRoom (bytes: number): void {
    try {
      this.#kernel.internals.assertHeapRoom?.(VALUE_COPIES * bytes, 'What the mutator reads', "set a 'limit'")
    } catch (cause) {
      throw new ReplicatorError(codes.queueFull, (cause as Error).message, { outcome: 'aborted' })
    }
  }
}
