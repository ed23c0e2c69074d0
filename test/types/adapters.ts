// Compiled, never run: the adapters fit the types of their libraries, which they do not import.
import fastifySession from '@fastify/session'
import { ClassicLevel } from 'classic-level'
import { rateLimit } from 'express-rate-limit'
import session from 'express-session'
import fastify from 'fastify'
import { Keyv } from 'keyv'
import type { KeyvStorageAdapter } from 'keyv'
import type { KeyvStoreAdapter } from 'keyv5'
import { Replicator } from '../../index.ts'
import { KeyvStore } from '../../lib/add-ons/adapters/keyv.ts'
import { fastifyStore, RateLimitStore } from '../../lib/add-ons/adapters/rate-limit.ts'
import { SessionStore } from '../../lib/add-ons/adapters/session.ts'
import { connect } from '../../lib/add-ons/client/index.ts'
import { live } from '../../lib/add-ons/live/index.ts'
import { acquire, runOnOne } from '../../lib/add-ons/lock/index.ts'

const replicator = Replicator(new ClassicLevel<number, object>('db'))

export const adapter: KeyvStorageAdapter = new KeyvStore(replicator)
export const ofKeyv5: KeyvStoreAdapter = new KeyvStore(replicator)
export const cache = new Keyv<number>(new KeyvStore(replicator), { namespace: 'prices' })
export const limiter = rateLimit({ store: new RateLimitStore(replicator, { timeoutMs: 1000 }) })
export const sessions: unknown = session({ secret: '', store: new SessionStore(replicator, { session }) })
export const app = fastify().register(fastifySession, { secret: '', store: new SessionStore(replicator) })
export const count: Promise<number> = new SessionStore(replicator).length()

// @ts-expect-error not express-session
export const wrong = new SessionStore(replicator, { session: fastify })
// @ts-expect-error the database is no replicator
export const plain = new KeyvStore(replicator.db)

const client = connect<number, object>({ peers: ['db:3000'], secret: '' })

export const onClient = [new KeyvStore(client), new RateLimitStore(client), new SessionStore(client), fastifyStore(client)]
export const streams = live(client, { secret: '' })
export const lock = acquire(client, 'job')
export const ofNode: Promise<number> = runOnOne(replicator, 'job', async () => 1)
export const ofClient: Promise<number> = runOnOne(client, 'job', async () => 1, { onClose: 'reject' })
// @ts-expect-error it resolves with undefined when the client closes
export const closed: Promise<number> = runOnOne(client, 'job', async () => 1)
// @ts-expect-error the same, for a replicator that asks for it
export const optedIn: Promise<number> = runOnOne(replicator, 'job', async () => 1, { onClose: 'resolve' })
// @ts-expect-error a sublevel is no client
export const ofSublevel = acquire(client.sublevel('a'), 'job')
