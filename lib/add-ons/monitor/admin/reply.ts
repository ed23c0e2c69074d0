import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import { codes, ReplicatorError } from '../../../base/errors.ts'
import { line } from './job.ts'
import type { Failure } from './protocol.ts'
import { adminLimits, CONTENT_TYPE } from './protocol.ts'

const headers = {
  'content-type': CONTENT_TYPE,
  'cache-control': 'no-store, no-transform',
  'x-content-type-options': 'nosniff',
  // Else nginx holds back the lines of a watch.
  'x-accel-buffering': 'no'
}

/** The headers that HTTP requires with a status. */
const requiredHeaders: Readonly<Record<number, object>> = {
  401: { 'www-authenticate': 'Quorum-Level-Token' },
  405: { allow: 'POST' }
}

/** Answers a request that has had no effect. The connection ends, so that its body need not be read. */
export function refuse (response: ServerResponse, status: number, error: Failure): void {
  // The server may have given up waiting, and answered by itself.
  if (response.headersSent) return
  response.writeHead(status, { ...headers, connection: 'close', ...requiredHeaders[status] })
  response.end(line({ error }))
}

/** The lines of a reply, as fast as the client reads them. */
export class Reply {
  readonly #response: ServerResponse
  readonly #gone = new AbortController()
  readonly #heartbeat: NodeJS.Timeout

  constructor (response: ServerResponse) {
    this.#response = response
    response.writeHead(200, headers).flushHeaders()
    response.socket?.setKeepAlive(true, adminLimits.heartbeatMs)
    response.once('close', () => { this.#gone.abort() })
    if (response.destroyed) this.#gone.abort()
    this.#heartbeat = setInterval(() => {
      if (this.#isOpen && !response.writableNeedDrain) response.write('\n')
    }, adminLimits.heartbeatMs).unref()
  }

  /** Aborts when the client has gone. */
  get signal (): AbortSignal { return this.#gone.signal }

  get #isOpen (): boolean { return !this.#response.writableEnded && !this.#response.destroyed }

  async send (lines: string, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    if (!this.#isOpen) throw new ReplicatorError(codes.connectionLost, 'The client has gone')
    if (this.#response.write(lines)) return
    const stalled = setTimeout(() => { this.#response.destroy() }, adminLimits.stallMs).unref()
    await once(this.#response, 'drain', { signal }).finally(() => { clearTimeout(stalled) })
  }

  end (last: { end: object } | { error: Failure }): void {
    clearInterval(this.#heartbeat)
    if (!this.#isOpen) return
    // A client that does not read must not hold up a server that closes.
    if ('error' in last && this.#response.writableNeedDrain) this.#response.destroy()
    else this.#response.end(line(last))
  }
}
