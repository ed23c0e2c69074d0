import type { IncomingMessage, ServerResponse } from 'node:http'
import { codes, ReplicatorError } from '../../../base/errors.ts'
import type { AdminNode, Job, Lines } from './job.ts'
import { hasMoreValues } from './json-size.ts'
import type { Failure, RouteName } from './protocol.ts'
import { adminLimits, TOKEN_HEADER } from './protocol.ts'
import { refuse, Reply } from './reply.ts'
import { routes } from './routes.ts'

/** An entry with base64 and a TTL has six JSON values. */
const VALUES_PER_ITEM = 16

/** With these, a call has had no effect, although its error has no `outcome`. */
const refusals = new Set<unknown>([
  codes.changeRefused, codes.notMember, codes.notSupported, 'LEVEL_HOOK_ERROR', 'LEVEL_DATABASE_NOT_OPEN'
])

/** Takes a request from its token to the last line of its reply. */
export class AdminServer {
  readonly #node: AdminNode
  readonly #isToken: (given: unknown) => boolean
  #requests = 0

  constructor (node: AdminNode, isToken: (given: unknown) => boolean) {
    this.#node = node
    this.#isToken = isToken
  }

  /** Never rejects. Without the token, nothing else of the request is looked at. */
  async serve (name: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
    if (!this.#isToken(request.headers[TOKEN_HEADER])) {
      // Once, so that strangers cannot fill the log.
      this.#node.kernel.warn('An admin request with a missing or wrong token was refused')
      return refuse(response, 401, { code: codes.unauthorized, message: 'The admin token is missing or wrong' })
    }
    if (!Object.hasOwn(routes, name)) {
      return refuse(response, 404, { code: codes.notSupported, message: 'This node has no such admin route' })
    }
    if (request.method !== 'POST') return refuse(response, 405, { code: codes.protocol, message: 'Only POST' })
    if (this.#requests >= adminLimits.requests) {
      const message = `This node is serving ${adminLimits.requests} admin requests already`
      return refuse(response, 429, { code: codes.queueFull, message })
    }
    this.#requests++
    try {
      const job = routes[name as RouteName](this.#node, await readBody(request))
      await this.#run(name, job, request.socket.remoteAddress ?? '', new Reply(response))
    } catch (error) {
      const { code, message } = error as ReplicatorError
      refuse(response, code === codes.tooLarge ? 413 : 400, { code, message })
    } finally {
      this.#requests--
    }
  }

  async #run (name: string, { change, run }: Job, from: string, reply: Reply): Promise<void> {
    const { kernel } = this.#node
    const stop = new AbortController()
    const signal = AbortSignal.any([reply.signal, stop.signal])
    let isBegun = false
    try {
      // First, so that a crash leaves no change without its line.
      if (change !== undefined) kernel.log(`admin ${name} ${JSON.stringify({ from, ...change })}`)
      const running = run(signal)
      if (running instanceof Promise) return reply.end({ end: await running })
      // As a task, a stream ends when a shutdown begins, instead of keeping the HTTP server from closing.
      const end = await this.#node.replicator.task(async closing => {
        closing.addEventListener('abort', () => { stop.abort(closing.reason) })
        return await pump(running, async lines => {
          isBegun = true
          await reply.send(lines, signal)
        })
      })
      reply.end({ end })
    } catch (thrown) {
      const error = (stop.signal.aborted ? stop.signal.reason : thrown) as ReplicatorError
      const { code, message } = error
      if (change === undefined) return reply.end({ error: { code, message } })
      const outcome = isBegun || stop.signal.aborted ? 'unknown' : outcomeOf(error)
      kernel.log(`admin ${name} failed ${JSON.stringify({ from, code, outcome })}`)
      reply.end({ error: { code, message, outcome } })
    }
  }
}

function outcomeOf (error: ReplicatorError): Failure['outcome'] {
  const isRefused = refusals.has(error.code) || error instanceof TypeError || error instanceof RangeError
  return error.outcome ?? (isRefused ? 'aborted' : 'unknown')
}

async function pump (lines: Lines, send: (lines: string) => Promise<void>): Promise<object> {
  try {
    for (;;) {
      const { done, value } = await lines.next()
      if (done === true) return value
      await send(value)
    }
  } finally {
    await lines.return({})
  }
}

async function readBody (request: IncomingMessage): Promise<unknown> {
  const assertFits = (bytes: number): void => {
    if (bytes <= adminLimits.requestBytes) return
    throw new ReplicatorError(codes.tooLarge, `An admin request has at most ${adminLimits.requestBytes} bytes`)
  }
  assertFits(Number(request.headers['content-length'] ?? 0))
  if (request.readableDidRead) {
    throw new ReplicatorError(codes.protocol, 'The server has read the body already: put the monitor before its parser')
  }
  const chunks: Buffer[] = []
  let bytes = 0
  const stalled = setTimeout(() => { request.destroy() }, adminLimits.stallMs).unref()
  try {
    for await (const chunk of request.iterator({ destroyOnReturn: false }) as AsyncIterable<Buffer>) {
      assertFits(bytes += chunk.length)
      chunks.push(chunk)
    }
  } finally {
    clearTimeout(stalled)
  }
  const body = Buffer.concat(chunks)
  if (hasMoreValues(body, VALUES_PER_ITEM * adminLimits.items)) {
    throw new ReplicatorError(codes.tooLarge, `An admin request has at most ${adminLimits.items} items`)
  }
  try {
    return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(body) || '{}')
  } catch {
    throw new ReplicatorError(codes.protocol, 'The body of the request is not JSON')
  }
}
