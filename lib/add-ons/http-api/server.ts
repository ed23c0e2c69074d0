import type { IncomingMessage, ServerResponse } from 'node:http'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { apiStatusOf } from '../../base/http-status.ts'
import { onAbort } from '../../base/wait.ts'
import { readBudgetOf } from '../serve/read-budget.ts'
import type { ValueSizes } from '../serve/value-sizes.ts'
import { valueSizesOf } from '../serve/value-sizes.ts'
import { readBody } from './body.ts'
import { conflictKeyOf } from './conflict-key.ts'
import type { Caller } from './data-tokens.ts'
import type { AdminNode, Job, Lines } from './job.ts'
import { detailsOf } from './job.ts'
import type { Failure, FailureDetails, RouteName } from './protocol.ts'
import { adminLimits, CONTENT_TYPE, TOKEN_HEADER } from './protocol.ts'
import { IdleReaders } from './range-reader.ts'
import { ReadLimiter } from './read-limiter.ts'
import type { Sink } from './reply.ts'
import { JSON_TYPE, refuse, Reply, BufferedReply } from './reply.ts'
import { MemoryPool, RequestMemory } from './request-memory.ts'
import { dataRoutes, routes } from './routes.ts'
import { Scope } from './scope.ts'

const REVOKED = 'The token was revoked'

/** Further error codes that imply no effect, although they carry no `outcome`. */
const refusals = new Set<unknown>([codes.notMember, 'LEVEL_DATABASE_NOT_OPEN'])

/** Authenticates, runs and answers admin requests. */
export class AdminServer {
  readonly #node: AdminNode
  readonly #callerOf: (token: unknown) => Caller | null
  readonly #limiters = new WeakMap<Caller, ReadLimiter>()
  readonly #idle = new IdleReaders()
  readonly #pool = new MemoryPool()
  readonly #sizes: ValueSizes

  constructor (node: AdminNode, callerOf: (token: unknown) => Caller | null) {
    this.#node = node
    this.#callerOf = callerOf
    this.#sizes = valueSizesOf(node.kernel)
  }

