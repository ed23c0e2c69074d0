import type { IncomingMessage } from 'node:http'
import type { Call, Claim, Push } from './format.ts'
import { PUSH_BYTES_MAX, PUSH_MUTATIONS_MAX } from './format.ts'
import type { OriginSettings } from './origins.ts'
import { isAllowedOrigin } from './origins.ts'

/** A request of `node:http`, Express or Fastify. */
export type NodeRequest = Pick<IncomingMessage, 'method' | 'headers'> & { readonly body?: unknown }

export interface HttpRequest {
  readonly method: string | undefined
  header (name: string): unknown
  /** Resolves with the body as JSON text, or with null if it is too large. */
  text (): Promise<string | null>
}

/** Middleware has read the body of a push, and has not left it where `live()` looks. */
export class ConsumedBodyError extends TypeError {
  constructor (remedy: string) {
    super(`Other middleware has consumed the body of a push. Put the route before it, or ${remedy}`)
  }
}

export function fromNode (request: NodeRequest): HttpRequest {
  const { method, headers } = request
  return {
    method,
    header: name => headers[name],
    async text () {
      const raw = request as IncomingMessage
      // Destroying the request would also destroy the socket, before the status is sent.
      if (raw.readable && !raw.readableDidRead) return await readText(raw.iterator({ destroyOnReturn: false }))
      // A body parser has consumed the stream.
      const { body } = request
      if (body === undefined && !raw.readableAborted && headers['content-length'] !== '0') {
        throw new ConsumedBodyError("set 'body' of the request for serve(); in Koa, ctx.req.body = ctx.request.body")
      }
      return await readText([Buffer.isBuffer(body) ? body : typeof body === 'string' ? body : JSON.stringify(body)])
    }
  }
}

export function fromFetch (request: Request): HttpRequest {
  return {
    method: request.method,
    header: name => request.headers.get(name) ?? (name === 'host' ? new URL(request.url).host : null),
    async text () {
      if (request.bodyUsed || request.body?.locked === true) {
        throw new ConsumedBodyError('give response() a request.clone() that was made before')
      }
      return await readText(request.body as AsyncIterable<Uint8Array> | null ?? [])
    }
  }
}

/** The device whose progress the page asks for. It is in `Accept`, which needs no CORS rule and no other URL. */
export function watchedDevice (request: HttpRequest): string | undefined {
  return /; *device=([\w-]{1,36})$/.exec(String(request.header('accept')))?.[1]
}

/** Resolves with the push of a POST by `user`, or with the status that refuses it. */
export async function readPush (request: HttpRequest, user: string, settings: OriginSettings): Promise<Push | number> {
  // No form can send this type, and a script of another origin only after a CORS preflight.
  if (!/^application\/json\s*(;|$)/i.test(String(request.header('content-type')))) return 415
  if (!isAllowedOrigin(request.header, settings)) return 403
  let body: unknown
  try {
    const text = await request.text()
    if (text === null) return 413
    body = JSON.parse(text)
  } catch (error) {
    if (error instanceof ConsumedBodyError) throw error
    return 400
  }
  if (!isPush(body)) return 400
  // A mismatch means that another user has logged in since the page made these mutations.
  return body.user === user ? body : 401
}

type Chunk = Uint8Array | string

async function readText (chunks: AsyncIterable<Chunk> | Iterable<Chunk>): Promise<string | null> {
  const parts: Buffer[] = []
  let bytes = 0
  for await (const chunk of chunks) {
    bytes += Buffer.byteLength(chunk)
    if (bytes > PUSH_BYTES_MAX) return null
    parts.push(Buffer.from(chunk))
  }
  return Buffer.concat(parts).toString()
}

function isPush (body: any): body is Push {
  const { user, device, mutations, claim } = body ?? {}
  return typeof user === 'string' && Array.isArray(mutations) && mutations.length <= PUSH_MUTATIONS_MAX &&
    (mutations.length === 0 ? device === null : isId(device)) && (claim === undefined || isClaim(claim)) &&
    mutations.every((each, i) => isCall(each) && each.n > (mutations[i - 1]?.n ?? 0))
}

function isClaim (claim: any): claim is Claim {
  return isId(claim?.device) && Number.isSafeInteger(claim.done) && claim.done >= 0 && Number.isFinite(claim.ageMs)
}

function isCall (call: any): call is Call {
  return Number.isSafeInteger(call?.n) && isId(call.id) && typeof call.name === 'string' &&
    (call.args === undefined || typeof call.args === 'string')
}

function isId (id: unknown): boolean {
  return typeof id === 'string' && /^[\w-]{1,36}$/.test(id)
}
