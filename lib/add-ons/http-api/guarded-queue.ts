import type { BoundedEntries } from '../../base/bounded-reads.ts'
import { quoted } from '../../base/quoted.ts'
import { kernelOf } from '../../replicator/kernel/kernel.ts'
import type { Transaction } from '../../replicator/transactions/transaction.ts'
import type { Range } from '../queue/storage.ts'
import { Storage } from '../queue/storage.ts'
import { SizeEstimator, ValueSizes, valueSizesOf } from '../serve/value-sizes.ts'
import { assertAllParsable } from './json-memory.ts'
import { assertWithinBudget, STEP_KEYS, stepLength } from './value-steps.ts'

/** How many times a job is serialized: once for its version, and once for the reply. */
const JOB_ENCODINGS = 2

/** Loads values in steps, and throws LEVEL_TOO_LARGE before they exhaust the heap: clients can store any text here. */
export class GuardedQueueStorage extends Storage {
  readonly #sizes = sizesOf(this.owner)

  override async get (tx: Transaction, keys: string[]): Promise<Array<string | undefined>> {
    const texts: Array<string | undefined> = []
    for (let length = 0; texts.length < keys.length;) {
      for (const text of await this.getFirst(tx, keys.slice(texts.length, texts.length + STEP_KEYS))) {
        this.#assertWithinBudget(length += text?.length ?? 0)
        texts.push(text)
      }
    }
    this.#assertParsable(texts)
    return texts
  }

  override async getFirst (tx: Transaction, keys: readonly string[]): Promise<Array<string | undefined>> {
    const texts = await super.getFirst(tx, keys.slice(0, stepLength(keys, 0, this.#sizes)))
    this.#sizes.onRead(keys.slice(0, texts.length), texts)
    this.#assertParsable(texts)
    return texts
  }

  override async areTaken (tx: Transaction, keys: string[]): Promise<boolean[]> {
    const taken: boolean[] = []
    for (let start; (start = taken.length) < keys.length;) {
      taken.push(...await super.areTaken(tx, keys.slice(start, start + stepLength(keys, start, this.#sizes))))
    }
    return taken
  }

  override async entries (tx: Transaction, range: Range): Promise<Array<[string, string]>> {
    const all: Array<[string, string]> = []
    for (let [rest, length] = [range, 0]; ;) {
      const { entries, isCut } = await this.firstEntries(tx, rest)
      for (const entry of entries) {
        this.#assertWithinBudget(length += entry[0].length + entry[1].length)
        all.push(entry)
      }
      if (!isCut) break
      const { gt, gte, limit = Infinity, ...others } = range
      const [last] = entries.at(-1) as [string, string]
      rest = { ...range.reverse === true ? { ...range, lt: last } : { ...others, gt: last }, limit: limit - all.length }
    }
    this.#assertParsable(all.map(([, text]) => text))
    return all
  }

  override async firstEntries (tx: Transaction, range: Range): Promise<BoundedEntries> {
    const read = await super.firstEntries(tx, range)
    this.#assertParsable(read.entries.map(([, text]) => text))
    return read
  }

  #assertWithinBudget (length: number): void {
    assertWithinBudget(length, () => `The values of the queue ${quoted(this.name)}`)
  }

  #assertParsable (texts: ReadonlyArray<string | undefined>): void {
    assertAllParsable(texts, () => `What is stored in the queue ${quoted(this.name)}`, 1, JOB_ENCODINGS)
  }
}

const estimators = new WeakMap<object, SizeEstimator>()

/** A replicator's queues share one estimator, since a storage lasts for only one request. */
function sizesOf (owner: object): SizeEstimator {
  if (!estimators.has(owner)) {
    const kernel = kernelOf(owner)
    estimators.set(owner, new SizeEstimator(kernel === null ? new ValueSizes() : valueSizesOf(kernel)))
  }
  return estimators.get(owner) as SizeEstimator
}