  /** Never rejects. Without a token that allows the route, the body is not looked at. */
  async serve (name: string, request: IncomingMessage, response: ServerResponse): Promise<void> {
    const format = new URLSearchParams(request.url?.split('?')[1]).get('reply')
    const deny = (status: number, code: string, message: string, details?: FailureDetails): void => {
      refuse(response, status, { code, message, ...details }, format === 'json' ? JSON_TYPE : CONTENT_TYPE)
    }
    const from = request.socket.remoteAddress ?? ''
    // Each text is logged once, so that strangers cannot fill the log.
    const warn = (event: string, text: string): void => {
      this.#node.kernel.warn(text, { event, from, code: codes.unauthorized })
    }
    const caller = this.#callerOf(request.headers[TOKEN_HEADER])
    if (caller === null) {
      warn('refused-token', 'An admin request with a missing or wrong token was refused')
      return deny(401, codes.unauthorized, 'The token is missing or wrong')
    }
    if (!Object.hasOwn(routes, name)) return deny(404, codes.notSupported, 'This node has no such admin route')
    const needed = dataRoutes[name as RouteName] ?? 'admin'
    if (caller.rights !== 'admin' && caller.rights !== needed && needed !== 'read') {
      warn('refused-route', 'A request that its data token does not allow was refused')
      const why = needed === 'admin' ? 'This route needs the admin token' : 'This token allows only reading'
      return deny(403, codes.unauthorized, why)
    }
    if (request.method !== 'POST') return deny(405, codes.protocol, 'Only POST')
    if (format !== null && format !== 'json') return deny(400, codes.protocol, "The parameter 'reply' must be json")
    const limit = caller.rights === 'admin' ? adminLimits.requests : adminLimits.dataRequests
    if (caller.requests >= limit) {
      return deny(429, codes.queueFull, `This node is serving ${limit} admin requests already for this token`)
    }
    caller.requests++
    const memory = new RequestMemory(caller, this.#pool)
    const gone = new AbortController()
    response.once('close', () => { if (!response.headersSent) gone.abort() })
    try {
      const job = await readBody(request, memory, gone.signal, body =>
        routes[name as RouteName](this.#node, body, new Scope(memory, caller.root), caller.rights))
      if (caller.revoked.aborted) return deny(401, codes.unauthorized, REVOKED)
      const { collection } = job
      if (format !== null && collection === null) return deny(400, codes.protocol, 'This route replies only with lines')
      const reply = format === null
        ? new Reply(response, memory)
        : new BufferedReply(response, memory, collection ?? undefined)
      await this.#run(name, job, caller, from, reply, memory)
    } catch (error) {
      // Release the discarded body's memory now, since the upload may take long.
      memory.close()
      const { code, message } = failureOf(error as ReplicatorError)
      deny(apiStatusOf(code) ?? 400, code, message, detailsOf(error as Error))
    } finally {
      caller.requests--
      // The end of the reply stays in memory until the client has read it.
      if (response.destroyed || request.socket.destroyed) memory.close()
      else response.once('close', () => { memory.close() })
    }
  }

  async #run (name: string, job: Job, caller: Caller, from: string, reply: Sink, memory: RequestMemory): Promise<void> {
    const { change, isAlwaysLogged = false, run } = job
    const stop = new AbortController()
    const signal = AbortSignal.any([reply.signal, stop.signal])
    const unlisten = onAbort(caller.revoked, () => { stop.abort(new ReplicatorError(codes.unauthorized, REVOKED)) })
    // Data tokens' writes are application traffic, and are not logged by default.
    const log = (text: string): void => { if (caller.rights === 'admin' || isAlwaysLogged) this.#node.kernel.log(text) }
    let isBegun = false
    try {
      // Log first, so that a crash leaves no change unlogged.
      if (change !== undefined) log(`admin ${name} ${JSON.stringify({ from, ...change })}`)
      // Mutating routes choose their own abort points, as `clear` does between batches.
      const running = run(signal, this.#limiterOf(caller).readsOf(memory, signal, change === undefined))
      if (running instanceof Promise) return reply.end({ end: await running })
      // Run as a task, so that a shutdown ends the stream and the HTTP server can close.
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
      const { code, message } = failureOf(error)
      const details = detailsOf(error)
      if (change === undefined) return reply.end({ error: { code, message, ...details } }, isRefusal(error))
      const outcome = isBegun || stop.signal.aborted ? 'unknown' : outcomeOf(error)
      log(`admin ${name} failed ${JSON.stringify({ from, code, outcome })}`)
      const given = code === codes.condition && details === undefined ? error.key : undefined
      const key = (code === codes.conflict ? conflictKeyOf(error, caller.root) : given) as Failure['key']
      reply.end({ error: { code, message, outcome, key, ...details } }, isRefusal(error))
    } finally {
      unlisten()
    }
  }

  #limiterOf (caller: Caller): ReadLimiter {
    const limiter = this.#limiters.get(caller) ??
      new ReadLimiter(readBudgetOf(this.#node.kernel), this.#sizes, this.#idle, caller)
    this.#limiters.set(caller, limiter)
    return limiter
  }
}

/** Whether the request itself is invalid, so that no retry could succeed. */
function isRefusal (error: ReplicatorError): boolean {
  return error instanceof TypeError || error instanceof RangeError || apiStatusOf(error.code) === 400
}

/** Gives a code also to the errors that have none, such as those of wrong arguments. */
function failureOf (error: ReplicatorError): { code: string, message: string } {
  const { code, message } = error
  if (typeof code === 'string') return { code, message }
  return { code: isRefusal(error) ? codes.protocol : codes.internal, message }
}

function outcomeOf (error: ReplicatorError): Failure['outcome'] {
  const isRefused = refusals.has(error.code) || isRefusal(error)
  return error.outcome ?? (isRefused ? 'aborted' : 'unknown')
}

async function pump (lines: Lines, send: (lines: object[]) => Promise<void>): Promise<object> {
  try {
    for (;;) {
      const { done, value } = await lines.next()
      if (done === true) return value
      await send(value)
      // The lines are no longer charged, but suspended generators still refer to the array.
      value.length = 0
    }
  } finally {
    await lines.return({})
  }
}
