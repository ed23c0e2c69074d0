import type { Data, PrivateIterator, PrivateLevel, PrivateOptions } from './private-api.ts'

type PointApi = Pick<PrivateLevel, '_get' | '_getSync' | '_getMany' | '_has' | '_hasMany'>

/** An iterator's private API. `cached` counts the entries that classic-level has read ahead. */
interface StoreIterator {
  readonly cached?: number
  _next (): Promise<unknown>
  _nextv (size: number, options: object): Promise<unknown>
}

/** Reports each failed read of the storage, before its caller gets the error. */
export class ReadErrors {
  readonly #onError: (error: unknown) => void

  constructor (onError: (error: unknown) => void) {
    this.#onError = onError
  }

  /** Reports a rejection of `read`. Returns the same promise, to add no latency. */
  watch<Result> (read: Promise<Result>): Promise<Result> {
    read.then(undefined, this.#onError)
    return read
  }

  watchPoints (db: object, { _get, _getSync, _getMany, _has, _hasMany }: PointApi): PointApi {
    return {
      _get: (key, options) => this.watch(_get.call(db, key, options)),
      _getMany: (keys, options) => this.watch(_getMany.call(db, keys, options)),
      _has: (key, options) => this.watch(_has.call(db, key, options)),
      _hasMany: (keys, options) => this.watch(_hasMany.call(db, keys, options)),
      _getSync: (key: Data, options: PrivateOptions) => {
        try {
          return _getSync.call(db, key, options)
        } catch (error) {
          this.#onError(error)
          throw error
        }
      }
    }
  }

  watchIterator (iterator: PrivateIterator): PrivateIterator {
    const inner = iterator as unknown as StoreIterator
    const { _next, _nextv } = inner
    inner._next = () => (inner.cached ?? 0) > 0 ? _next.call(inner) : this.watch(_next.call(inner))
    inner._nextv = (size, options) => this.watch(_nextv.call(inner, size, options))
    return iterator
  }
}

/**
 * Asks an iterator of LevelDB whether it has skipped a block that it could not read. classic-level says so only when
 * an iterator ends, which an abort also causes. This is the iterator's `signal`: it aborts the native iterator, but
 * never counts as aborted, since abstract-level would then refuse the last read.
 */
export class StatusProbe {
  readonly aborted = false
  #abort: (() => void) | null = null

  addEventListener (_type: 'abort', listener: () => void): void {
    this.#abort = listener
  }

  removeEventListener (): void {
    this.#abort = null
  }

  /** Rejects with the iterator's error, if it has one. `read` reads from the iterator, which is unusable afterwards. */
  async ask (read: () => Promise<unknown>): Promise<void> {
    this.#abort?.()
    try {
      await read()
    } catch (error) {
      if ((error as { code?: unknown }).code !== 'LEVEL_ABORTED') throw error
    }
  }
}
