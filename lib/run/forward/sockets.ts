/** Connects to the program, and joins two sockets so that each sees the other's bytes, half-close and reset. */
import type { Socket } from 'node:net'
import { connect } from 'node:net'

/** With a mark of one byte, a socket is not read while its last chunk waits for the other one. */
export const SOCKET_OPTIONS = {
  allowHalfOpen: true, noDelay: true, keepAlive: true, keepAliveInitialDelay: 30_000, highWaterMark: 1
} as const
const DIAL_MS = 5000
const EMPTY = Buffer.alloc(0)

/** A socket's error is followed by its `close`, which is handled. */
export function ignore (): void {}

/** Tries the addresses in order. Returns a function that cancels this, after which `done` is not called. */
export function dial (addresses: readonly string[], port: number, done: (socket: Socket | null) => void): () => void {
  let cancel = ignore
  function attempt (index: number): void {
    const host = addresses[index]
    if (host === undefined) return done(null)
    const socket = connect({ ...SOCKET_OPTIONS, host, port }).on('error', ignore)
    const timer = setTimeout(() => socket.destroy(), DIAL_MS)
    const next = (): void => {
      clearTimeout(timer)
      attempt(index + 1)
    }
    cancel = () => {
      clearTimeout(timer)
      socket.off('close', next).destroy()
    }
    socket.on('close', next).on('connect', () => {
      // While nothing listens on a local port, the kernel may choose it as the source, and connect a socket to itself.
      if (socket.localPort === port && socket.localAddress === socket.remoteAddress) return reset(socket)
      clearTimeout(timer)
      done(socket.off('close', next))
    })
  }
  attempt(0)
  return () => { cancel() }
}

export function passData (from: Socket, to: Socket): void {
  from.on('data', (chunk: Buffer) => { if (!to.write(chunk) && to.writableLength > 0) from.pause() })
  to.on('drain', () => from.resume())
}

/** Call this when `from` has ended. libuv reports a reset that follows data as an end, which a write uncovers. */
export function passEnd (from: Socket, to: Socket): void {
  if (from.writableEnded || from.writableLength > 0) to.end()
  else from.write(EMPTY, error => { if (error == null) to.end() })
}

/** After a plain close, a message that was cut short could pass for a whole one. */
export function reset (socket: Socket): void {
  if (socket.destroyed) return
  // Node.js leaks a socket that is reset during its shutdown, which takes one turn of the event loop.
  const isShuttingDown = socket.writableEnded && socket.writableLength === 0 && !socket.writableFinished
  if (isShuttingDown) socket.once('finish', () => { reset(socket) })
  else socket.resetAndDestroy()
}
