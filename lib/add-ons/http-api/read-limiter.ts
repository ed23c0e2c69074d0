import type { Source } from '../../base/bounded-reads.ts'
import { readPiece } from '../../base/bounded-reads.ts'
import { Semaphore } from '../../base/semaphore.ts'
import { optionLimits } from '../../config/limits.ts'
import type { Pacer } from '../../replicator/feeds/follow.ts'
import type { ReadBudget } from '../serve/read-budget.ts'
import { ReadAccount } from '../serve/read-budget.ts'
import type { ValueSizes } from '../serve/value-sizes.ts'
import { SizeEstimator, SMALL_BYTES } from '../serve/value-sizes.ts'
import { STEP_BYTES } from '../serve/values.ts'
import type { Caller } from './data-tokens.ts'
import { PIECE_SIZE, sizeOf } from './json-pieces.ts'
import { adminLimits } from './protocol.ts'
import type { IdleReaders, RangeReader } from './range-reader.ts'
import type { RequestMemory } from './request-memory.ts'
import { STEP_KEYS } from './value-steps.ts'

/** The bytes to reserve for a read of unknown size. */
const UNKNOWN_BYTES: number = optionLimits.writeBytesMax.value
/** The memory of small decoded operations, relative to their size in the log. */
const LOG_EXPANSION = 32

/** The reads of one request. */
export interface Reads {
  /** Sizes the steps in which a read loads several values. */
  readonly sizes: SizeEstimator
  /** Runs `read`, which may await only the store. Its `reader` may be suspended afterwards. */
  run (read: () => Promise<object[]>, reader?: RangeReader<unknown>): Promise<object[]>
  /** Creates a change feed's pacer. Call `onWait()` after each `next()` to release its memory reservation. */
  pacer (): Pacer
}

/** A read whose result is not a list of lines. */
export async function readOne<Result> (
  reads: Reads, read: () => Promise<Result>, reader?: RangeReader<unknown>
): Promise<Result> {
  const [line] = await reads.run(async () => [{ result: await read() }], reader)
  return (line as { result: Result }).result
}

/** Reads a whole range, one piece in each read, and closes the reader. */
export async function * readPieces<Item extends object> (
  reads: Reads, reader: RangeReader, itemOf: (entry: [Uint8Array, Uint8Array]) => Item
): AsyncGenerator<Item[], void> {
  // A reader continues after the last entry that it has returned, so no step may have a surplus.
  const source: Source<[Uint8Array, Uint8Array]> =
    { firstStep: 1, next: () => reader.next().then(entry => entry ? [entry] : []), sizeOf }
  const read = async (): Promise<Item[]> => (await readPiece(source, Infinity, PIECE_SIZE)).items.map(itemOf)
  try {
    for (let items; (items = await reads.run(read, reader)).length > 0;) yield items as Item[]
  } finally {
    await reader.close()
  }
}

/**
 * Runs one token's reads within the node's read budget. Sizes are known only afterwards, so each read reserves an
 * estimate from recent ones, or a step of the node's largest values if that is more. Few run concurrently.
 */
export class ReadLimiter {
  readonly #slots: Semaphore
  readonly #storeAccount: ReadAccount
  readonly #logAccount: ReadAccount
  readonly #idle: IdleReaders
  readonly #known: ValueSizes
  readonly #sizes: SizeEstimator
  #expectedBytes = UNKNOWN_BYTES

  constructor (budget: ReadBudget, known: ValueSizes, idle: IdleReaders, caller: Caller) {
    this.#known = known
    this.#sizes = new SizeEstimator(known)
    this.#idle = idle
    this.#slots = new Semaphore(caller.rights === 'admin' ? adminLimits.requests : adminLimits.dataTokenReads)
    this.#storeAccount = new ReadAccount(budget, budget.groupOf(caller))
    this.#logAccount = new ReadAccount(budget, budget.groupOf(caller))
  }

  /** `signal` aborts waits for memory, and with `isAbortable` all further reads. */
  readsOf (memory: RequestMemory, signal: AbortSignal, isAbortable = true): Reads {
    return {
      sizes: this.#sizes,
      run: (read, reader) => this.#run(memory, signal, () => {
        if (isAbortable) signal.throwIfAborted()
        return reader === undefined ? read() : this.#idle.use(reader, read)
      }),
      pacer: () => this.#pacer(memory, signal)
    }
  }

  /** Checks memory after acquiring a slot, but releases the slot while waiting for memory. */
  async #run (memory: RequestMemory, signal: AbortSignal, read: () => Promise<object[]>): Promise<object[]> {
    for (;;) {
      let release = (): void => {}
      await new Promise<void>(resolve => { release = this.#slots.acquire(resolve) })
      const lines = await this.#storeAccount.run(() => this.#estimate(), async () => {
        if (memory.mustWait) return null
        const result = await read()
        this.#expectedBytes = Math.max(SMALL_BYTES, this.#expectedBytes >> 2, sizeOf(result))
        return result
      }).finally(release)
      if (lines !== null) return lines
      await memory.waitForRoom(signal)
    }
  }

  #estimate (): number {
    const { largest } = this.#known
    return Math.max(this.#expectedBytes, largest, Math.min(STEP_KEYS * largest, STEP_BYTES))
  }

  #pacer (memory: RequestMemory, signal: AbortSignal): Pacer {
    let reserved: number | null = null
    const release = (): void => {
      if (reserved !== null) this.#logAccount.release(reserved)
      reserved = null
    }
    return {
      buffered: 0,
      onWait: release,
      beforeRead: async logBytes => {
        const estimate = (): number => logBytes === undefined ? UNKNOWN_BYTES : LOG_EXPANSION * logBytes()
        do {
          release()
          await memory.waitForRoom(signal)
          reserved = await this.#logAccount.reserve(estimate)
        } while (memory.mustWait)
      }
    }
  }
}
