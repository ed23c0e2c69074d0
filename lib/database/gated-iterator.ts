import type { Data, PrivateIterator } from './private-api.ts'
import { copyData } from './formats.ts'

/** Mimics the errors of abstract-level's own iterators. */
class IteratorError extends Error {
  readonly code: string

  constructor (code: string, name: string, message: string) {
    super(message)
    this.code = code
    this.name = name
  }
}

export function abortedError (): Error {
  return new IteratorError('LEVEL_ABORTED', 'AbortError', 'Operation has been aborted')
}

export type InnerIterator = Omit<PrivateIterator, '_seek'>

export interface GatedOptions {
  /** Delays opening the inner iterator; null opens it immediately. */
  wait: Promise<void> | null
  /** Opens the inner iterator. Called at most once, as soon as the wait ends. */
  open: () => InnerIterator
  /** Converts each item of the inner iterator. `open` may change it. */
  map: ((item: unknown) => unknown) | null
  signal: AbortSignal | null | undefined
  /** Called if the wait ends without a call of `open`. */
  onAbandoned?: () => void
}

/** Waits until a range may be read, then opens an inner iterator and forwards to it. */
export class GatedIterator {
  readonly #options: GatedOptions
  #inner: InnerIterator | null = null
  #opened: Promise<InnerIterator> | null = null
  #settle: { resolve: (inner: InnerIterator) => void, reject: (error: unknown) => void } | null = null
  #seek: { target: Data, options: object } | null = null
  #unlisten: (() => void) | null = null

  constructor (options: GatedOptions) {
    const { wait, open, signal } = this.#options = options

    if (wait === null) {
      this.#inner = open()
      return
    }

    this.#opened = new Promise((resolve, reject) => { this.#settle = { resolve, reject } })
    // Avoid an unhandled rejection if the user never reads.
    this.#opened.catch(() => {})
    wait.then(() => this.#onReady(), (error) => this.#abandon(error))
    if (signal != null) this.#listen(signal)
  }

  async next (): Promise<unknown> {
    const inner = this.#inner ?? await (this.#opened as Promise<InnerIterator>)
    const item = await inner.next()
    const { map } = this.#options
    return item === undefined || map === null ? item : map(item)
  }

  async nextv (size: number, options: object): Promise<unknown[]> {
    const inner = this.#inner ?? await (this.#opened as Promise<InnerIterator>)
    return this.#mapAll(await inner.nextv(size, options))
  }

  async all (options: object): Promise<unknown[]> {
    const inner = this.#inner ?? await (this.#opened as Promise<InnerIterator>)
    return this.#mapAll(await inner.all(options))
  }

  seek (target: Data, options: object): void {
    if (this.#inner !== null) this.#inner.seek(target, options)
    // Only the last seek before opening matters.
    else this.#seek = { target: copyData(target), options }
  }

  /** Cancels the wait, because `close()` would otherwise block on a pending `next()`. */
  onClose (): void {
    if (this.#settle === null) return
    this.#abandon(new IteratorError('LEVEL_ITERATOR_NOT_OPEN', 'Error', 'Iterator is not open: it was closed'))
  }

  async close (): Promise<void> {
    this.onClose()
    if (this.#inner !== null) await this.#inner.close()
  }

  #onReady (): void {
    const settle = this.#settle
    if (settle === null) return
    this.#settled()

    try {
      const inner = this.#options.open()
      this.#inner = inner
      if (this.#seek !== null) inner.seek(this.#seek.target, this.#seek.options)
      settle.resolve(inner)
    } catch (error) {
      settle.reject(error)
    }
  }

  #abandon (error: unknown): void {
    const settle = this.#settle
    if (settle === null) return
    this.#settled()
    settle.reject(error)
    this.#options.onAbandoned?.()
  }

  #settled (): void {
    this.#settle = null
    this.#unlisten?.()
    this.#unlisten = null
  }

  #listen (signal: AbortSignal): void {
    const onAbort = () => { this.#abandon(abortedError()) }
    if (signal.aborted) return onAbort()
    signal.addEventListener('abort', onAbort, { once: true })
    this.#unlisten = () => signal.removeEventListener('abort', onAbort)
  }

  #mapAll (items: unknown[]): unknown[] {
    const { map } = this.#options
    if (map !== null) for (let i = 0; i < items.length; i++) items[i] = map(items[i])
    return items
  }
}
