import type { Gate } from './gate.ts'
import { writeStateOf } from './batches.ts'
import type { PrivateLevel } from './private-api.ts'
import { rootOf } from './private-api.ts'
import type { RawStore } from './raw-store.ts'

export interface OpenOptions {
  /** Frees disk space before each attempt to open the storage, once no other node of this process uses it. */
  readonly makeRoom?: (() => Promise<void>) | undefined
  /** Opens the storage with `attempt`, perhaps several times. Resolves with false if it is to stay detached for now. */
  readonly open?: (attempt: () => Promise<void>) => Promise<boolean>
}

/** Opens and closes the storage of an intercepted database, and reports each step to the gate. */
export class StoreOpener {
  /** Whether the database is open to its user while its storage is closed. */
  isDetached = false
  readonly #level: PrivateLevel
  readonly #root: PrivateLevel
  readonly #gate: Gate
  readonly #store: RawStore
  readonly #options: OpenOptions
  /** The database's `_open()` and `_close()` before the interception. */
  readonly #original: Pick<PrivateLevel, '_open' | '_close'>
  #openedWith: object | null = null

  constructor (level: PrivateLevel, gate: Gate, store: RawStore, options: OpenOptions) {
    this.#level = level
    this.#root = rootOf(level)
    this.#gate = gate
    this.#store = store
    this.#options = options
    this.#original = { _open: level._open, _close: level._close }
  }

  /** Follows the database from its present status on. */
  start (): void {
    const level = this.#level
    level.on('closing', this.#onClosing)
    if (level.status === 'open') {
      const isUsable = !this.#isOrphan && this.#store.begin()
      queueMicrotask(() => { void (isUsable ? this.#gate.onStoreOpen() : this.#onOpen()) })
    } else if (level.status === 'opening') {
      // The original `_open()` may be running already, in which case only this event reports the opening.
      level.once('open', this.#onOpen)
      level.open({ passive: true }).catch((error: unknown) => {
        if (level.status === 'closed') void this.#gate.onStoreUnopened(error)
      })
    }
  }

  stop (): void {
    this.#level.removeListener('open', this.#onOpen)
    this.#level.removeListener('closing', this.#onClosing)
  }

  checkOpened (): void {
    if (!this.#store.usable && this.#level.status === 'open') void this.#onOpen()
  }

  /** Replaces the database's `_open()`. */
  async open (options: { multithreading?: boolean }): Promise<void> {
    const gate = this.#gate
    const { makeRoom, open = attempt => attempt().then(() => true) } = this.#options
    this.#store.isShared ||= options.multithreading === true
    this.#store.isOpenedHere = true
    this.#openedWith = options
    let opening: Promise<void> | undefined
    let hasOpened = false
    try {
      this.isDetached = !await open(async () => {
        await (opening ??= gate.onStoreOpening())
        if (makeRoom !== undefined) await makeRoom()
        await this.#original._open.call(this.#level, options)
        hasOpened = true
      })
      if (this.#isOrphan) throw new Error('The database that contains it was closed')
    } catch (error) {
      if (hasOpened) await Promise.allSettled([this.#original._close.call(this.#level)])
      await gate.onStoreUnopened(error)
      throw error
    }
    await (this.isDetached ? gate.onStoreOpen() : this.#onOpen())
  }

  /** Replaces the database's `_close()`. */
  async close (): Promise<void> {
    await this.#gate.onStoreClosing()
    await this.#store.end()
    try {
      if (!this.isDetached) await this.#original._close.call(this.#level)
      this.isDetached = false
    } catch (error) {
      // abstract-level assumes that the database is still open.
      void this.#onOpen()
      throw error
    }
  }

  async detach (closeResources: () => Promise<void>): Promise<void> {
    if (this.isDetached) return
    this.isDetached = true
    await this.#store.end()
    await closeResources()
    await this.#original._close.call(this.#level)
  }

  async attach (): Promise<void> {
    await this.#original._open.call(this.#level, { ...this.#openedWith, createIfMissing: true, errorIfExists: false })
    writeStateOf(this.#root).failure = null
    this.isDetached = false
    this.#store.begin()
  }

  /** A closing root does not close a sublevel that is still opening, so its node would never stop. */
  get #isOrphan (): boolean { return this.#root !== this.#level && this.#root.status !== 'open' }

  readonly #onOpen = async (): Promise<void> => {
    // `close()` is refused while an opening hook runs. The event `open` then calls this function again.
    if (this.#isOrphan) void Promise.allSettled([this.#level.close()])
    else if (!this.isDetached && this.#store.begin()) await this.#gate.onStoreOpen()
  }

  readonly #onClosing = (): void => { this.#gate.onClosing() }
}
