import { setTimeout as delay } from 'node:timers/promises'
import type { Child } from '../child.ts'
import type { LargeMethods } from '../processes/large.ts'

const PAUSE_MS = 200

/** Writes one value after another, with pauses, and keeps the digest that the database must have. */
export class Writer {
  digest = 0n
  longestMs = 0
  readonly failures: string[] = []
  #node: Child<LargeMethods> | null = null
  #loop: Promise<void> = Promise.resolve()

  async add (writing: Promise<bigint>): Promise<void> {
    const digest = await writing
    this.digest += digest
  }

  /** Finishes the current write, and continues on `node`, if there is one. */
  async moveTo (node: Child<LargeMethods> | null): Promise<void> {
    this.#node = null
    await this.#loop
    this.#node = node
    this.#loop = this.#run()
  }

  async #run (): Promise<void> {
    while (this.#node !== null) {
      const began = performance.now()
      await this.add(this.#node.call('scatter', 1)).catch((error: Error) => { this.failures.push(error.message) })
      this.longestMs = Math.max(this.longestMs, performance.now() - began)
      await delay(PAUSE_MS)
    }
  }
}
