import { once } from 'node:events'
import type { ServerResponse } from 'node:http'
import { unrefTimer } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { apiStatusOf } from '../../base/http-status.ts'
import { replyEarly } from '../monitor/early-reply.ts'
import type { Collection } from './job.ts'
import { jsonPieces, sizeOf } from './json-pieces.ts'
import type { Failure } from './protocol.ts'
import { adminLimits, CONTENT_TYPE } from './protocol.ts'
import type { RequestMemory } from './request-memory.ts'

export const JSON_TYPE = 'application/json'
/** Short items are joined up to this length, since each `Buffer` takes memory beside its content. */
const JOINED_LENGTH = 2048
/** Lines are encoded eagerly if content is less than this fraction of their memory. */
const CONTENT_SHARE_MIN = 0.9
const NEWLINE = 0x0a

const headers = {
  'content-type': CONTENT_TYPE,
  'cache-control': 'no-store, no-transform',
  'x-content-type-options': 'nosniff',
  // Otherwise nginx buffers the lines of `watch`.
  'x-accel-buffering': 'no'
}

/** The headers that HTTP requires with a status. */
const requiredHeaders: Readonly<Record<number, object>> = {
  401: { 'www-authenticate': 'Quorum-Level-Token' },
  405: { allow: 'POST' }
}

/** Answers a request that has had no effect. */
export function refuse (response: ServerResponse, status: number, error: Failure, type = CONTENT_TYPE): void {
  // The host server may already have sent a timeout response.
  if (response.headersSent) return
  const body = `${JSON.stringify({ error })}\n`
  replyEarly(response, status, { ...headers, 'content-type': type, ...requiredHeaders[status] }, body)
}

export type LastLine = { end: object } | { error: Failure }

/** Receives a job's reply lines, and charges buffered ones to the request. */
export interface Sink {
  /** Aborts when the client has gone. */
  readonly signal: AbortSignal
  /** Sends `lines`, and may empty the array. */
  send (lines: object[], signal: AbortSignal): Promise<void>
  /** `isRefusal`: the request is invalid, so a retry would fail too. */
  end (last: LastLine, isRefusal?: boolean): void
}

/** For `?reply=json`: one JSON object, sent at the end, so that the HTTP status reflects the outcome. */
export class BufferedReply implements Sink {
  readonly #response: ServerResponse
  readonly #memory: RequestMemory
  readonly #collection: Collection | undefined
  readonly #gone = new AbortController()
  /** The encoded items so far, each followed by a comma. */
  readonly #pieces: Buffer[] = []
  /** The text that follows `#pieces`. */
  #tail = ''
  #length = 0

