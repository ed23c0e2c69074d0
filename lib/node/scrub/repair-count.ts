import { unexpired } from '../../store/damage.ts'
import { repairedKey } from '../../store/layout.ts'
import type { RepairedRecord } from '../../store/scrub-records.ts'
import { decodeRepaired, encodeRepaired } from '../../store/scrub-records.ts'
import { storeError } from '../../store/store-error.ts'
import type { Operation } from '../../wire/operations.ts'
import type { ScrubHost } from './host.ts'

/** Counts the entries that were repaired on this node, until a person acknowledges them. Writes must not overlap. */
export class RepairCount {
  readonly #host: ScrubHost
  #record: RepairedRecord | null = null

  constructor (host: ScrubHost) {
    this.#host = host
  }

  start (stored: Uint8Array | undefined): void {
    this.#record = stored === undefined ? null : decodeRepaired(stored)
  }

  /** Null if there is nothing to report. */
  get current (): RepairedRecord | null {
    return this.#record === null ? null : unexpired([{ ...this.#record }], this.#host.env.wall())[0] ?? null
  }

  /** Adds to the count. Write the returned operation in the repair's batch, so that both are atomic. */
  add (keys: number): Operation {
    this.#record = { at: Math.floor(this.#host.env.wall()), keys: (this.current?.keys ?? 0) + keys }
    return { type: 'put', key: repairedKey, value: encodeRepaired(this.#record) }
  }

  async clear (): Promise<void> {
    try {
      await this.#host.store.batch([{ type: 'del', key: repairedKey }], { sync: true })
    } catch (cause) {
      const error = storeError('The acknowledgement of a repair could not be stored', cause)
      this.#host.fail(error)
      throw error
    }
    this.#record = null
  }
}
