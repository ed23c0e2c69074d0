import streamx from 'streamx'
import type { DuplexOptions, Stream } from 'streamx'

type Callback = (error?: Error | null) => void

/** The methods that a subclass of Node.js's `stream.Duplex` implements. */
interface Methods {
  _read (): void
  _write (chunk: unknown, encoding: string, callback: Callback): void
  _writev (writes: Array<{ chunk: unknown, encoding: string }>, callback: Callback): void
  _destroy (error: Error | null, callback: Callback): void
}

/**
 * Adapts streamx to the parts of Node.js's `Duplex` that this package uses. A subclass must have `_read()`,
 * `_destroy()`, and `_write()` or `_writev()`. Strings are written in UTF-8.
 */
export class Duplex extends streamx.Duplex {
  constructor ({ highWaterMark = 65_536 }: { highWaterMark?: number } = {}) {
    const { _read, _write, _writev, _destroy } = new.target.prototype as unknown as Methods
    const writing: DuplexOptions =
      _writev === (streamx.Duplex.prototype._writev as unknown)
        ? {
            write (chunk, callback) {
              _write.call(this as never, chunk, 'buffer', callback as Callback)
            }
          }
        : {
            write: streamx.Duplex.prototype._write,
            writev (chunks, callback) {
              _writev.call(
                this as never,
                chunks.map(chunk => ({ chunk, encoding: 'buffer' })),
                callback as Callback
              )
            }
          }
    let destruction: Promise<Error | null | undefined> | undefined
    const destroyOnce = async (stream: Stream): Promise<Error | null | undefined> => {
      destruction ??= new Promise(resolve => {
        _destroy.call(stream as never, streamx.getStreamError(stream), resolve)
      })
      return await destruction
    }
    // These callbacks shadow the subclass's methods, whose names streamx also uses.
    super({
      highWaterMark,
      mapWritable: (chunk) => typeof chunk === 'string' ? new TextEncoder().encode(chunk) : chunk,
      ...writing,
      read (callback) {
        _read.call(this as never)
        callback(null)
      },
      // Destroy early: streamx waits for a write in flight, which may be waiting for the destruction.
      predestroy () { void destroyOnce(this) },
      destroy (callback) { void destroyOnce(this).then(callback as Callback) }
    })
  }

  override get destroyed (): boolean { return this.destroying }
  get closed (): boolean { return super.destroyed }
  get readableEnded (): boolean { return streamx.isEnded(this) }
  get writableEnded (): boolean { return streamx.isFinishing(this) || this.writableFinished }
  get writableFinished (): boolean { return streamx.isFinished(this) }
}
