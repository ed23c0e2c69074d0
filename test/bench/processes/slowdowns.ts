/** Makes the links or the disk of this process slow, underneath the library. */
import fs from 'node:fs'
import { Socket } from 'node:net'

export interface SlowdownMethods {
  /** All that this process sends over TCP leaves this much later. */
  delayNetwork (ms: number): void
  /** Each write to a log file, which is synchronous on the disk, reports its end this much later. */
  delayDisk (ms: number): void
}

export const slowdownMethods: SlowdownMethods = {
  delayNetwork (ms) {
    const write = Socket.prototype.write as (this: Socket, chunk: Uint8Array) => boolean
    Socket.prototype.write = function (this: Socket, chunk: Uint8Array | string, ...rest: unknown[]): boolean {
      if (this.remotePort === undefined) return Reflect.apply(write, this, [chunk, ...rest]) as boolean
      // The caller may reuse its buffer.
      const copy = Buffer.from(chunk)
      setTimeout(() => { if (this.writable) write.call(this, copy) }, ms)
      return true
    }
  },

  delayDisk (ms) {
    for (const name of ['write', 'writev'] as const) {
      const original = fs[name] as (...args: unknown[]) => void
      const delayed = (...args: unknown[]): void => {
        const done = args.pop() as (...results: unknown[]) => void
        original(...args, (...results: unknown[]) => { setTimeout(done, ms, ...results) })
      }
      Object.assign(fs, { [name]: delayed })
    }
  }
}
