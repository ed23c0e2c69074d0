import type { Item } from './protocol.ts'

/** The values that one step should load, and the most keys that it may have. */
const STEP = { bytes: 2 ** 20, keys: 8 }

/**
 * Reads the values of one connection's `getMany()` calls. A value's size is unknown until it is read, so the calls take
 * turns in small steps, each sized by the largest value of the step before.
 */
export class ValueLists {
  #stepKeys = 1
  #lastStep: Promise<unknown> = Promise.resolve()

  /** Sends all values as parts. `sendPart` resolves when the program has read enough of them. */
  async send (
    keys: readonly Buffer[], getMany: (keys: Buffer[]) => Promise<Item[]>, sendPart: (items: Item[]) => Promise<void>
  ): Promise<void> {
    let at = 0
    const step = async (): Promise<void> => {
      const values = await getMany(keys.slice(at, at += this.#stepKeys))
      const largest = Math.max(...values.map(value => (value as Buffer | undefined)?.length ?? 0))
      this.#stepKeys = Math.max(1, Math.min(Math.floor(STEP.bytes / largest), 2 * this.#stepKeys, STEP.keys))
      // A frame is a copy, so large values get one each.
      for (const part of largest > STEP.bytes ? values.map(value => [value]) : [values]) await sendPart(part)
    }
    while (at < keys.length) await (this.#lastStep = this.#lastStep.then(step, step))
  }
}
