import { DurableCopy } from './durable-copy.ts'
import { pathIn } from './export-folder.ts'

/** Entries are gathered up to this size, so that a directory is reopened rarely. */
const PENDING_BYTES = 32 * 2 ** 20
/** The memory cost of an entry, excluding its bytes. */
const ENTRY_BYTES = 256

/**
 * Fills new LevelDBs whose entries arrive in any order. A program may have thousands, so only one is open at a time.
 * After `finish()`, all of them exist, and survive a power cut.
 */
export class InterleavedCopies {
  /** The number of entries in each directory. */
  readonly counts: Map<string, number>
  readonly #folder: string
  readonly #created = new Set<string>()
  readonly #pending = new Map<string, Array<[key: Buffer, value: Buffer]>>()
  #bytes = 0
  #open: { readonly name: string, readonly copy: DurableCopy } | null = null

  constructor (folder: string, names: readonly string[]) {
    this.#folder = folder
    this.counts = new Map(names.toSorted().map(name => [name, 0]))
  }

  /** Takes each key once. Await any returned promise before the next call. */
  put (name: string, key: Uint8Array, value: Uint8Array): Promise<void> | undefined {
    // A view would keep the whole file of the archive in memory.
    this.#pending.getOrInsertComputed(name, () => []).push([Buffer.from(key), Buffer.from(value)])
    this.counts.set(name, this.counts.get(name) as number + 1)
    this.#bytes += key.length + value.length + ENTRY_BYTES
    return this.#bytes < PENDING_BYTES ? undefined : this.#flush()
  }

  async finish (): Promise<void> {
    await this.#flush()
    for (const name of this.counts.keys()) if (!this.#created.has(name)) await this.#copyOf(name)
    await this.#open?.copy.finish()
  }

  /** Always call this, even after an error. */
  async close (): Promise<void> { await this.#open?.copy.close() }

  async #flush (): Promise<void> {
    for (const [name, entries] of this.#pending) {
      const copy = await this.#copyOf(name)
      for (const [key, value] of entries) {
        const flushed = copy.put(key, value)
        if (flushed !== undefined) await flushed
      }
    }
    this.#pending.clear()
    this.#bytes = 0
  }

  async #copyOf (name: string): Promise<DurableCopy> {
    if (this.#open?.name === name) return this.#open.copy
    await this.#open?.copy.finish()
    const path = pathIn(this.#folder, name)
    const copy = this.#created.has(name) ? await DurableCopy.reopen(path) : await DurableCopy.create(path)
    this.#created.add(name)
    this.#open = { name, copy }
    return copy
  }
}
