/** The flag `--health`, and its requests to real servers. */
import { once } from 'node:events'
import type { RequestListener } from 'node:http'
import { createServer } from 'node:http'
import { createServer as createHttpsServer } from 'node:https'
import type { AddressInfo } from 'node:net'
import type { Test } from 'tape'
import test from 'tape'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import type { HealthCheck } from '../../../lib/run/health-check.ts'
import { ask } from '../../../lib/run/health-check.ts'
import { readHealth } from '../../../lib/tools/command/program/health-flag.ts'
import { certificate } from '../../interop/certificate.ts'
import { program } from '../../support/program/forwarding.ts'
import { defer } from '../../support/toolkit.ts'

const timeout = 60_000
const read = (text: string, target = 8080): HealthCheck => readHealth(text, [{ host: '0.0.0.0', port: 8000, target }], [3100, 9000])

async function serve (t: Test, listener: RequestListener): Promise<number> {
  const server = createServer(listener).listen(0, '127.0.0.1')
  defer(t, () => { server.close().closeAllConnections() })
  await once(server, 'listening')
  return (server.address() as AddressInfo).port
}

test('--health takes a path or a loopback URL, and nothing that leads elsewhere', { timeout }, async t => {
  const accepted = {
    '/': 'http://localhost:8080/',
    ' /health?deep=1\r': 'http://localhost:8080/health?deep=1',
    '/größe 1': 'http://localhost:8080/gr%C3%B6%C3%9Fe%201',
    '//other.invalid/x': 'http://localhost:8080//other.invalid/x',
    '/@other.invalid': 'http://localhost:8080/@other.invalid',
    'HTTP://LocalHost:81': 'http://localhost:81/',
    'https://[0:0:0:0:0:0:0:1]/up': 'https://[::1]/up',
    'http://127.0.0.2:81/up': 'http://127.0.0.2:81/up'
  }
  for (const [text, href] of Object.entries(accepted)) t.equal(read(text).url.href, href)
  for (const text of ['', 'health', '8080', 'localhost:8080/health', '127.0.0.1:8080', 'ftp://127.0.0.1/']) {
    t.throws(() => read(text), /takes a path that begins with a slash, or a URL/, text)
  }
  for (const host of ['db1', '192.0.2.1', '127.0.0.1.invalid', 'localhost.invalid', '127.0.0.1@other.invalid', '0.0.0.0', '[2001:db8::1]']) {
    t.throws(() => read(`http://${host}:81/`), /asks only this machine/, host)
  }
  for (const port of [8000, 3100, 9000]) t.throws(() => read(`http://127.0.0.1:${port}/`), /the program's own port/)
  t.throws(() => readHealth('/health', [], []), /Without --forward.*give a URL/)
})

test('the answer is the status, and a redirect is not followed', { timeout }, async t => {
  const paths: string[] = []
  const port = await serve(t, ({ url = '' }, response) => {
    paths.push(url)
    if (url === '/stream') response.write('never ends')
    else if (url !== '/silent') response.writeHead(Number(url.slice(1)), { location: '/200' }).end()
  })
  const asked = ['/200', '/204', '/stream', '/302', '/404', '/503', '/silent']
  t.same(await Promise.all(asked.map(path => ask(read(path, port)))),
    [200, 204, 200, 302, 404, 503, 'no answer within 3 s'])
  t.same(paths.toSorted(), asked.toSorted())
  t.equal(await ask(read(`http://127.0.0.1:${port}/200`)), 200)
})

test('a program with HTTPS passes with any certificate, but only by an https URL', { timeout }, async t => {
  const server = createHttpsServer(certificate(), (_, response) => response.end()).listen(0, '127.0.0.1')
  defer(t, () => { server.close().closeAllConnections() })
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  for (const host of ['localhost', '127.0.0.1']) t.equal(await ask(read(`https://${host}:${port}/`)), 200, host)
  t.equal(await ask(read('/', port)), 'ECONNRESET')
  t.equal(await ask(read(`https://127.0.0.1:${await serve(t, () => {})}/`)), 'EPROTO')
})

test('a closed port, another protocol and an upgrade are failures', { timeout }, async t => {
  const [closed] = await freePorts(1)
  t.equal(await ask(read(`http://127.0.0.1:${closed}/`)), 'ECONNREFUSED')
  for (const reply of ['', '+OK\r\n', 'HTTP/1.1 101 Switching\r\nConnection: upgrade\r\nUpgrade: other\r\n\r\n']) {
    const { port } = await program(t, ({ socket }) => socket.end(reply))
    t.equal(typeof await ask(read('/', port)), 'string', JSON.stringify(reply))
  }
})
