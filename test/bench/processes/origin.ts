/** The server behind the proxies of the scenario `forward`, and the reader of its downloads. */
import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import type { AddressInfo, Socket } from 'node:net'
import { setTimeout as delay } from 'node:timers/promises'
import { serve } from './serve.ts'

const REPLY = Buffer.from(`HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n${'x'.repeat(100)}`)
const PIECE = Buffer.alloc(2 ** 18)

async function send (socket: Socket, megabytesPerSecond: number): Promise<void> {
  for (let [began, bytes] = [performance.now(), 0]; !socket.destroyed; bytes += PIECE.length) {
    const earlyMs = began + bytes / 1000 / megabytesPerSecond - performance.now()
    if (earlyMs > 0) await delay(earlyMs)
    await new Promise(resolve => socket.write(PIECE, resolve))
  }
}

/** Each request is one segment. A number asks for an endless download at that rate, and anything else for `REPLY`. */
const server = createServer({ noDelay: true }, socket => {
  // A download ends with a reset.
  socket.on('error', () => {}).on('data', request => {
    const rate = Number(request.toString('latin1', 0, 16))
    if (rate > 0) void send(socket, rate)
    else socket.write(REPLY)
  })
})
let download = { began: 0, bytes: 0, socket: null as Socket | null }

const methods = {
  async listen (): Promise<number> {
    await once(server.listen(0, '127.0.0.1'), 'listening')
    return (server.address() as AddressInfo).port
  },
  startDownload (port: number, megabytesPerSecond: number): void {
    const onread = { buffer: Buffer.alloc(PIECE.length), callback: (bytes: number) => (download.bytes += bytes) > 0 }
    download = { began: performance.now(), bytes: 0, socket: connect({ host: '127.0.0.1', port, onread }) }
    download.socket?.write(String(megabytesPerSecond))
  },
  /** Returns the megabytes that have arrived, and their rate. */
  endDownload (): { megabytes: number, rate: number } {
    download.socket?.resetAndDestroy()
    return { megabytes: download.bytes / 1e6, rate: download.bytes / 1000 / (performance.now() - download.began) }
  }
}
export type OriginMethods = typeof methods
serve(methods)
