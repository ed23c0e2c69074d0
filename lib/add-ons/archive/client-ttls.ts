import type { CarriedTtls } from '../handle/carried-ttls.ts'
import { base64 } from './last-operations.ts'

type Entries = ReadonlyArray<readonly [key: Uint8Array, value: unknown]>

/** The TTLs of a client's dump, which its iterator carries. */
export class ClientTtls implements CarriedTtls {
  /** The TTLs that the iterator has received, and the dump has not asked for yet. */
  readonly #received = new Map<string, number>()

  add (key: Uint8Array, ttlMs: number): void { this.#received.set(base64(key), ttlMs) }

  readonly read = async (entries: Entries): Promise<Array<number | undefined>> =>
    entries.map(([key]) => this.#take(key))

  #take (key: Uint8Array): number | undefined {
    if (this.#received.size === 0) return undefined
    const name = base64(key)
    const ttlMs = this.#received.get(name)
    this.#received.delete(name)
    return ttlMs
  }
}
