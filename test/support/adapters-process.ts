/** One node with the adapters below their real libraries: an Express app and a Fastify app. */
import { EventEmitter, once } from 'node:events'
import fastifyCookie from '@fastify/cookie'
import fastifySession from '@fastify/session'
import { ClassicLevel } from 'classic-level'
import express from 'express'
import { rateLimit } from 'express-rate-limit'
import session from 'express-session'
import fastify from 'fastify'
import { Keyv } from 'keyv'
import { Replicator } from '../../index.ts'
import { KeyvStore } from '../../lib/add-ons/adapters/keyv.ts'
import { RateLimitStore } from '../../lib/add-ons/adapters/rate-limit.ts'
import { SessionStore } from '../../lib/add-ons/adapters/session.ts'

export interface Settings {
  directory: string
  peers: number[]
  ports: Record<'node' | 'express' | 'fastify', number>
  limit: number
}

const { directory, peers, ports, limit } = JSON.parse(process.argv[2] ?? '') as Settings
const [host, secret, maxAge] = ['127.0.0.1', 'a secret of at least thirty-two characters', 3_600_000]
process.once('disconnect', () => { process.exit() })

const db = new ClassicLevel(directory)
const replicator = Replicator(db, { host, port: ports.node, peers: peers.map(port => ({ host, port })), minConsensus: 1, writeTimeoutMs: 60_000 })
await replicator.listen({ host, port: ports.node })
let writes = 0
db.on('write', () => { writes++ })

/** A request with `?hold` stays in flight, its session loaded, until `/release`. */
const gate = new EventEmitter()
let held = 0

/** The routes of both apps. Resolves with the body. */
async function act (action: string, query: any, request: { session: any }): Promise<object> {
  const call = (method: string): Promise<void> => new Promise((resolve, reject) => {
    request.session[method]((error: unknown) => { if (error == null) resolve(); else reject(error) })
  })
  if (query.hold !== undefined) {
    held++
    await once(gate, 'open')
    held--
  }
  if (action === 'login') await call('regenerate')
  if (action === 'login') request.session.user = query.user
  if (action === 'add') request.session.cart = (request.session.cart ?? 0) + 1
  if (action === 'reload') await call('reload')
  if (action === 'logout') await call('destroy')
  return { user: request.session?.user, cart: request.session?.cart }
}

const cache = new Keyv(new KeyvStore(replicator))
const limiter = (name: string, timeoutMs?: number, passOnStoreError = false): express.RequestHandler =>
  rateLimit({ windowMs: maxAge, limit, passOnStoreError, message: {}, store: new RateLimitStore(replicator, { name, timeoutMs }) })
const used: express.RequestHandler = (request, response) => { response.json((request as any).rateLimit?.used ?? null) }
const sessions = session({ secret, resave: false, saveUninitialized: false, rolling: true, cookie: { maxAge }, store: new SessionStore(replicator, { session }) })

const app = express()
  .get('/state', (_, response) => { response.json({ writes, held }) })
  .get('/release', (_, response) => { response.json(gate.emit('open')) })
  .get('/cache/:key', async (request, response) => { response.json(await cache.get(request.params.key) ?? null) })
  .get('/cache/:key/:value', async ({ params }, response) => { response.json(await cache.set(params.key, params.value, maxAge)) })
  .get('/limited', limiter('limited'), used)
  .get('/closed', limiter('closed', 200), used)
  .get('/open', limiter('open', 200, true), used)
  .get('/session/:action', sessions, async (request, response) => { response.json(await act(request.params.action as string, request.query, request)) })
  .use(((error, _request, response, _next) => { response.status(500).json(error.code) }) as express.ErrorRequestHandler)
await once(app.listen(ports.express, host), 'listening')

await fastify()
  .register(fastifyCookie)
  .register(fastifySession, { secret, cookie: { maxAge, secure: false }, store: new SessionStore(replicator, { name: 'fastify' }) })
  .get('/session/:action', request => act((request.params as any).action, request.query, request))
  .listen({ host, port: ports.fastify })

await replicator.ready()
process.send?.('ready')
