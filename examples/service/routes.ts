import { createHmac } from 'node:crypto'
import { promisify } from 'node:util'
import express from 'express'
import type { ErrorRequestHandler, Router } from 'express'
import { rateLimit } from 'express-rate-limit'
import session from 'express-session'
import { Keyv } from 'keyv'
import { httpStatusOf } from 'quorum-level'
import { KeyvStore } from 'quorum-level/keyv'
import { live } from 'quorum-level/live'
import { RateLimitStore } from 'quorum-level/rate-limit'
import { SessionStore } from 'quorum-level/session'
import type { Shop } from './shop.ts'

declare module 'express-session' {
  interface SessionData {
    user: string
  }
}

const MINUTE_MS = 60_000

/**
 * Each request may be repeated, here or on another node, if it got 503 or no answer. Cookies are signed with the first of
 * the `secrets`, and accepted with any. `closing` ends the live streams, for which the server would otherwise wait.
 */
export function routes (
  shop: Shop, secrets: [string, ...string[]], loginsPerMinute: number, closing?: AbortSignal
): Router {
  const { replicator } = shop
  const derive = (secret: string, purpose: string): string => createHmac('sha256', secret).update(purpose).digest('hex')
  const streams = live(replicator, { secret: derive(secrets[0], 'live') })
  closing?.addEventListener('abort', () => { streams.close() })
  const cache = new Keyv<Record<string, number>>(new KeyvStore(replicator))
  const store = new SessionStore(replicator, { session })
  const sessions = session({
    store,
    secret: secrets.map(secret => derive(secret, 'sessions')),
    resave: false,
    saveUninitialized: false,
    rolling: true,
    cookie: { maxAge: 30 * MINUTE_MS, sameSite: 'lax', secure: 'auto' }
  })
  const logins = rateLimit({
    store: new RateLimitStore(replicator, { name: 'logins' }),
    windowMs: MINUTE_MS,
    limit: loginsPerMinute,
    message: { message: 'Too many logins' }
  })

  const router = express.Router().use(express.json())
  router.param('id', (_request, response, next, id: string) => {
    if (/^[\w-]{1,64}$/.test(id)) next()
    else response.status(400).json({ message: 'An id has 1 to 64 ASCII letters, digits, _ and -' })
  })

  router.put('/users/:id', async (request, response) => {
    const name: unknown = request.body?.name
    if (typeof name !== 'string' || !/^[\p{L}\p{N} ]{1,40}$/u.test(name)) {
      response.status(400).json({ message: 'A name has 1 to 40 letters and digits' })
    } else if (await shop.signUp(request.params.id, name)) response.json({ name })
    else response.status(409).json({ message: 'The name is taken' })
  })
  router.get('/users', (request, response) => { streams.serve(request, response, { user: '', db: shop.users.rows }) })
  router.get('/initials', async (_request, response) => {
    let counts = await cache.get('initials')
    if (counts === undefined) await cache.set('initials', counts = await shop.initials(), 10_000)
    response.json(counts)
  })

  router.post('/login', logins, sessions, async (request, response) => {
    const name: unknown = request.body?.name
    // A real service checks a password here.
    const user = typeof name === 'string' && name.length <= 40 ? await shop.idOf(name) : undefined
    if (user === undefined) {
      response.status(401).json({ message: 'There is no such user' })
      return
    }
    await promisify(request.session.regenerate).call(request.session)
    request.session.user = user
    // Otherwise the status is sent before the session is stored.
    await promisify(request.session.save).call(request.session)
    response.json({ user })
  })
  router.post('/logout', sessions, async (request, response) => {
    if (request.session.user !== undefined) await promisify(request.session.destroy).call(request.session)
    response.json({})
  })
  router.use('/me', sessions, (request, response, next) => {
    if (request.session.user === undefined) response.status(401).json({ message: 'Log in first' })
    else next()
  })
  router.get('/me', async (request, response) => {
    const user = await shop.users.get(request.session.user as string)
    response.json({ name: user?.name })
  })
  router.get('/me/inbox', (request, response) => {
    const user = request.session.user as string
    // The stream ends with the session, on whichever node the user logs out.
    const until = { db: store.db, key: request.sessionID }
    streams.serve(request, response, { user, db: shop.inbox, gt: `${user}/`, lt: `${user}0`, session: until })
  })

  router.put('/visits/:id', async (request, response) => {
    await shop.visit(request.params.id)
    response.json({})
  })
  router.get('/counters/:id', async (request, response) => { response.json(await shop.counters.get(request.params.id) ?? 0) })
  router.get('/reports', async (_request, response) => { response.json(await shop.reports.iterator().all()) })
  return router.use(answerError)
}

/** Answers the errors of the database, and leaves all others to Express. */
const answerError: ErrorRequestHandler = (error, _request, response, next) => {
  const status = httpStatusOf(error)
  if (response.headersSent || status === undefined) return next(error)
  if (status === 500) console.error(error)
  if (status === 429 || status === 503) response.set('retry-after', '1')
  response.status(status).json({ code: error.code })
}
