/** Wraps a folder with checksums, optional encryption, timeouts, and listings that reflect this node's own writes. */
import type { Folder } from '../../folders/folder.ts'
import { seal } from '../../folders/seal.ts'
import type { Environment } from '../../../base/env.ts'
import { secondsOf } from '../../../base/errors.ts'
import { onAbort } from '../../../base/wait.ts'
import { PIECE_BYTES } from '../model/delta.ts'
import { contentOf, FILE_BYTES_MAX } from './files.ts'

/** A call is reported as hanging after this many intervals, within these bounds, plus the time for its bytes. */
const HANG_INTERVALS = 10
const [HANG_MS_MIN, HANG_MS_MAX] = [5000, 30_000]
const SLOWEST_BYTES_PER_MS = 64
/**
 * A call times out at this multiple of the hang threshold. Each timeout doubles it, so very slow folders still work.
 */
const [TIMEOUT_FACTOR_MIN, TIMEOUT_FACTOR_MAX] = [3, 300]

export interface EncryptedFolderOptions {
  readonly key: Uint8Array | null
  readonly env: Environment
  readonly intervalMs: number
  /** Aborting prevents new calls. */
  readonly stop: AbortSignal
  /** Aborting rejects the call in flight. */
  readonly abandon: AbortSignal
  /** Called when a call takes too long. The call may still succeed. */
  readonly onHang: (error: Error) => void
}

/** Calls must not overlap. */
export class EncryptedFolder {
  /** Set while the running call takes too long. */
  hang: Error | null = null
  readonly #folder: Folder
  readonly #options: EncryptedFolderOptions
  /** Files that this node created, but no listing has shown yet. */
  readonly #unlisted = new Set<string>()
  /** Files that this node deleted, but listings still show. */
  readonly #deleted = new Set<string>()
  readonly #timeoutFactors = { list: TIMEOUT_FACTOR_MIN, read: TIMEOUT_FACTOR_MIN, write: TIMEOUT_FACTOR_MIN }

  constructor (folder: Folder, options: EncryptedFolderOptions) {
    this.#folder = folder
    this.#options = options
  }

  get hasKey (): boolean { return this.#options.key !== null }

  toString (): string { return String(this.#folder) }

  async list (): Promise<Set<string>> {
    const names = new Set(await this.#call('list', 0, () => this.#folder.list()))
    for (const name of this.#deleted) if (!names.delete(name)) this.#deleted.delete(name)
    for (const name of this.#unlisted) {
      // Either the listing lags, or the file is gone: only reading it tells which.
      const isLagging = !names.has(name) && (await Promise.allSettled([this.#read(name)]))[0].status === 'fulfilled'
      if (isLagging) names.add(name)
      else this.#unlisted.delete(name)
    }
    return names
  }

  async read (name: string): Promise<Uint8Array> {
    return await contentOf(name, await this.#read(name), this.#options.key)
  }

  async seal (name: string, content: Uint8Array): Promise<Uint8Array> {
    return await seal(name, content, this.#options.key)
  }

  async create (name: string, sealed: Uint8Array): Promise<void> {
    await this.#call('write', sealed.length, () => this.#folder.create(name, sealed))
    this.#unlisted.add(name)
    this.#deleted.delete(name)
  }

  /** Creates an empty marker file, unencrypted so that all sites write the same bytes. */
  async createMarker (name: string): Promise<void> {
    await this.create(name, await seal(name, new Uint8Array(0), null))
  }

  async delete (name: string): Promise<void> {
    await this.#call('write', 0, () => this.#folder.delete(name))
    this.#unlisted.delete(name)
    this.#deleted.add(name)
  }

  async #read (name: string): Promise<Uint8Array> {
    return await this.#call('read', PIECE_BYTES, () => this.#folder.read(name, FILE_BYTES_MAX))
  }

  async #call<Result> (
    kind: 'list' | 'read' | 'write', bytes: number, operation: () => Promise<Result>
  ): Promise<Result> {
    const { env, intervalMs, stop, abandon, onHang } = this.#options
    stop.throwIfAborted()
    const factor = this.#timeoutFactors[kind]
    const hangMs =
      Math.max(HANG_MS_MIN, Math.min(HANG_MS_MAX, HANG_INTERVALS * intervalMs)) + bytes / SLOWEST_BYTES_PER_MS
    let giveUp: (error: unknown) => void
    let timer = env.setTimer(() => {
      const message = `${this.toString()} has not answered for ${secondsOf(hangMs)}: does a disk or a connection hang?`
      const error = this.hang = Object.assign(new Error(message), { code: 'ETIMEDOUT' })
      timer = env.setTimer(() => {
        this.#timeoutFactors[kind] = Math.min(TIMEOUT_FACTOR_MAX, 2 * factor)
        giveUp(error)
      }, (factor - 1) * hangMs)
      onHang(error)
    }, hangMs)
    const unlisten = onAbort(abandon, () => { giveUp(abandon.reason) })
    try {
      const result = await new Promise<Result>((resolve, reject) => {
        giveUp = reject
        Promise.resolve(operation()).then(resolve, reject)
      })
      if (this.hang === null) this.#timeoutFactors[kind] = TIMEOUT_FACTOR_MIN
      return result
    } catch (error) {
      // A user's folder may reject with anything.
      throw error instanceof Error ? error : new Error(`${this.toString()} fails: ${String(error)}`, { cause: error })
    } finally {
      timer.cancel()
      unlisten()
      this.hang = null
    }
  }
}
