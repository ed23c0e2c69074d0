import type { Address } from '../wire/identity.ts'
import type { Operation } from '../wire/operations.ts'
import type { Sighting } from './layout.ts'
import { addressesKey, encodeAddresses, encodeSighting, sightingKey } from './layout.ts'
import type { Store } from './store.ts'

/**
 * Stores peers' incarnations and addresses in the background, unsynced, since losing the latest is harmless. Writes
 * only the newest value of each key, and stops at the first failure.
 */
export class PeerRecordWriter {
  readonly #store: Store
  readonly #onError: (error: unknown) => void
  #pending = new Map<string, Operation>()
  #writing: Promise<void> | null = null
  #stopped = false

  constructor (store: Store, onError: (error: unknown) => void) {
    this.#store = store
    this.#onError = onError
  }

  /** Stores a peer's newest incarnation; null deletes it. */
  sighting (peer: string, sighting: Sighting | null): void {
    const key = sightingKey(peer)
    this.#add(sighting === null ? { type: 'del', key } : { type: 'put', key, value: encodeSighting(sighting) })
  }

  addresses (addresses: readonly Address[]): void {
    this.#add({ type: 'put', key: addressesKey, value: encodeAddresses(addresses) })
  }

  /** Refuses new records, and waits until the queued ones are written. */
  async stop (): Promise<void> {
    this.#stopped = true
    await this.#writing
  }

  #add (note: Operation): void {
    if (this.#stopped) return
    this.#pending.set(note.key.toHex(), note)
    this.#writing ??= this.#write()
  }

  async #write (): Promise<void> {
    try {
      // Batches the records that are added synchronously.
      await undefined
      while (this.#pending.size > 0) {
        const operations = [...this.#pending.values()]
        this.#pending = new Map()
        await this.#store.batch(operations, { sync: false })
      }
    } catch (error) {
      // After a failed write, the store may lose later ones.
      this.#stopped = true
      this.#pending = new Map()
      this.#onError(error)
    } finally {
      this.#writing = null
    }
  }
}
