/** `--forward` while a supervisor of the last release runs the program. */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import test from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { commandPath, site } from '../support/program/machines.ts'
import type { ServiceHost } from '../support/program/service.ts'
import { HEALTH_FROM_FILE, NAIVE_STOP, request, service } from '../support/program/service.ts'
import { statusWhen, untilStandbys } from '../support/program/status.ts'
import { releasedSource } from '../support/released.ts'
import { OLDEST_MIXED, releaseNamed } from '../support/releases.ts'
import { defer } from '../support/toolkit.ts'

const timeout = 600_000

test(`a forwarded port leads to a holder of ${OLDEST_MIXED}, before and after a term of this version`, { timeout }, async t => {
  const executable = commandPath(releasedSource(releaseNamed(OLDEST_MIXED)))
  const { machines, machines: [db1, db2, db3] } = await site(t)
  const [front, unused, target] = await freePorts(3)
  await db1.adopt()
  for (const machine of machines) {
    machine.install(`await new ClassicLevel('db').open()
      ;(await import('node:http')).createServer((_, reply) => reply.end('${machine.name}')).listen(${target}, '127.0.0.1', () => console.log('up'))`)
  }
  const ask = async (): Promise<string> => await (await fetch(`http://127.0.0.1:${front}`, { headers: { connection: 'close' } })).text()
  const old = db1.join({ executable })
  db3.join({ flags: ['--level', 'db', '--node-only', '--forward', `${front}:${target}`] })
  await old.prints(/up/)
  const current = db2.join({ flags: ['--level', 'db', '--forward', `${unused}:${target}`] })
  await statusWhen(db3, ({ program }) => program?.standbys.length)
  t.is(await ask(), 'db1')

  await old.stop()
  t.is(await ask(), 'db2')

  db1.join({ executable })
  await untilStandbys(db3, 1)
  await current.stop()
  t.is(await ask(), 'db1')
})

test(`an upgrade from ${OLDEST_MIXED} adds --health and --stop-timeout machine by machine, under callers`, { timeout }, async t => {
  const executable = commandPath(releasedSource(releaseNamed(OLDEST_MIXED)))
  const hosts = await service(t, [], { code: NAIVE_STOP })
  const [first, second, last] = hosts
  for (const host of hosts) host.start('join', { executable })
  await untilStandbys(last.machine, 2)
  async function upgrade (host: ServiceHost): Promise<void> {
    await host.supervisor.stop()
    host.start('join', { flags: ['--health', '/health', '--stop-timeout', '5s'] })
    await untilStandbys(host.machine, 2)
  }
  const over = new AbortController()
  defer(t, () => { over.abort() })
  const replies: Array<string | null> = []
  const calling = (async () => {
    for (; !over.signal.aborted; await delay(100)) replies.push(await request(last.port, `/put/${replies.length}`, 60_000))
  })()

  await upgrade(first)
  t.equal((await last.machine.steer('switchover', '--to', first.name)).code, 0)
  await request(last.port, '/sick')
  const { health } = await statusWhen(last.machine, ({ program }) => program?.state === 'starting')
  t.not(health, 'good', 'the release does not call an unhealthy program running')
  t.equal(await request(last.port), 'db1 release 1', 'and holds no caller for it')
  t.equal((await first.machine.steer('switchover', '--to', second.name)).code, 0)
  t.equal((await untilStandbys(first.machine, 2)).program?.stopTimeoutMs, 30_000, 'its term has the default')
  await upgrade(second)
  over.abort()
  await calling
  await upgrade(last)

  t.same(replies.filter(reply => reply === null), [], `of ${replies.length} requests`)
  t.equal(JSON.parse(await request(last.port, '/keys') ?? '').length, replies.length)
})

test('a supervisor of 3.0.0 leads callers to a successor with a failing status, and takes over from it', { timeout }, async t => {
  const executable = commandPath(releasedSource(releaseNamed('3.0.0')))
  const hosts = await service(t, ['--health', '/health', '--hang-timeout', '15s'], { code: HEALTH_FROM_FILE })
  const [first, second, old] = hosts
  const answerWith = (status: number): void => { for (const { current } of hosts) writeFileSync(join(current, 'health'), String(status)) }
  first.start()
  second.start()
  await untilStandbys(first.machine, 1)
  old.start('join', { executable })
  const { program } = await untilStandbys(old.machine, 2)
  const successor = program?.standbys[0]

  answerWith(503)
  const { health, summary } = await statusWhen(old.machine, ({ program }) => program?.state === 'unhealthy' && program.machine === successor)
  t.equal(health, 'bad')
  t.match(summary.text, /Its health check fails \(status 503\).*callers still reach it/)
  t.same(await Promise.all(hosts.map(({ port }) => request(port))), hosts.map(() => `${successor} release 1`))

  answerWith(200)
  await untilStandbys(old.machine, 2)
  answerWith(429)
  await statusWhen(first.machine, ({ program }) => program?.isRateLimited)
  t.equal(await request(old.port), `${successor} release 1`)

  answerWith(200)
  t.equal((await old.machine.steer('switchover', '--to', old.name)).code, 0)
  t.same(await Promise.all(hosts.map(({ port }) => request(port))), hosts.map(() => `${old.name} release 1`))
  writeFileSync(join(old.current, 'health'), '503')
  await statusWhen(first.machine, ({ program }) => program?.state === 'running' && program.machine !== old.name)
  t.match(String(await request(old.port)), /^db[12] release 1$/, 'this version takes over from it in turn')
})
