/** The stores below the newest versions of their libraries, which it installs once a day. Plain CI skips this file. */
import { EventEmitter, once } from 'node:events'
import lockedFastifySession from '@fastify/session'
import type { Test } from 'tape'
import { KeyvStore } from '../../../../lib/add-ons/adapters/keyv.ts'
import { fastifyStore, RateLimitStore } from '../../../../lib/add-ons/adapters/rate-limit.ts'
import { SessionStore } from '../../../../lib/add-ons/adapters/session.ts'
import type { Backend } from '../../../../lib/add-ons/adapters/storage.ts'
import { testIf } from '../../../support/conditional-test.ts'
import { importFromNpm } from '../../../support/from-npm.ts'
import { servedCluster } from '../../../support/served.ts'
import { isWhole } from '../../../support/tier.ts'
import { defer } from '../../../support/toolkit.ts'

const test = testIf(isWhole, 'the latest packages, which only --all installs')

const timeout = 180_000
const [host, secret, maxAge] = ['127.0.0.1', 'a secret of at least thirty-two characters', 3_600_000]

const libraries = {
  express: 'express',
  expressSession: 'express-session',
  rateLimit: 'express-rate-limit',
  fastify: 'fastify',
  fastifyCookie: '@fastify/cookie',
  fastifySession: '@fastify/session',
  fastifyRateLimit: '@fastify/rate-limit',
  Keyv: 'keyv'
}
type Libraries = Record<keyof typeof libraries, any>

function newest (): Promise<Libraries> {
  const source = Object.entries(libraries).map(([name, from]) =>
    `export { ${['rateLimit', 'Keyv'].includes(name) ? name : `default as ${name}`} } from '${from}'\n`)
  const packages = Object.values(libraries).map(name => `${name}@latest`)
  return importFromNpm(`newest-${new Date().toISOString().slice(0, 10)}`, packages, source.join(''))
}

/** A request with `?hold` emits `held` when it has loaded its session, and waits for `release`. */
const gate = new EventEmitter()

async function act (request: any): Promise<object> {
  const call = (method: string): Promise<void> => new Promise((resolve, reject) => {
    request.session[method]((error: unknown) => { if (error == null) resolve(); else reject(error) })
  })
  if (request.query.hold !== undefined) await Promise.all([once(gate, 'release'), gate.emit('held')])
  const { action } = request.params
  if (action === 'login' || action === 'reset') await call('regenerate')
  if (action === 'login') request.session.user = 'ada'
  if (action === 'add') request.session.cart = (request.session.cart ?? 0) + 1
  if (action === 'login' || action === 'add') await call('save').catch(error => { if (error.code !== 'ENOENT') throw error })
  if (action === 'logout') await call('destroy')
  return { user: request.session?.user, cart: request.session?.cart }
}

/** Each starts an app on a backend, and resolves with its URL. */
const apps = {
  async express (t: Test, { express, expressSession: session, rateLimit }: Libraries, backend: Backend): Promise<string> {
    const store = new SessionStore(backend, { session })
    const server = express()
      .get('/limited', rateLimit({ windowMs: maxAge, limit: 3, store: new RateLimitStore(backend) }), (_: any, response: any) => response.json({}))
      .use(session({ store, secret, resave: false, saveUninitialized: false, cookie: { maxAge } }))
      .get('/:action', async (request: any, response: any) => response.json(await act(request)))
      .listen(0, host)
    defer(t, () => { server.close().closeAllConnections() })
    await once(server, 'listening')
    return `http://${host}:${server.address().port}`
  },
  async fastify (t: Test, { fastify, fastifyCookie, fastifySession, fastifyRateLimit }: Libraries, backend: Backend): Promise<string> {
    const app = fastify({ forceCloseConnections: true })
    defer(t, () => app.close())
    await app.register(fastifyRateLimit, { global: false, store: fastifyStore(backend) })
      .register(fastifyCookie)
      .register(fastifySession, { store: new SessionStore(backend), secret, saveUninitialized: false, cookie: { maxAge, secure: false } })
    return await app.get('/limited', { config: { rateLimit: { max: 3, timeWindow: maxAge } } }, async () => ({}))
      .get('/:action', act)
      .listen({ host, port: 0 })
  }
}

/** Resolves with the body, and the cookie that a browser has afterwards. */
async function visit (url: string, cookie = ''): Promise<{ body: unknown, cookie: string }> {
  const response = await fetch(url, { headers: { cookie } })
  return { body: await response.json(), cookie: response.headers.get('set-cookie')?.split(';')[0] ?? cookie }
}

for (const [name, start] of Object.entries(apps)) {
  test(`the newest ${name} shares sessions and limits between a node and a client`, { timeout }, async (t) => {
    const installed = await newest()
    const { a, client } = await servedCluster(t)
    const urls = [await start(t, installed, a.replicator), await start(t, installed, client())]
    for (const [here, there] of [urls, [...urls].reverse()]) {
      const overlap = async (slow: string, fast: string, cookie: string): ReturnType<typeof visit> => {
        const [held, inFlight] = [once(gate, 'held'), visit(`${here}/${slow}?hold`, cookie)]
        await held
        const result = await visit(`${there}/${fast}`, cookie)
        gate.emit('release')
        await inFlight
        return result
      }
      const show = async (cookie: string): Promise<unknown> => (await visit(`${there}/show`, cookie)).body
      const guest = await visit(`${here}/add`)
      const { cookie } = await overlap('add', 'login', guest.cookie)
      t.deepEqual([await show(cookie), await show(guest.cookie)], [{ user: 'ada' }, {}], 'a login replaces the session')
      await overlap('show', 'add', cookie)
      t.deepEqual(await show(cookie), { user: 'ada', cart: 1 }, 'a request that only reads undoes no change')
      await overlap('add', 'logout', cookie)
      t.deepEqual(await show(cookie), {}, 'a request in flight undoes no logout')
      const user = await visit(`${here}/login`)
      const reset = await visit(`${here}/reset`, user.cookie)
      t.deepEqual([await show(reset.cookie), await show(user.cookie)], [{}, {}], 'regenerate() drops the data')
    }
    const hits = await Promise.all([...urls, ...urls, ...urls].map(url => fetch(`${url}/limited`)))
    t.deepEqual(hits.map(({ status }) => status).sort(), [200, 200, 200, 429, 429, 429])
  })
}

test('the newest @fastify/session takes over the sessions of the locked version', { timeout }, async (t) => {
  const installed = await newest()
  const { a, client } = await servedCluster(t)
  const old = await apps.fastify(t, { ...installed, fastifySession: lockedFastifySession }, client())
  const upgraded = await apps.fastify(t, installed, a.replicator)
  const { cookie } = await visit(`${upgraded}/add`, (await visit(`${old}/login`)).cookie)
  t.deepEqual((await visit(`${upgraded}/show`, cookie)).body, { user: 'ada', cart: 1 })
})

test('the newest Keyv shares a cache between a node and a client', { timeout }, async (t) => {
  const { Keyv } = await newest()
  const { a, client } = await servedCluster(t)
  const [here, there] = [a.replicator, client()].map(backend => new Keyv(new KeyvStore(backend), { namespace: 'prices' }))
  await here.setMany([{ key: 'milk', value: { cents: 119 }, ttl: maxAge }, { key: 'tea', value: 2 }])
  t.deepEqual(await there.getMany(['milk', 'tea', 'none']), [{ cents: 119 }, 2, undefined])
  t.deepEqual([await there.delete('tea'), await here.delete('tea')], [true, false])
  await there.clear()
  t.equal(await here.has('milk'), false)
})
