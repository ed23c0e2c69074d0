/** A node of a site with logins, in a process of its own: sessions and each tenant's notes are replicated. */
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { ClassicLevel } from 'classic-level'
import express from 'express'
import { Replicator } from 'quorum-level'
import type { Address } from 'quorum-level'
import type { Mutators } from 'quorum-level/live'
import { live } from 'quorum-level/live'

const { location, port, peers } = JSON.parse(process.argv[2] as string) as { location: string, port: number, peers: Address[] }
process.on('disconnect', () => { process.exit() })

const host = '127.0.0.1'
const db = new ClassicLevel<string, string>(location)
const replicator = Replicator(db, { host, port, peers, minConsensus: 1, failureTimeoutMs: 2000 })
await replicator.listen({ host, port })
const streams = live(replicator, { secret: 'the same on all nodes', devices: db.sublevel('devices') })
const counts = db.sublevel('counts')
const mutators: Mutators = { async add (tx) { tx.put('count', String(Number(await tx.get('count') ?? 0) + 1)) } }
const sessions = db.sublevel('sessions')
const notes = { ann: db.sublevel(['notes', 'ann']), bob: db.sublevel(['notes', 'bob']) }

const app = express()
app.post('/login/:user', async (request, response) => {
  const id = randomUUID()
  await sessions.put(id, request.params.user)
  response.cookie('session', id, { httpOnly: true }).end()
})
app.use(async (request, response, next) => {
  const key = request.headers.cookie?.slice('session='.length) ?? ''
  const user = await sessions.get(key) as keyof typeof notes | undefined
  if (user === undefined) return response.sendStatus(401)
  response.locals = { key, user, db: notes[user] }
  next()
})
app.get('/live', (request, response) => {
  const { key, user, db } = response.locals
  streams.serve(request, response, { user, db, session: { db: sessions, key } })
})
app.all('/counts', (request, response) => { streams.serve(request, response, { user: response.locals.user, db: counts, mutators }) })
app.get('/notes', async (_, response) => response.json(await response.locals.db.iterator().all()))
app.put('/notes/:key', async (request, response) => response.end(await response.locals.db.put(request.params.key, `${response.locals.user}\n${randomUUID()}`)))
app.delete('/notes/:key', async (request, response) => response.end(await response.locals.db.del(request.params.key)))
app.post('/logout', async (_, response) => response.end(await sessions.del(response.locals.key)))

const server = app.listen(0, host)
await Promise.all([once(server, 'listening'), replicator.ready()])
process.send?.((server.address() as AddressInfo).port)
