/** The handler in real servers. */
import { once } from 'node:events'
import type { IncomingMessage, Server, ServerResponse } from 'node:http'
import { createServer, get } from 'node:http'
import type { AddressInfo } from 'node:net'
import express from 'express'
import Fastify from 'fastify'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { mirror } from '../../../../lib/add-ons/live/client/index.ts'
import type { LiveStreams, StreamOptions } from '../../../../lib/add-ons/live/index.ts'
import { bytesOf, createSite, fill, poll, until } from './support.ts'

const timeout = 60_000

interface Running { readonly url: string, close (): Promise<unknown> }

async function listen (t: Test, server: Server): Promise<Running> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  t.teardown(() => { server.close().closeAllConnections() })
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}/live`, close: () => once(server.close(), 'close') }
}

/** Each sets a header of its own first, as CORS middleware does. */
const servers: Record<string, (t: Test, streams: LiveStreams, options: StreamOptions) => Promise<Running>> = {
  'node:http': (t, streams, options) => listen(t, createServer((request, response) => {
    streams.serve(request, response.setHeader('x-own', '1'), options)
  })),
  Express: (t, streams, options) => listen(t, createServer(express().get('/live', (request, response) => {
    streams.serve(request, response.set('x-own', '1'), options)
  }))),
  async Fastify (t, streams, options) {
    const app = Fastify()
    app.addHook('onRequest', async (_, reply) => { void reply.header('x-own', '1') })
    app.get('/live', async (request, reply) => { streams.serve(request, reply, options) })
    t.teardown(async () => { await app.close() })
    return { url: `${await app.listen({ host: '127.0.0.1', port: 0 })}/live`, close: () => app.close() }
  }
}

for (const [name, start] of Object.entries(servers)) {
  test(`${name}: bytes arrive unchanged, and a shutdown ends the stream`, { timeout }, async (t) => {
    const { db, replicator, streams } = createSite(t)
    const ann = db.sublevel<Buffer, Buffer>('ann', { keyEncoding: 'buffer', valueEncoding: 'buffer' })
    const texts = ['', 'a\n\ndata: {"type":"reset"}\n\n', '\r\n', '\ufeffbom', '\u2028"\\', '😀é', ':']
    const odd = [...texts.map(text => Buffer.from(text)), Buffer.from([0xed, 0xa0, 0x80]), Buffer.from(Array.from({ length: 256 }, (_, i) => i))]
    await ann.batch(odd.map(key => ({ type: 'put', key, value: key })))
    await db.sublevel('bob').put('private', '1')
    const server = await start(t, streams, { user: 'ann', db: ann })

    const response = await fetch(server.url)
    const names = ['content-type', 'cache-control', 'x-accel-buffering', 'x-own']
    t.deepEqual(names.map(name => response.headers.get(name)), ['text/event-stream', 'no-store, no-transform', 'no', '1'])
    await response.body?.cancel()
    await poll(() => streams.size === 0)
    const head = await fetch(server.url, { method: 'HEAD' })
    t.deepEqual([head.status, head.headers.get('content-type')], [200, 'text/event-stream'])

    const copy = await mirror(new MemoryLevel(), server.url, { user: 'ann' })
    t.teardown(async () => { await copy.close() })
    await until(copy, () => copy.status === 'live')
    t.deepEqual(await bytesOf(copy.db), await bytesOf(ann), 'in the first copy')
    await ann.batch([...odd, Buffer.from('😀'.repeat(100_000))].map((value, i) => ({ type: 'put', key: Buffer.of(i), value })))
    await until(copy, () => copy.db.has('\0'))
    t.ok((await bytesOf(copy.db)).join() === (await bytesOf(ann)).join(), 'in a write')

    let isClosed = false
    replicator.beforeClose(async () => { await server.close(); isClosed = true })
    await db.close()
    t.deepEqual([isClosed, streams.size], [true, 0], 'the server could close within the drain')
    await until(copy, () => copy.status === 'syncing')
    t.deepEqual([copy.complete, copy.error?.code], [true, 'LEVEL_CONNECTION_LOST'])
  })

  test(`${name}: a client that stops reading is not buffered for, and does not hold up close()`, { timeout }, async (t) => {
    const { db, streams } = createSite(t)
    await fill(db, 'k', 80, 'x'.repeat(200_000))
    let raw: ServerResponse | undefined
    const serve = streams.serve.bind(streams)
    streams.serve = (request, response, options) => {
      raw = 'raw' in response ? response.raw : response
      serve(request, response, options)
    }
    const server = await start(t, streams, { user: 'ann', db })
    const [response] = await once(get(server.url), 'response') as [IncomingMessage]
    const cut = once(response, 'error')
    for (let written = -1; written !== raw?.socket?.bytesWritten;) {
      written = raw?.socket?.bytesWritten ?? 0
      await new Promise(resolve => setTimeout(resolve, 50))
    }
    t.ok((raw?.writableLength ?? Infinity) < 200_000, 'of 16 MB, one part waits')
    streams.close()
    t.equal((await fetch(server.url)).status, 503)
    await server.close()
    response.resume()
    await Promise.race([cut, once(response, 'end')])
  })
}

test('a client that has left, or an answer by the application, leaves no stream', { timeout }, async (t) => {
  const { db, streams } = createSite(t)
  const server = createServer()
  const { url } = await listen(t, server)
  const next = async (): Promise<[IncomingMessage, ServerResponse]> => await once(server, 'request') as never

  const leaving = get(url).on('error', () => {})
  let [request, response] = await next()
  leaving.destroy()
  await once(response, 'close')
  streams.serve(request, response, { user: 'ann', db })
  await poll(() => streams.size === 0)

  const answered = fetch(url)
  ;[request, response] = await next()
  streams.serve(request, response, { user: 'ann', db })
  response.writeHead(504).end()
  t.equal((await answered).status, 504)
  await poll(() => streams.size === 0)
  t.throws(() => { streams.serve(request, response, { user: 'ann', db }) }, /unanswered response/)
})

test('middleware that buffers is flushed after each write', { timeout }, async (t) => {
  const { db, streams } = createSite(t)
  const { url } = await listen(t, createServer((request, response) => {
    const [write, held] = [response.write.bind(response), [] as Uint8Array[]]
    Object.assign(response, { write: (bytes: Uint8Array) => held.push(bytes) > 0, flush: () => write(Buffer.concat(held.splice(0))) })
    streams.serve(request, response, { user: '', db })
  }))
  await db.put('a', '1')
  const copy = await mirror(new MemoryLevel(), url, { user: '' })
  await copy.sync()
  t.equal(await copy.db.get('a'), '1')
  await copy.close()
})
