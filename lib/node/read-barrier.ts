import { Operations, touches } from '../core/model/operations.ts'

/** Limits the key comparisons per write. Beyond it, the write waits for all earlier reads. */
const COMPARISONS_MAX = 1000

type Covers = (key: Uint8Array) => boolean

/**
 * Keeps this node's writes from overtaking its reads. abstract-level promises that a read sees the database as of its
 * call. So while a read waits, a later write to its keys is not submitted. Reads are numbered from 1, in call order.
 */
export class ReadBarrier {
  /** The key filters of the waiting reads, by ascending read number. */
  readonly #waiting = new Map<number, Covers>()
  readonly #onIssued: (number: number) => void
  #last = 0
  /** The highest read number that a write waits for. `#reported` is the highest passed to `onIssued`. */
  #awaited = 0
  #reported = 0

  /** `onIssued(n)` reports that all reads up to `n` have reached the store or failed. */
  constructor (onIssued: (number: number) => void) {
    this.#onIssued = onIssued
  }

  /** Adds a read of the keys for which `covers` holds. It reaches the store in the turn in which `wait` resolves. */
  add (wait: Promise<void>, covers: Covers): void {
    const number = ++this.#last
    const remove = (): void => { this.#remove(number) }
    this.#waiting.set(number, covers)
    wait.then(remove, remove)
  }

  /** The number of the last read that has to be issued before this write is submitted; 0 if there is none. */
  lastBefore (body: Uint8Array): number {
    const { size } = this.#waiting
    if (size === 0) return 0
    const isCheap = size * new Operations(body).count <= COMPARISONS_MAX
    if (isCheap && ![...this.#waiting.values()].some(covers => touches(body, covers))) return 0
    this.#awaited = this.#last
    return this.#last
  }

  #remove (number: number): void {
    this.#waiting.delete(number)
    if (this.#reported >= this.#awaited) return
    const [oldest = this.#last + 1] = this.#waiting.keys()
    if (oldest - 1 <= this.#reported) return
    this.#reported = oldest - 1
    this.#onIssued(this.#reported)
  }
}