  constructor (response: ServerResponse, memory: RequestMemory, collection?: Collection) {
    this.#response = response
    this.#memory = memory
    this.#collection = collection
    response.once('close', () => { this.#gone.abort() })
    if (response.destroyed) this.#gone.abort()
  }

  get signal (): AbortSignal { return this.#gone.signal }

  async send (lines: readonly object[], signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    const { field, itemOf } = this.#collection ?? {}
    if (field === null) return
    for (const piece of jsonPieces(itemOf === undefined ? lines : lines.map(itemOf), ',')) {
      if ((this.#length += piece.length) > adminLimits.wholeReplyLength) {
        throw new ReplicatorError(codes.tooLarge, 'The reply is too large for one object: ask for less, or for lines')
      }
      this.#memory.add(Buffer.byteLength(piece))
      if ((this.#tail += piece).length >= JOINED_LENGTH) this.#flushTail()
    }
  }

  #flushTail (): void {
    if (this.#tail !== '') this.#pieces.push(Buffer.from(this.#tail))
    this.#tail = ''
  }

  end (last: LastLine, isRefusal = false): void {
    if (this.#response.headersSent || this.#response.destroyed) return
    const status = 'end' in last ? 200 : apiStatusOf(last.error.code) ?? (isRefusal ? 400 : 503)
    this.#flushTail()
    const items = this.#pieces.splice(0)
    const { field = items.length > 0 ? 'lines' : null } = this.#collection ?? {}
    const fields = encodeLast('end' in last ? last.end : last, this.#memory)
    const body = 'error' in last || field === null ? [fields] : withArray(fields, field, items)
    const length = body.reduce((sum, piece) => sum + piece.length, 0)
    this.#response.writeHead(status, {
      ...headers, 'content-type': JSON_TYPE, 'content-length': length, ...requiredHeaders[status]
    })
    finish(this.#response, body)
  }
}

/** Puts an array in front of the fields of an encoded object. Each of its items ends with a comma. */
function withArray (object: Buffer, field: string, items: Buffer[]): Buffer[] {
  const isEmpty = object.toString('utf8', 0, 2) === '{}'
  return [
    Buffer.from(`{"${field}":[`),
    ...items.map((piece, i) => i === items.length - 1 ? piece.subarray(0, -1) : piece),
    Buffer.from(isEmpty ? ']' : '],'),
    object.subarray(1)
  ]
}

function encodeLast (last: object, memory: RequestMemory): Buffer {
  const line = Buffer.concat(Array.from(jsonPieces([last], '\n'), piece => Buffer.from(piece)))
  memory.hold(line.length)
  return line
}

/** Ends a reply, and closes its connection if the client leaves it unread. */
function finish (response: ServerResponse, pieces: Buffer[]): void {
  for (const piece of pieces.slice(0, -1)) response.write(piece)
  response.end(pieces.at(-1))
  const stalled = unrefTimer(setTimeout(() => { response.destroy() }, adminLimits.stallMs))
  response.once('close', () => { clearTimeout(stalled) })
}

/** Streams reply lines, with backpressure. */
export class Reply implements Sink {
  readonly #response: ServerResponse
  readonly #memory: RequestMemory
  readonly #gone = new AbortController()
  readonly #heartbeat: NodeJS.Timeout
  /** Whether a line is partly sent, so nothing may be interleaved. */
  #isWithinLine = false

  constructor (response: ServerResponse, memory: RequestMemory) {
    this.#response = response
    this.#memory = memory
    response.writeHead(200, headers).flushHeaders()
    response.socket?.setKeepAlive(true, adminLimits.heartbeatMs)
    response.once('close', () => { this.#gone.abort() })
    if (response.destroyed) this.#gone.abort()
    this.#heartbeat = unrefTimer(setInterval(() => {
      if (this.#isOpen && !this.#isWithinLine && !response.writableNeedDrain) response.write('\n')
    }, adminLimits.heartbeatMs))
  }

  get signal (): AbortSignal { return this.#gone.signal }

  get #isOpen (): boolean { return !this.#response.writableEnded && !this.#response.destroyed }

  async send (lines: object[], signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    const { pieces, bytes } = this.#charge(lines)
    for (const piece of pieces) {
      if (!this.#isOpen) throw new ReplicatorError(codes.connectionLost, 'The client has gone')
      this.#isWithinLine = typeof piece === 'string' ? !piece.endsWith('\n') : piece.at(-1) !== NEWLINE
      if (this.#response.write(piece)) continue
      const unsent = typeof piece === 'string' ? sizeOf(piece) : 0
      this.#memory.hold(unsent)
      const stalled = unrefTimer(setTimeout(() => { this.#response.destroy() }, adminLimits.stallMs))
      await once(this.#response, 'drain', { signal }).finally(() => { clearTimeout(stalled) })
      this.#memory.release(unsent)
    }
    this.#memory.release(bytes)
  }

  /** Encodes many small values immediately, since they take less memory as JSON. Other lines are encoded lazily. */
  #charge (lines: object[]): { pieces: Iterable<string | Buffer>, bytes: number } {
    const size = sizeOf(lines)
    if (size <= adminLimits.smallRequestBytes || sizeOf(lines, 0) >= CONTENT_SHARE_MIN * size) {
      this.#memory.add(size)
      return { pieces: jsonPieces(lines, '\n'), bytes: size }
    }
    const pieces = Array.from(jsonPieces(lines.splice(0), '\n'), piece => {
      this.#memory.add(Buffer.byteLength(piece))
      return Buffer.from(piece)
    })
    return { pieces, bytes: pieces.reduce((sum, { length }) => sum + length, 0) }
  }

  end (last: LastLine): void {
    clearInterval(this.#heartbeat)
    if (!this.#isOpen) return
    // A client that does not read must not hold up a server that closes.
    if ('error' in last && (this.#isWithinLine || this.#response.writableNeedDrain)) this.#response.destroy()
    else finish(this.#response, [encodeLast(last, this.#memory)])
  }
}
