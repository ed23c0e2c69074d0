import http from 'node:http'
import https from 'node:https'
import type { Socket } from 'node:net'
import { Duplex } from 'node:stream'
import type { ConnectionOptions } from 'node:tls'
import { directAgent } from '../direct-agent.ts'

type Callback = (error?: Error | null) => void

interface Target {
  readonly host: string
  readonly port: number
  readonly path: string
}

/** The value of the header `Upgrade`. */
export const PROTOCOL = 'quorum-level'

const HTTPS_ADVICE = 'If that server expects HTTPS, use httpTransport({ https: true })'

/**
 * The dialler's end of an HTTP upgrade. It exists before the answer has arrived, so that destroying it cancels the
 * request, and the dialler's own timeout applies. Writes wait for the upgrade.
 */
export class UpgradeStream extends Duplex {
  /** As on a socket: true until the event `connect`. */
  connecting = true
  readonly #request: http.ClientRequest
  #socket: Socket | null = null

  constructor (target: Target, tls: ConnectionOptions | null) {
    super({ allowHalfOpen: false })
    const headers = { Connection: 'Upgrade', Upgrade: PROTOCOL }
    // The default protocol is that of the global agent, which an application may have replaced.
    const protocol = tls === null ? 'http:' : 'https:'
    const options = { ...target, protocol, headers, agent: directAgent(tls !== null) }
    this.#request = tls === null ? http.request(options) : https.request({ ...tls, ...options })
    // Never removed: a malformed answer can fail the request after its response.
    this.#request.on('error', (error: NodeJS.ErrnoException) => {
      // A TLS server hangs up on plain text.
      const mayNeedTls = tls === null && error.code === 'ECONNRESET'
      this.destroy(mayNeedTls ? Object.assign(error, { advice: HTTPS_ADVICE }) : error)
    })
    this.#request.on('response', response => { this.destroy(statusError(response, tls !== null)) })
    this.#request.on('upgrade', (response, socket, head) => { this.#onUpgrade(response, socket, head) })
    this.#request.end()
  }

  override _read (): void {
    this.#socket?.resume()
  }

  override _writev (chunks: Array<{ chunk: Uint8Array }>, callback: Callback): void {
    this.#withSocket(socket => {
      socket.cork()
      for (const [i, { chunk }] of chunks.entries()) {
        socket.write(chunk, i === chunks.length - 1 ? callback : undefined)
      }
      socket.uncork()
    })
  }

  override _final (callback: Callback): void {
    this.#withSocket(socket => {
      socket.end()
      callback()
    })
  }

  override _destroy (error: Error | null, callback: Callback): void {
    this.#request.destroy()
    this.#socket?.destroy()
    callback(error)
  }

  #withSocket (use: (socket: Socket) => void): void {
    if (this.#socket === null) this.once('connect', () => { this.#withSocket(use) })
    else use(this.#socket)
  }

  #onUpgrade ({ headers }: http.IncomingMessage, socket: Socket, head: Buffer): void {
    this.#socket = socket
    socket.on('error', error => { this.destroy(error) })
    if (headers.upgrade?.toLowerCase() !== PROTOCOL) {
      this.destroy(new Error('the HTTP server has switched to another protocol'))
      return
    }
    socket.setNoDelay(true)
    socket.unshift(head)
    socket.on('data', chunk => { if (!this.push(chunk)) socket.pause() })
    socket.on('end', () => { this.push(null) })
    this.connecting = false
    this.emit('connect')
  }
}

function statusError ({ statusCode = 0 }: http.IncomingMessage, isSecure: boolean): Error {
  const message = `HTTP status ${statusCode}, and no upgrade. ${adviceFor(statusCode, isSecure)}`
  return Object.assign(new Error(message), { statusCode })
}

function adviceFor (statusCode: number, isSecure: boolean): string {
  if (statusCode >= 500) return 'Is the node behind that server running?'
  if (statusCode >= 300 && statusCode < 400) {
    const remedy = isSecure ? 'Give the final address and path' : `${HTTPS_ADVICE} and its HTTPS port`
    return `Nodes follow no redirects. ${remedy}`
  }
  const advice = 'Does that server call attach(), and does each proxy forward this path and the header Upgrade?'
  // nginx and Caddy answer plain text on an HTTPS port with 400.
  return statusCode === 400 && !isSecure ? `${advice} ${HTTPS_ADVICE}` : advice
}
