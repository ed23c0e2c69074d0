/** `run --forward` on three network hosts, whose own names resolve to loopback. */
import { symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import test from 'tape'
import type { Status } from '../../../lib/add-ons/monitor/index.ts'
import { root } from '../../support/folders.ts'
import { End } from '../../support/program/forwarding.ts'
import { commandPath, ENVIRONMENT, Started } from '../../support/program/machines.ts'
import type { Host } from '../../support/standby/network.ts'
import { privateNetwork } from '../../support/standby/network.ts'
import { eventually, tempDirectory } from '../../support/toolkit.ts'

const timeout = 600_000

/** Tells each caller its machine and the caller's address. At SIGUSR2, it listens only on loopback. */
const APP = `const server = require('net').createServer(socket => socket.on('error', () => {}).write(process.env.NAME + ' ' + socket.remoteAddress))
  new (require('classic-level').ClassicLevel)('db').open().then(() => server.listen(8080, '0.0.0.0'))
  process.on('SIGUSR2', () => server.close().listen(8080, '127.0.0.1'))`

test('callers of any host reach the program, never look local, and leave a host that is cut off', { timeout }, async t => {
  const folder = await tempDirectory(t)
  symlinkSync(join(root, 'node_modules'), join(folder, 'node_modules'))
  const network = await privateNetwork(t, folder)
  const { hosts, hosts: [db1, db2, db3] } = network
  const start = (host: Host, ...words: string[]): Started =>
    new Started(t, ['nsenter', ...host.enter([process.execPath, commandPath(), ...words])], host.folder, { ...ENVIRONMENT, NAME: host.name })
  const adoption = start(db1, 'adopt', 'node', '--level', 'db', '--allow-empty', '--name', 'db1', '--json')
  await adoption.exited
  const flags = ['--cluster', JSON.parse(adoption.stdout).cluster, '--level', 'db', '--forward', '0.0.0.0:80:8080', '--stop-timeout', '1s', '--json']
  const supervisors = hosts.map(host => {
    writeFileSync(join(host.folder, 'app.cjs'), APP)
    return start(host, 'run', 'node', 'db1:3100', 'db2:3100', 'db3:3100', '--name', host.name, ...flags, '--', process.execPath, 'app.cjs')
  })
  const monitor = await network.forward('db3', 9000)
  const statusWhen = (condition: (status: Status) => unknown): Promise<Status> => eventually(async () => {
    const status = await fetch(`http://127.0.0.1:${monitor}/status.json`).then(reply => reply.json() as Promise<Status>, () => null)
    return status !== null && Boolean(condition(status)) && status
  }, 120_000)
  async function call ({ name }: Host): Promise<End> {
    const end = new End((await network.connect(name, 80)).resume())
    await eventually(() => end.text)
    t.teardown(() => { end.socket.destroy() })
    return end
  }

  await statusWhen(({ program }) => program?.standbys.length === 2)
  // Any of them can be the first to get the lock.
  t.is(await start(db3, 'program', 'switchover', '127.0.0.1:9000', '--to', 'db1').exited, 0)
  await statusWhen(({ program }) => program?.standbys.length === 2)
  const ends = await Promise.all(hosts.map(call))
  t.same(ends.map(({ text }) => text), ['db1 192.0.2.11', 'db1 192.0.2.12', 'db1 192.0.2.13'])

  // This drops the port's replies to db2, as a firewall would.
  const rule = 'to 192.0.2.12 ipproto tcp sport 8080 blackhole'
  db1.sh(`ip rule add ${rule}`)
  // Only failures that span 5 s count. Each of these callers gives up before its dial does.
  for (let i = 0; i < 8; i++) {
    const impatient = new End((await network.connect('db2', 80)).resume())
    impatient.socket.end()
    await impatient.outcome
    await delay(1000)
  }
  const blocked = await statusWhen(({ health }) => health === 'bad')
  t.match(blocked.summary.text, /^The program runs on db1\..* The latest callers of db2 could not connect/)
  db1.sh(`ip rule delete ${rule}`)
  await call(db2)
  await statusWhen(({ summary }) => !summary.text.includes('could not connect'))

  network.setLink(db1, 'down')
  const held = await Promise.all([db2, db3].map(call))
  const successor = hosts.findIndex(({ name }) => held[0]?.text.startsWith(name))
  t.same(held.map(({ text }) => text), [12, 13].map(own => `db${successor + 1} 192.0.2.${own}`))
  t.same(await Promise.all(ends.slice(1).map(({ outcome }) => outcome)), ['ECONNRESET', 'ECONNRESET'])

  network.setLink(db1, 'up')
  t.is((await call(db1)).text, `db${successor + 1} 192.0.2.11`)

  const active = supervisors[successor] as Started
  process.kill(active.program, 'SIGUSR2')
  const { health, summary } = await statusWhen(({ program }) => program?.isLoopbackOnly)
  t.same([health, summary.text.includes('only on loopback')], ['bad', true])
  t.match(active.events('loopback-only')[0]?.message ?? '', /port 8080/)
  const remote = new End((await network.connect(`db${successor + 1}`, 80)).resume())
  t.same([await remote.outcome, remote.text], ['ECONNRESET', ''], 'a remote caller is held for 36 s, and is not led to loopback')
})
