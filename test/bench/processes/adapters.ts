/** A web server of the scenario `adapters`, on a node or on a client. */
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import type * as Cache from '../../../lib/add-ons/adapters/keyv.ts'
import type * as Limits from '../../../lib/add-ons/adapters/rate-limit.ts'
import type * as Sessions from '../../../lib/add-ons/adapters/session.ts'
import type { Backend } from '../../../lib/add-ons/adapters/storage.ts'
import { runCount } from './shop-load.ts'

export interface AdapterMethods {
  /** Resolves with the port. */
  serveAdapters (): Promise<number>
  /** Writes, reads and deletes this many new keys in each store. */
  useKeys (count: number): Promise<void>
}

const HOUR_MS = 3_600_000

export function adapterMethods (backend: Backend, library = new URL('../../../index.js', import.meta.url).href): AdapterMethods {
  // Loaded on demand, so that they count in no other scenario's memory.
  const load = <Exports>(name: string): Promise<Exports> => import(new URL(`lib/add-ons/adapters/${name}.js`, library).href)
  let stores: { sessions: Sessions.SessionStore, limits: Limits.RateLimitStore, cache: Cache.KeyvStore }
  return {
    async serveAdapters () {
      const [{ default: express }, { default: session }, { rateLimit }, { Keyv }] =
        await Promise.all([import('express'), import('express-session'), import('express-rate-limit'), import('keyv')])
      stores = {
        sessions: new (await load<typeof Sessions>('session')).SessionStore(backend, { session }),
        limits: new (await load<typeof Limits>('rate-limit')).RateLimitStore(backend),
        cache: new (await load<typeof Cache>('keyv')).KeyvStore(backend)
      }
      const prices = new Keyv(stores.cache)
      const withSession =
        session({ store: stores.sessions, secret: 'bench', resave: false, saveUninitialized: false, cookie: { maxAge: HOUR_MS } })
      const withLimit = rateLimit({ store: stores.limits, windowMs: HOUR_MS, limit: 1e9, keyGenerator: ({ url }) => url })
      const server = express()
        .post('/login/:user', withSession, async ({ session, params: { user } }, response) => {
          await prices.set(String(user), { cents: 119 }, HOUR_MS)
          response.json(Object.assign(session, { user }))
        })
        .post('/read/:user', withSession, ({ session }, response) => { response.sendStatus('user' in session ? 200 : 401) })
        .post('/change/:user', withSession, ({ session }, response) => {
          response.sendStatus('user' in Object.assign(session, { token: Math.random() }) ? 200 : 401)
        })
        .post('/limit/:user', withLimit, (_request, response) => { response.sendStatus(200) })
        .post('/cache/:user', async ({ params }, response) => { response.json((await prices.get(params.user)).cents) })
        .listen(0, '127.0.0.1')
      server.keepAliveTimeout = 0
      await once(server, 'listening')
      return (server.address() as AddressInfo).port
    },
    async useKeys (count) {
      const { sessions, limits, cache } = stores
      await runCount(async () => {
        const key = crypto.randomUUID()
        await Promise.all([sessions.set(key, {}), sessions.get(key), limits.increment(key), cache.set(key, '{}'), cache.get(key)])
        await Promise.all([sessions.destroy(key), limits.resetKey(key), cache.delete(key)])
      }, 64, count)
    }
  }
}
