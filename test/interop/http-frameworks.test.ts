/** `attach()` beside the frameworks that also handle a server's upgrades. */
import { once } from 'node:events'
import http from 'node:http'
import express from 'express'
import fastify from 'fastify'
import test from 'tape'
import { WebSocket } from 'ws'
import { attach } from '../../lib/net/transports/http.ts'
import { importFromNpm } from '../support/from-npm.ts'
import { addressOf, assertAllRoles, host, listen, startNode } from '../support/http-nodes.ts'
import { defer } from '../support/toolkit.ts'

const timeout = 120_000
const { Server, io, websocket } = await importFromNpm<any>(
  'upgrading-frameworks',
  ['socket.io@4', 'socket.io-client@4', '@fastify/websocket'],
  `export { Server } from 'socket.io'
  export { io } from 'socket.io-client'
  export { default as websocket } from '@fastify/websocket'`
)

test('Express with socket.io, and Fastify with WebSockets, are members of one cluster', { timeout }, async t => {
  const server = http.createServer(express().get('/', (_request, response) => { response.send('Express') }))
  const rooms = new Server(server)
  rooms.on('connection', (socket: any) => socket.emit('greeting', 'socket.io'))
  const app = fastify()
  await app.register(websocket)
  app.get('/', async () => 'Fastify')
  app.get('/chat', { websocket: true } as any, (socket: any) => { socket.close(1000, 'chat') })
  await app.listen({ host, port: 0 })
  defer(t, () => app.close())

  const peers = [await listen(t, server), addressOf(app.server)]
  defer(t, () => rooms.close())
  await assertAllRoles(t, [server, app.server], peers)
  const urls = peers.map(({ port }) => `http://${host}:${port}`)
  t.deepEqual(await Promise.all(urls.map(async url => await (await fetch(url)).text())), ['Express', 'Fastify'])
  for (const transport of ['polling', 'websocket']) {
    const page = io(urls[0], { transports: [transport], forceNew: true })
    t.equal(await new Promise(resolve => page.once('greeting', resolve)), 'socket.io', transport)
    page.close()
  }
  const [, reason] = await once(new WebSocket(`${urls[1]}/chat`), 'close')
  t.equal(String(reason), 'chat')
})

test("Fastify's hook onClose can close the database", { timeout }, async t => {
  const app = fastify()
  const member = startNode(t)
  attach(member, app.server)
  app.addHook('onClose', () => member.db.close())
  await app.listen({ host, port: 0 })
  await startNode(t, { role: 'observer', peers: [addressOf(app.server)] }).ready()
  await app.close()
  t.equal(member.status, 'closed')
})
