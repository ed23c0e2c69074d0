/** A node of a site whose pages authenticate with tokens, in a process of its own. It ends gracefully on SIGTERM. */
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import { ClassicLevel } from 'classic-level'
import express from 'express'
import { Replicator } from 'quorum-level'
import type { Address } from 'quorum-level'
import { live } from 'quorum-level/live'

interface Settings { location: string, port: number, peers: Address[], script: string }

const { location, port, peers, script } = JSON.parse(process.argv[2] as string) as Settings
process.on('disconnect', () => { process.exit() })

const host = '127.0.0.1'
const db = new ClassicLevel<string, string>(location)
const replicator = Replicator(db, { host, port, peers, minConsensus: 1 }).on('error', () => {})
await replicator.listen({ host, port })
const streams = live(replicator, { secret: 'the same on all nodes' })
const [tokens, logins] = [db.sublevel('tokens'), db.sublevel('logins')]
const notes = db.sublevel('notes')
const range = { gte: 'ann/', lt: 'ann0' }

const app = express()
app.get('/', (_, response) => response.type('html').send('<script src="/page.js"></script>'))
app.get('/page.js', (_, response) => { response.sendFile(script) })
app.put('/login', async (_, response) => response.end(await logins.put('ann', '')))
app.delete('/login', async (_, response) => response.end(await logins.del('ann')))
app.post('/token', async (_, response) => {
  if (!await logins.has('ann')) return response.sendStatus(401)
  const token = randomUUID()
  await tokens.put(token, '')
  response.json({ token })
})
app.post('/expire', async (_, response) => {
  const keys = await tokens.keys().all()
  response.end(await tokens.batch(keys.map(key => ({ type: 'put', key, value: '', ttlMs: 1 }))))
})
app.get('/live', (request, response) => {
  const key = request.headers.authorization?.slice('Bearer '.length) ?? 'none'
  streams.serve(request, response, { user: 'ann', db: notes, ...range, session: { db: tokens, key } })
})
app.get('/notes', async (_, response) => response.json(await notes.iterator(range).all()))
app.put('/notes/:user/:key', async ({ params }, response) => response.end(await notes.put(`${params.user}/${params.key}`, randomUUID())))
app.delete('/notes/:user/:key', async ({ params }, response) => response.end(await notes.del(`${params.user}/${params.key}`)))

const server = app.listen(0, host)
process.on('SIGTERM', () => { void db.close().then(() => { process.exit() }) })
await Promise.all([once(server, 'listening'), replicator.ready()])
process.send?.((server.address() as AddressInfo).port)
