/** The files of docs/locks.md and of examples/standby work as they are printed, on three hosts. */
import { spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import type { Socket } from 'node:net'
import { dirname, join } from 'node:path'
import { text } from 'node:stream/consumers'
import { connect as connectTls } from 'node:tls'
import test from 'tape'
import type { Status } from '../../lib/add-ons/monitor/index.ts'
import { replaced } from '../support/recipes.ts'
import { standbyProject, testedLibraries } from '../support/standby/project.ts'
import { embeddedGuide, startSite, variablesOf } from '../support/standby/site.ts'
import { defer, manual } from '../support/toolkit.ts'

const timeout = 300_000
const project = standbyProject(testedLibraries)

async function get (socket: Socket, path: string): Promise<string> {
  socket.write(`GET ${path} HTTP/1.0\r\n\r\n`)
  return await text(socket)
}

test("the example's command forms a cluster where a machine's own name is 127.0.1.1", { timeout }, async t => {
  const site = await startSite(t, project)
  const children = new Map(site.hosts.map(host => {
    writeFileSync(join(host.folder, 'secret'), 'a secret for this test only')
    const command = replaced(manual('examples/standby/README.md').block('start'), 'HOST=db1', `HOST=${host.name}`)
    return [host, site.launch(host, ['sh', '-c', `exec env ${command}`], { PATH: `${dirname(process.execPath)}:${process.env.PATH}` })]
  }))
  const mqtt = createRequire(join(project, 'package.json'))('mqtt')
  async function connect (name: string): Promise<any> {
    const client = mqtt.connect({ host: '127.0.0.1', port: await site.forward(name, 1883), reconnectPeriod: 0 })
    defer(t, () => client.end(true))
    return client
  }

  const first = await site.active(1883)
  const publisher = await connect(first.name)
  await publisher.publishAsync('readings', 'kept', { qos: 2, retain: true })
  await publisher.endAsync()
  await site.stop(children.get(first), 'SIGKILL')
  const subscriber = await connect((await site.active(1883)).name)
  const [, payload] = await once(subscriber.subscribe('readings'), 'message')
  t.equal(String(payload), 'kept', 'another host has taken over, with the data')
})

test('ALONE refuses a missing or empty directory, and leaves it so', { timeout }, async t => {
  const { hosts: [host] } = await startSite(t, project)
  const data = join(host.folder, 'data')
  for (const prepare of [() => {}, () => { mkdirSync(data) }]) {
    prepare()
    const env = { ...process.env, ...variablesOf(host), ALONE: '1' }
    const { status, stderr } = spawnSync('nsenter', host.enter([process.execPath, 'server.mjs']), { env, encoding: 'utf8', timeout: 60_000 })
    t.equal(status, 1)
    t.match(stderr, /^Error: ALONE needs an existing database/m)
  }
  t.same(readdirSync(data), [])
})

for (const hasTls of [false, true]) {
  test(`each host's monitor shows all members, ${hasTls ? 'only with' : 'without'} TLS`, { timeout }, async t => {
    const site = await startSite(t, project)
    const secrets = join(site.callers.folder, 'secrets')
    if (hasTls) site.callers.sh(manual('docs/tls.md').block('certificates'))
    for (const host of site.hosts) {
      if (hasTls) {
        cpSync(secrets, host.folder, { recursive: true })
        const tls = "tls: { certFile: 'tls.crt', keyFile: 'tls.key', caFile: 'ca.crt' }, ...members"
        writeFileSync(join(host.folder, 'node.mjs'), replaced(replaced(embeddedGuide.block('node.mjs'), '...members', tls), 'http:', 'https:'))
      }
      site.launch(host, [process.execPath, 'server.mjs'], variablesOf(host))
    }
    const active = await site.active(8080)
    await site.until(() => site.output().includes('This process is now active'))

    for (const { name } of site.hosts) {
      const status = await site.until(async () => {
        if (!await site.accepts(name, 9000)) return false
        const socket = await site.connect(name, 9000)
        const reply = await get(hasTls ? connectTls({ socket, servername: name, ca: readFileSync(join(secrets, 'ca.crt')) }) : socket, '/status.json')
        const status = JSON.parse(reply.slice(reply.indexOf('\r\n\r\n'))) as Status
        return status.health === 'good' && status.nodes.length === 3 && status.activeProcesses?.[0]?.standbys === 2 && status
      })
      t.same(status.nodes.map(({ name, self }) => [name, self?.status]), [['db1', 'ready'], ['db2', 'ready'], ['db3', 'ready']], name)
      t.equal(status.nodes.find(({ id }) => id === status.activeProcesses?.[0]?.holder)?.name, active.name, 'and names the active one')
      t.match(await get(await site.connect(name, 9000), '/status.json'), hasTls ? /^HTTP\S+ 400 / : /^HTTP\S+ 200 /, 'in plain text')
    }
  })
}

test('nginx carries 10,000 connections to the only host that listens', { timeout }, async t => {
  const site = await startSite(t, project)
  const echo = "require('node:net').createServer(socket => socket.on('error', () => {}).pipe(socket)).listen(8080)"
  site.launch(site.hosts[1], [process.execPath, '-e', echo])
  await site.active(8080)
  await site.startNginx()

  const sockets: Socket[] = []
  defer(t, () => { for (const socket of sockets) socket.destroy() })
  const answers = (socket: Socket): Promise<boolean> => new Promise(resolve => {
    socket.once('data', () => { resolve(true) }).on('error', () => {}).write('ping')
    if (socket.destroyed) resolve(false)
    socket.once('close', () => { resolve(false) })
  })
  await Promise.all(Array.from({ length: 50 }, async () => {
    for (let i = 0; i < 200; i++) {
      const socket = await site.connect('127.0.0.1', 80)
      sockets.push(socket)
      await answers(socket)
    }
  }))
  t.equal((await Promise.all(sockets.map(answers))).filter(Boolean).length, 10_000)
})

test('nginx passes a reply to a half-closed caller, and retries a host that has just failed', { timeout }, async t => {
  const site = await startSite(t, project)
  await site.startNginx()
  async function call (): Promise<string> {
    const socket = await site.connect('127.0.0.1', 80)
    return await text(socket.end('request')).catch(() => '')
  }
  // The reply follows the caller's end. A request makes the server stop listening, and SIGUSR2 makes it listen again.
  const program = site.launch(site.hosts[1], [process.execPath, '-e', `
    const server = require('node:net').createServer({ allowHalfOpen: true }, socket => {
      socket.on('error', () => {}).once('data', () => socket.on('end', () => { server.close(); socket.end('reply') }))
    }).listen(8080)
    process.on('SIGUSR2', () => server.listen(8080))
    setInterval(() => {}, 1000)`])
  for (let round = 0; round < 5; round++) {
    await site.active(8080)
    t.equal(await call(), 'reply')
    t.equal(await call(), '', 'all three hosts count as failed')
    program.kill('SIGUSR2')
  }
})
