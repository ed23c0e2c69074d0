import { once } from 'node:events'
import { connect, createServer } from 'node:net'
import type { AddressInfo, Socket } from 'node:net'

const host = '127.0.0.1'

/** Stands before a port on the loopback, and can delay what the server there sends. */
export class DelayProxy {
  delayMs = 0
  readonly #sockets = new Set<Socket>()
  readonly #server

  private constructor (target: number) {
    this.#server = createServer({ noDelay: true }, client => {
      const server = connect({ host, port: target, noDelay: true })
      client.pipe(server)
      server.on('data', chunk => {
        if (this.delayMs === 0) client.write(chunk)
        else setTimeout(() => { client.write(chunk) }, this.delayMs)
      })
      for (const [socket, other] of [[client, server], [server, client]] as const) {
        this.#sockets.add(socket)
        // Peers dial before the server listens, and are killed in the end.
        socket.on('error', () => { other.destroy() }).on('close', () => {
          this.#sockets.delete(socket)
          other.destroy()
        })
      }
    })
  }

  static async before (target: number): Promise<DelayProxy> {
    const proxy = new DelayProxy(target)
    await once(proxy.#server.listen(0, host), 'listening')
    return proxy
  }

  get port (): number { return (this.#server.address() as AddressInfo).port }

  close (): void {
    this.#server.close()
    for (const socket of this.#sockets) socket.destroy()
  }
}
