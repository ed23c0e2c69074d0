/** A folder whose files are sealed, and whose listings include what this node has written. */
import type { Folder } from '../../archive/folder.ts'
import { seal } from '../../archive/seal.ts'
import { abortable } from '../../base/wait.ts'
import { contentOf, FILE_BYTES_MAX } from './files.ts'

/** After `stop`, no call begins. After `abandon`, none is awaited any longer. */
export interface Signals {
  readonly stop: AbortSignal
  readonly abandon: AbortSignal
}

export class Shelf {
  readonly #folder: Folder
  readonly #key: Uint8Array | null
  readonly #signals: Signals
  /** Written here, and in no listing yet. */
  readonly #unlisted = new Set<string>()

  constructor (folder: Folder, key: Uint8Array | null, signals: Signals) {
    this.#folder = folder
    this.#key = key
    this.#signals = signals
  }

  get hasKey (): boolean { return this.#key !== null }

  toString (): string { return String(this.#folder) }

  async list (): Promise<Set<string>> {
    const names = new Set(await this.#call(() => this.#folder.list()))
    for (const name of this.#unlisted) {
      // Either the listing lags, or the file is gone: only reading it tells which.
      const isLagging = !names.has(name) && (await Promise.allSettled([this.#read(name)]))[0].status === 'fulfilled'
      if (isLagging) names.add(name)
      else this.#unlisted.delete(name)
    }
    return names
  }

  async read (name: string): Promise<Uint8Array> {
    return await contentOf(name, await this.#read(name), this.#key)
  }

  async seal (name: string, content: Uint8Array): Promise<Uint8Array> {
    return await seal(name, content, this.#key)
  }

  async create (name: string, sealed: Uint8Array): Promise<void> {
    await this.#call(() => this.#folder.create(name, sealed))
    this.#unlisted.add(name)
  }

  /** Only its name counts. It has no key, so that all sites write the same bytes. */
  async createMarker (name: string): Promise<void> {
    await this.create(name, await seal(name, new Uint8Array(0), null))
  }

  async delete (name: string): Promise<void> {
    await this.#call(() => this.#folder.delete(name))
    this.#unlisted.delete(name)
  }

  async #read (name: string): Promise<Uint8Array> {
    return await this.#call(() => this.#folder.read(name, FILE_BYTES_MAX))
  }

  async #call<Result> (operation: () => Promise<Result>): Promise<Result> {
    this.#signals.stop.throwIfAborted()
    try {
      return await abortable(Promise.resolve(operation()), this.#signals.abandon)
    } catch (error) {
      // A user's folder may reject with anything.
      throw error instanceof Error ? error : new Error(`${this.toString()} fails: ${String(error)}`, { cause: error })
    }
  }
}
