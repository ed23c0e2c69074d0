// Compiled, never run: the adapters fit the types of their libraries, which they do not import.
import fastifySession from '@fastify/session'
import { ClassicLevel } from 'classic-level'
import { rateLimit } from 'express-rate-limit'
import session from 'express-session'
import fastify from 'fastify'
import { Keyv } from 'keyv'
import type { KeyvStoreAdapter } from 'keyv'
import { Replicator } from '../../index.ts'
import { KeyvStore } from '../../lib/add-ons/adapters/keyv.ts'
import { RateLimitStore } from '../../lib/add-ons/adapters/rate-limit.ts'
import { SessionStore } from '../../lib/add-ons/adapters/session.ts'

const replicator = Replicator(new ClassicLevel<number, object>('db'))

export const adapter: KeyvStoreAdapter = new KeyvStore(replicator)
export const cache = new Keyv<number>(new KeyvStore(replicator), { namespace: 'prices' })
export const limiter = rateLimit({ store: new RateLimitStore(replicator, { timeoutMs: 1000 }) })
export const sessions: unknown = session({ secret: '', store: new SessionStore(replicator, { session }) })
export const app = fastify().register(fastifySession, { secret: '', store: new SessionStore(replicator) })
export const count: Promise<number> = new SessionStore(replicator).length()

// @ts-expect-error not express-session
export const wrong = new SessionStore(replicator, { session: fastify })
// @ts-expect-error the database is no replicator
export const plain = new KeyvStore(replicator.db)
