import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import { codes, ReplicatorError } from '../../../base/errors.ts'
import { line } from './job.ts'
import type { Failure } from './protocol.ts'
import { adminLimits, CONTENT_TYPE } from './protocol.ts'
import type { RequestMemory } from './request-memory.ts'

export const JSON_TYPE = 'application/json'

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
export function refuse (response: ServerResponse, status: number, error: Failure, type = CONTENT_TYPE): void {
  // The server may have given up waiting, and answered by itself.
  if (response.headersSent) return
  response.writeHead(status, { ...headers, 'content-type': type, connection: 'close', ...requiredHeaders[status] })
  response.end(line({ error }))
}

export type Last = { end: object } | { error: Failure }

/** Where the lines of a job go. */
export interface Sink {
  /** Aborts when the client has gone. */
  readonly signal: AbortSignal
  send (lines: string, signal: AbortSignal): Promise<void>
  /** `isRefusal`: the error is that of the request, and would come again. */
  end (last: Last, isRefusal?: boolean): void
}

/** The status of a whole reply, by the code of its error. */
export const statuses: Readonly<Record<string, number>> = {
  [codes.unauthorized]: 401,
  [codes.condition]: 409,
  [codes.keyReused]: 409,
  [codes.tooLarge]: 413,
  [codes.queueFull]: 429
}

/** For `?reply=json`: one JSON object, sent when the job has ended, so that the status tells how. */
export class WholeReply implements Sink {
  readonly #response: ServerResponse
  readonly #memory: RequestMemory
  readonly #fieldsOf: (lines: unknown[]) => object
  readonly #gone = new AbortController()
  #lines = ''

  constructor (
    response: ServerResponse, memory: RequestMemory,
    fieldsOf = (lines: unknown[]): object => lines.length > 0 ? { lines } : {}
  ) {
    this.#response = response
    this.#memory = memory
    this.#fieldsOf = fieldsOf
    response.once('close', () => { this.#gone.abort() })
    if (response.destroyed) this.#gone.abort()
  }

  get signal (): AbortSignal { return this.#gone.signal }

  async send (lines: string, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    this.#memory.add(lines.length)
    if ((this.#lines += lines).length <= adminLimits.wholeReplyLength) return
    throw new ReplicatorError(codes.tooLarge, 'The reply is too large for one object: ask for less, or for lines')
  }

  end (last: Last, isRefusal = false): void {
    if (this.#response.headersSent || this.#response.destroyed) return
    const status = 'end' in last ? 200 : statuses[last.error.code ?? ''] ?? (isRefusal ? 400 : 503)
    const lines = (): unknown[] => this.#lines.split('\n').slice(0, -1).map(text => JSON.parse(text))
    const body = line('end' in last ? { ...this.#fieldsOf(lines()), ...last.end } : last)
    this.#response.writeHead(status, {
      ...headers, 'content-type': JSON_TYPE, 'content-length': Buffer.byteLength(body), ...requiredHeaders[status]
    }).end(body)
    this.#lines = ''
    const stalled = setTimeout(() => { this.#response.destroy() }, adminLimits.stallMs).unref()
    this.#response.once('close', () => { clearTimeout(stalled) })
  }
}

/** The lines of a reply, as fast as the client reads them. */
export class Reply implements Sink {
  readonly #response: ServerResponse
  readonly #memory: RequestMemory
  readonly #gone = new AbortController()
  readonly #heartbeat: NodeJS.Timeout

  constructor (response: ServerResponse, memory: RequestMemory) {
    this.#response = response
    this.#memory = memory
    response.writeHead(200, headers).flushHeaders()
    response.socket?.setKeepAlive(true, adminLimits.heartbeatMs)
    response.once('close', () => { this.#gone.abort() })
    if (response.destroyed) this.#gone.abort()
    this.#heartbeat = setInterval(() => {
      if (this.#isOpen && !response.writableNeedDrain) response.write('\n')
    }, adminLimits.heartbeatMs).unref()
  }

  get signal (): AbortSignal { return this.#gone.signal }

  get #isOpen (): boolean { return !this.#response.writableEnded && !this.#response.destroyed }

  async send (lines: string, signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    if (!this.#isOpen) throw new ReplicatorError(codes.connectionLost, 'The client has gone')
    this.#memory.add(lines.length)
    if (!this.#response.write(lines)) {
      const stalled = setTimeout(() => { this.#response.destroy() }, adminLimits.stallMs).unref()
      await once(this.#response, 'drain', { signal }).finally(() => { clearTimeout(stalled) })
    }
    this.#memory.release(lines.length)
  }

  end (last: Last): void {
    clearInterval(this.#heartbeat)
    if (!this.#isOpen) return
    // A client that does not read must not hold up a server that closes.
    if ('error' in last && this.#response.writableNeedDrain) this.#response.destroy()
    else this.#response.end(line(last))
  }
}
