/** What `updateMany()` does with the rows that `bulk.ts` finds: it updates them, and collects the refusals. */
import type { Environment } from '../../base/env.ts'
import { codes } from '../../base/errors.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import { LISTED_MAX } from './backfill.ts'
import type { PieceUpdater, WrittenPiece } from './bulk.ts'
import type { Declaration } from './definitions.ts'
import type { RowWrite } from './entry-plan.ts'
import { describeKey, TableError } from './errors.ts'
import type { Index, Row } from './keys.ts'
import { paced } from './paced.ts'
import type { TableStorage } from './storage.ts'
import type { RefusedRow } from './types.ts'
import type { Rewrite, RowCondition, RowWriter } from './writer.ts'

const refusals = new Set<unknown>([codes.condition, codes.invalidRow, codes.tooLarge])

/** One call of `updateMany()`. */
export class BulkUpdate implements PieceUpdater {
  readonly #declared: Declaration
  readonly #writer: RowWriter
  readonly #env: Environment
  readonly #rewrite: Rewrite
  /** Only for pieces. In a caller's transaction, a function that waits would let later calls pass. */
  readonly #pacedRewrite: Rewrite
  readonly #refused: RefusedRow[] = []
  #refusedCount = 0

  constructor ({ declared, handle: { env } }: TableStorage, writer: RowWriter, rewrite: Rewrite) {
    if (typeof rewrite.change !== 'function') {
      throw new TypeError('The third argument of updateMany() must be a function')
    }
    if (!rewrite.keep.every(field => declared.stamps?.includes(field))) {
      throw new TypeError("The option 'keep' takes fields that the table lists in 'stamps'")
    }
    this.#declared = declared
    this.#writer = writer
    this.#env = env
    this.#rewrite = rewrite
    this.#pacedRewrite = { ...rewrite, change: paced(env, rewrite.change) }
  }

  /** A refused update has written nothing, so the other rows of its piece can commit. */
  async write (tx: Transaction, writes: readonly RowWrite[], toClean: Index[]): Promise<WrittenPiece> {
    const start = this.#env.now()
    const results = await Promise.allSettled(writes.map(({ key }) =>
      this.#writer.rewrite(tx, key, this.#pacedRewrite, {}, toClean)))
    const msPerRow = (this.#env.now() - start) / writes.length
    const rows: Row[] = []
    const refused: RefusedRow[] = []
    for (const [i, result] of results.entries()) {
      if (result.status === 'fulfilled') {
        if (result.value !== undefined) rows.push(result.value)
      } else if (isRefusal(result.reason)) {
        refused.push({ key: (writes[i] as RowWrite).key, error: result.reason })
      } else throw result.reason
    }
    // The old rows and the index entries count as much again as the new rows.
    const size = rows.reduce((sum, row) => sum + 2 * JSON.stringify(row).length, 0)
    return { count: rows.length, size, refused, msPerRow }
  }

  /** Updates one row within the caller's transaction, and resolves with whether it has changed. */
  async writeIn (tx: Transaction, key: string, condition: RowCondition): Promise<boolean> {
    try {
      return await this.#writer.rewrite(tx, key, this.#rewrite, condition) !== undefined
    } catch (error) {
      if (!isRefusal(error)) throw error
      this.refuse({ key, error })
      return false
    }
  }

  refuse (row: RefusedRow): void {
    if (++this.#refusedCount <= LISTED_MAX) this.#refused.push(row)
  }

  assertNoneRefused (): void {
    const [first] = this.#refused
    if (first === undefined) return
    const { code, message, index, issues } = first.error
    const summary = `Rows refused: ${this.#refusedCount}, see 'refused'. The first is ` +
      `${describeKey(this.#declared, first.key)}: ${message}`
    const details = { ...index !== undefined && { index }, ...issues && { issues } }
    throw new TableError(code, summary, { ...details, key: first.key, refused: this.#refused })
  }
}

function isRefusal (error: unknown): error is TableError {
  return error instanceof TableError && refusals.has(error.code)
}
