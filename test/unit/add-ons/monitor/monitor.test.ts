import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import promises from 'node:fs/promises'
import { createServer } from 'node:http'
import type { Server, ServerResponse } from 'node:http'
import { syncBuiltinESMExports } from 'node:module'
import type { AddressInfo } from 'node:net'
import { Socket } from 'node:net'
import { runInNewContext } from 'node:vm'
import Fastify from 'fastify'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import type { DatabaseReplicator, ReplicatorStats } from '../../../../index.ts'
import { Replicator, ReplicatorError } from '../../../../index.ts'
import { fetchFromMonitor } from '../../../../lib/add-ons/monitor/ask.ts'
import type { MonitorOptions, Status } from '../../../../lib/add-ons/monitor/index.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'

const timeout = 20_000

async function listen (t: Test): Promise<{ server: Server, url: string }> {
  const server = createServer().listen(0, '127.0.0.1')
  t.teardown(() => { server.close().closeAllConnections() })
  await once(server, 'listening')
  return { server, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` }
}

async function start (t: Test, name: string, options?: MonitorOptions): Promise<{ replicator: DatabaseReplicator, url: string }> {
  const replicator = Replicator(new MemoryLevel(), { name })
  t.teardown(async () => { await replicator.close() })
  await replicator.ready()
  const { server, url } = await listen(t)
  server.on('request', monitor(replicator, options))
  return { replicator, url }
}

const get = async (url: string, init?: RequestInit): Promise<[status: number, text: string, headers: Headers]> => {
  const response = await fetch(url, init)
  return [response.status, await response.text(), response.headers]
}

test('what nodes call themselves stays text', { timeout }, async (t) => {
  const name = '</title><script>alert(1)</script>"\\\n\''
  const { replicator, url } = await start(t, name)
  await replicator.db.put('secret key', 'secret value')
  const [, page, headers] = await get(url)
  t.notOk(page.includes('<script>alert'), 'on the page')
  t.equal(page.match(/<script/g)?.length, 1, 'which has its own script only')
  t.match(String(headers.get('content-security-policy')), /default-src 'none'.*script-src 'sha256-/)
  const [, metrics] = await get(`${url}/metrics`)
  t.ok(metrics.includes('name="</title><script>alert(1)</script>\\"\\\\\\n\'"'), 'in metrics')
  const answers = await Promise.all(['', '/status.json', '/node.json', '/metrics', '/digest.json'].map(async place => (await get(url + place))[1]))
  t.notOk(answers.some(text => /secret (key|value)/.test(text)), 'keys and values are shown nowhere')
})

test('one monitor asks the others', { timeout }, async (t) => {
  const other = await start(t, 'oslo')
  const nobody = await listen(t)
  nobody.server.on('request', (request, response) => { response.end('{"id":7}') })
  const { url } = await start(t, 'berlin', { others: [other.url, nobody.url] })
  const status = JSON.parse((await get(`${url}/status.json`))[1]) as Status
  t.equal(status.summary.text, 'The only member is live')
  t.deepEqual(status.remarks, [
    { health: 'fair', text: `The node at ${other.url}/ belongs to another cluster, ${other.replicator.stats().cluster.slice(0, 8)}`, isAdvisory: true },
    { health: 'fair', text: `No response from the monitor at ${nobody.url}/: the response is not from a monitor` }
  ])
  t.equal(status.health, 'fair')
  const wrong: Array<[options: object, message: RegExp]> = [
    [{ others: ['db2:9000'] }, /URLs like http:/],
    [{ others: 'http://db2:9000' }, /an array of URLs/],
    [{ other: [] }, /There is no option 'other'/],
    [{ path: 'monitor' }, /begins with a '\/'/],
    [{ archive: '/backup' }, /must be an archive/],
    [{ registry: {} }, /a registry of prom-client/],
    [{ database: '' }, /'database' must be a name/]
  ]
  for (const [options, message] of wrong) t.throws(() => monitor(other.replicator, options), message)
})

test('a login of other monitors is used, and shown nowhere', { timeout }, async (t) => {
  const other = await start(t, 'oslo')
  const guarded = await listen(t)
  const show = monitor(other.replicator)
  guarded.server.on('request', (request, response) => {
    if (request.headers.authorization === `Basic ${btoa('ann:s3cret:')}`) show(request, response)
    else response.writeHead(401).end()
  })
  const login = (password: string): string => guarded.url.replace('//', `//ann:${password}@`)
  const { url } = await start(t, 'berlin', { others: [login('s3cret%3A'), login('wr0ng')] })
  const [, text] = await get(`${url}/status.json`)
  t.deepEqual((JSON.parse(text) as Status).remarks.map(({ text }) => text.replace(/, \w+$/, '')), [
    `The node at ${guarded.url}/ belongs to another cluster`, `No response from the monitor at ${guarded.url}/: Unauthorized`
  ])
  t.notOk(/s3cret|wr0ng/.test(text + (await get(url))[1]))
  for (const others of [['https://ann:s3#cret@db1:9000'], ['ftp://ann:s3#cret@db1:9000'], ['ann:s3#cret@db1:9000']]) {
    const reason = /^TypeError: [^#]*not '([a-z]+:\/\/)?…@db1:9000'\. In a login, write # as %23/
    t.throws(() => monitor(other.replicator, { others }), reason, 'nor in an error')
  }
})

test('a login may have no name', { timeout }, async (t) => {
  const { server, url } = await listen(t)
  server.on('request', (request, response) => { response.end(JSON.stringify(request.headers.authorization ?? null)) })
  const sent = async (login: string): Promise<unknown> => await fetchFromMonitor(new URL(url.replace('//', `//${login}`)), 'node.json', timeout)
  t.deepEqual([await sent(':t0ken@'), await sent('ann@'), await sent('')], [`Basic ${btoa(':t0ken')}`, `Basic ${btoa('ann:')}`, null])
})

test('an answer may take as long as the asker waits, which fetch() alone would not', { timeout }, async (t) => {
  const { server, url } = await listen(t)
  const waiting: ServerResponse[] = []
  server.on('request', (request, response) => {
    if (request.url === '/') response.end()
    else if (waiting.push(response) === 2) server.emit('both')
  })
  await get(url)
  // The patience of fetch(), which is minutes, is made short.
  const all = globalThis as unknown as Record<symbol, { constructor: new (options: object) => never }>
  const newest = Symbol.for('undici.globalDispatcher.2')
  const agent = newest in all ? newest : Symbol.for('undici.globalDispatcher.1')
  const before = all[agent]!
  t.teardown(() => { all[agent] = before })
  const Agent = before.constructor
  all[agent] = new Agent({ headersTimeout: 1000 })
  const asked = fetchFromMonitor(new URL(url), 'digest.json', timeout).catch(String)
  const fetched = fetch(`${url}/digest.json`).then(String, (error: Error) => (error.cause as Error).message)
  await once(server, 'both')
  t.match(await fetched, /Headers Timeout/)
  for (const response of waiting) response.end('{"data":"01"}')
  t.deepEqual(await asked, { data: '01' })
})

test('a host that dies before it has answered is found', { timeout }, async (t) => {
  const { server, url } = await listen(t)
  server.on('request', (request, response) => { response.end('{}') })
  const { setKeepAlive } = Socket.prototype
  t.teardown(() => { Socket.prototype.setKeepAlive = setKeepAlive })
  const asked: unknown[] = []
  Socket.prototype.setKeepAlive = function (...how: any) { asked.push(how); return setKeepAlive.apply(this, how) }
  await fetchFromMonitor(new URL(url), 'digest.json', timeout)
  // The system asks it whether it is there: to make a host die takes more than a test may do.
  t.deepEqual(asked, [[true, 10_000]])
})

test('why there is no answer is said in a few words', { timeout }, async (t) => {
  const { server, url } = await listen(t)
  server.on('request', (request, response) => {
    if (request.url === '/proxy/node.json') response.writeHead(502, { 'content-type': 'text/html' }).end('<html>\n<h1>Bad Gateway</h1>')
    else if (request.url === '/lines/node.json') response.writeHead(503).end('Busy\nAll 3 members are live\n')
    else response.writeHead(200, { 'content-length': 9 }).write('{', () => { response.destroy() })
  })
  const why = async (place: string): Promise<unknown> => await fetchFromMonitor(new URL(place, url), 'node.json', timeout).catch(String)
  t.equal(await why('/proxy'), 'Error: Bad Gateway')
  t.equal(await why('/lines'), 'Error: Busy All 3 members are live', 'in one line')
  t.equal(await why('/'), 'Error: its response was cut short')
})

test('probes: when to restart a node, and when not to send to it', { timeout }, async (t) => {
  const { replicator } = await start(t, 'berlin')
  const { server, url } = await listen(t)
  let stats: Partial<ReplicatorStats> = {}
  // As a node is that has stopped: to make one stop for each of these reasons is the business of its own tests.
  const watched = { db: replicator.db, on: replicator.on.bind(replicator), trace: () => [], digest: replicator.digest.bind(replicator), stats: () => ({ ...replicator.stats(), ...stats }) }
  server.on('request', monitor(watched as never))
  const probe = async () => [(await get(`${url}/livez`))[0], (await get(`${url}/readyz`))[0]]
  t.deepEqual(await probe(), [200, 200], 'ready')
  stats = { status: 'notready', waitingFor: 'a peer' }
  t.deepEqual(await probe(), [200, 503], 'the others are away: a restart does not help')
  t.equal((await get(`${url}/readyz`))[1], 'notready: a peer\n')
  stats = { status: 'failed', failure: new ReplicatorError('LEVEL_STORE_FAILED', 'The disk is full') }
  t.deepEqual(await probe(), [503, 503], 'the disk was full: a restart helps as soon as it is not')
  stats = { status: 'failed', failure: new ReplicatorError('LEVEL_LOG_CORRUPT', 'Damaged') }
  t.deepEqual(await probe(), [200, 503], 'the log is damaged: a person has to decide')
})

test('beside other things on a server', { timeout }, async (t) => {
  const { replicator } = await start(t, 'berlin')
  const { server, url } = await listen(t)
  const show = monitor(replicator, { path: '/monitor' })
  server.on('request', (request, response) => { show(request, response, () => { response.end('the application') }) })
  t.equal((await get(`${url}/`))[1], 'the application')
  t.equal((await get(`${url}/monitors`))[1], 'the application')
  t.match((await get(`${url}/monitor`))[1], /^<!doctype html>/)
  t.equal((await get(`${url}/monitor/livez?verbose`))[1], 'ok\n')
  const [refusal, , refusalHeaders] = await get(`${url}/monitor/livez`, { method: 'POST' })
  t.deepEqual([refusal, refusalHeaders.get('allow')], [405, 'GET, HEAD'])
  const [status, text, headers] = await get(`${url}/monitor/status.json`, { method: 'HEAD' })
  t.deepEqual([status, text], [200, ''])
  t.ok(Number(headers.get('content-length')) > 0)
})

test('in Fastify, as the manual has it', { timeout }, async (t) => {
  const { replicator } = await start(t, 'berlin')
  const fastify = Fastify({ forceCloseConnections: true })
  t.teardown(async () => { await fastify.close() })
  const [recipe = ''] = /^fastify\..*/m.exec(readFileSync('docs/monitor.md', 'utf8')) ?? []
  runInNewContext(recipe, { fastify, show: monitor(replicator, { path: '/monitor' }) })
  fastify.get('/monitors', async () => 'the application')
  const url = await fastify.listen({ host: '127.0.0.1', port: 0 })
  for (const place of ['/monitor', '/monitor/', '/monitor?from=chat']) t.match((await get(url + place))[1], /^<!doctype html>/, place)
  t.equal((await get(`${url}/monitor/livez`))[1], 'ok\n')
  t.equal((await get(`${url}/monitors`))[1], 'the application')
  t.equal((await get(`${url}/monitor/other`))[0], 404)
})

test('its path may have any letters', { timeout }, async (t) => {
  const { replicator } = await start(t, 'berlin')
  for (const path of ['/übersicht', '/%C3%BCbersicht', '/cluster status/', '/a?b#c']) {
    const { server, url } = await listen(t)
    server.on('request', monitor(replicator, { path }))
    const typed = path.replace('?', '%3F').replace('#', '%23').replace(/\/$/, '')
    t.deepEqual((await get(`${url}${typed}/livez`)).slice(0, 2), [200, 'ok\n'], path)
  }
})

test('a server may answer by itself where that takes long', { timeout }, async (t) => {
  const { replicator } = await start(t, 'berlin')
  const { server, url } = await listen(t)
  const show = monitor(replicator)
  server.on('request', (request, response) => {
    show(request, response)
    if (request.url === '/status.json') response.writeHead(503).end('Too slow')
  })
  t.deepEqual((await get(`${url}/status.json`)).slice(0, 2), [503, 'Too slow'])
  t.equal((await get(`${url}/digest.json`))[0], 401, 'without an admin token, there is no digest')
  t.equal((await get(`${url}/livez`))[0], 200, 'the process lives')
})

test('a disk that stalls hides nothing else', { timeout }, async (t) => {
  const { statfs } = promises
  let asked = 0
  promises.statfs = (() => { asked++; return new Promise(() => {}) }) as never
  syncBuiltinESMExports()
  t.teardown(() => { promises.statfs = statfs; syncBuiltinESMExports() })
  const { replicator } = await start(t, 'berlin')
  const { server, url } = await listen(t)
  const watched = { db: { location: '.' }, on: replicator.on.bind(replicator), trace: () => [], stats: () => replicator.stats() }
  server.on('request', monitor(watched as never))
  for (const place of ['/status.json', '/']) t.equal((await get(url + place))[0], 200, place)
  t.equal(asked, 1, 'and is not asked again meanwhile')
})

test('metrics count, also beside those of an application', { timeout }, async (t) => {
  // As a service does it; the package is optional, so its types are not used here.
  const name = 'prom-client'
  const { Registry, Counter } = await import(name)
  const registry = new Registry()
  new Counter({ name: 'orders_total', help: 'Orders', registers: [registry] }).inc(3)
  const archive = { stats: () => ({ folder: '/backup', position: 1, behindMs: 1500, behindEntries: 2, running: true, error: null }) }
  const { replicator, url } = await start(t, 'berlin', { registry, archive })
  for (let i = 0; i < 5; i++) await replicator.db.put(`${i}`, '')
  const [, text, headers] = await get(`${url}/metrics`)
  t.match(String(headers.get('content-type')), /^text\/plain; version=0.0.4/)
  const values = new Map(text.split('\n').filter(line => /^[a-z]/.test(line)).map(line => line.split(/ (?=[^ ]+$)/) as [string, string]))
  t.equal(values.get('orders_total'), '3')
  t.equal(values.get('quorum_level_archive_behind_seconds'), '1.5')
  t.equal(values.get('quorum_level_live_members'), '1')
  t.equal(values.get('quorum_level_write_duration_seconds_count'), '5')
  t.equal(values.get('quorum_level_write_duration_seconds_bucket{le="+Inf"}'), '5')
  const buckets = [...values].filter(([name]) => name.startsWith('quorum_level_write_duration_seconds_bucket')).map(([, count]) => Number(count))
  t.deepEqual(buckets, [...buckets].sort((a, b) => a - b), 'buckets are cumulative')
  const { latency: { write } } = replicator.stats()
  t.equal(Number(values.get('quorum_level_write_duration_seconds_sum')), write.sumMs / 1000)
})

test('metrics have no position of a log that is still being read', { timeout }, async (t) => {
  const { replicator } = await start(t, 'berlin')
  const { server, url } = await listen(t)
  let logStart = 0
  const watched = { db: replicator.db, on: replicator.on.bind(replicator), stats: () => ({ ...replicator.stats(), logStart }) }
  server.on('request', monitor(watched as never))
  const positions = async (): Promise<number | undefined> => {
    return (await get(`${url}/metrics`))[1].match(/^quorum_level_log_position\{/gm)?.length
  }
  t.equal(await positions(), undefined)
  logStart = 1
  t.equal(await positions(), 5)
})
