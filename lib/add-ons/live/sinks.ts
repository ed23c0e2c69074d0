import type { ServerResponse } from 'node:http'
import { unrefTimer } from '../../base/env.ts'

/** One HTTP response. */
export interface Sink {
  /** Call it once, first. Any status but 200 has no body. */
  start (status: number): void
  /** Returns false on backpressure; `onDrain` follows. */
  write (bytes: Uint8Array): boolean
  end (): void
  onDrain: () => void
}

/** How long a client may take to read the end of its stream. */
const LINGER_MS = 1000

function headersOf (status: number): Record<string, string> {
  // `no-transform` and `x-accel-buffering` keep compression middleware and nginx from buffering events.
  const always = { 'cache-control': 'no-store, no-transform', 'x-content-type-options': 'nosniff' }
  if (status === 200) return { ...always, 'content-type': 'text/event-stream', 'x-accel-buffering': 'no' }
  if (status === 429 || status === 503) return { ...always, 'retry-after': '5' }
  return status === 405 ? { ...always, allow: 'GET, HEAD' } : always
}

/** The required subset of a Fastify reply. */
export interface Reply {
  readonly raw: ServerResponse
  getHeaders (): Record<string, string | number | string[] | undefined>
  hijack (): unknown
}

/** Takes the response over from Fastify, with the headers that its plugins have set. */
export function hijack (reply: Reply): ServerResponse {
  for (const [name, value] of Object.entries(reply.getHeaders())) {
    if (value !== undefined) reply.raw.setHeader(name, value)
  }
  reply.hijack()
  return reply.raw
}

export function nodeSink (response: ServerResponse, onGone: () => void): Sink {
  const { httpVersionMajor, socket } = response.req
  const sink: Sink = {
    start (status) {
      // The application, or its middleware, may answer or end the response at any time.
      if (response.headersSent) return onGone()
      // Else `server.close()` would wait for the connection of an ended stream to time out.
      if (httpVersionMajor === 1) response.setHeader('connection', 'close')
      response.writeHead(status, headersOf(status))
    },
    write (bytes) {
      if (response.writableEnded) return false
      const hasRoom = response.write(bytes)
      // Compression middleware adds `flush()`.
      ;(response as { flush?: () => void }).flush?.()
      return hasRoom
    },
    end () {
      response.end()
      unrefTimer(setTimeout(() => { if (!response.writableFinished) response.destroy() }, LINGER_MS))
    },
    onDrain () {}
  }
  response.on('drain', () => { sink.onDrain() }).on('close', onGone)
  // The client may have left while the application authenticated it.
  if (socket.destroyed) onGone()
  return sink
}

export function fetchSink (respond: (response: Response) => void, onGone: () => void): Sink {
  let controller: ReadableStreamDefaultController<Uint8Array> | null = null
  const sink: Sink = {
    start (status) {
      const body = status !== 200
        ? null
        : new ReadableStream<Uint8Array>({
          start (given) { controller = given },
          pull () { sink.onDrain() },
          cancel () {
            controller = null
            onGone()
          }
        })
      respond(new Response(body, { status, headers: headersOf(status) }))
    },
    write (bytes) {
      controller?.enqueue(bytes)
      return (controller?.desiredSize ?? 0) > 0
    },
    end () { controller?.close() },
    onDrain () {}
  }
  return sink
}
