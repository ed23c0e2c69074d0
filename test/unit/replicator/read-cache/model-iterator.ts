/** An iterator that behaves like that of classic-level, over entries that a test gives it. */
import type { Random } from '../../../support/check/random.ts'

export type ModelEntry = [key: string | Buffer, value: string | undefined]

export interface IteratorPlan {
  /** All entries of the range, in the iterator's order. */
  readonly entries: readonly ModelEntry[]
  readonly limit: number
  /** Whether LevelDB has skipped a table, which it reports only when a read passes the limit or the end. */
  readonly hasSkipped: boolean
  readonly random: Random
  /** Runs a step of the store at some later time. */
  later<Result> (step: () => Result): Promise<Result>
}

export class ModelIterator {
  readonly limit: number
  readonly #plan: IteratorPlan
  #position = 0
  #hasEnded = false

  constructor (plan: IteratorPlan) {
    this.#plan = plan
    this.limit = plan.limit < 0 ? Infinity : plan.limit
  }

  async _nextv (size: number): Promise<ModelEntry[]> {
    if (this.#hasEnded) return []
    const { entries, hasSkipped, random, later } = this.#plan
    // A read also stops at `highWaterMarkBytes`.
    const most = random.next() < 0.3 ? Math.min(size, random.integer(1, 3)) : size
    const step = entries.slice(this.#position, Math.min(this.limit, this.#position + most))
    this.#position += step.length
    this.#hasEnded = step.length < most
    await later(() => {})
    if (this.#hasEnded && hasSkipped) throw new Error('planned')
    return step
  }

  async nextv (size: number): Promise<ModelEntry[]> {
    const left = this.limit - this.#position
    return left === 0 ? [] : await this._nextv(Math.min(size, left))
  }

  async all (): Promise<ModelEntry[]> {
    const all: ModelEntry[] = []
    for (let step; (step = await this.nextv(1000)).length > 0;) all.push(...step)
    return all
  }

  async close (): Promise<void> {}
}
