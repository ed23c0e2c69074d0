/** The status, the probe, the gauge and the commands call a program running only while it serves. */
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import test from 'tape'
import type { Status } from '../../../lib/add-ons/monitor/index.ts'
import type { ServiceHost } from '../../support/program/service.ts'
import { request, service } from '../../support/program/service.ts'
import { statusWhen, textAt, untilStandbys } from '../../support/program/status.ts'
import { eventually } from '../../support/toolkit.ts'

const timeout = 600_000
const HEALTH = ['--health', '/health']

/** What each of the four says about the program on this host. */
async function signsOf (host: ServiceHost): Promise<unknown[]> {
  const { program } = await statusWhen(host.machine, ({ program }) => program)
  const gauge = /^quorum_level_program_running (\d)/m.exec(await textAt(host.machine, '/metrics'))?.[1]
  const card = /data-program="db1".*\n<p[^>]*>([^<]*)/.exec(await textAt(host.machine, '/'))?.[1]
  return [program?.state, await host.isActive(), gauge, card]
}

test('a program on a wrong port never runs, its failures add up, and a restart fails', { timeout }, async t => {
  if (process.platform !== 'linux') return t.comment('The ports are checked only on Linux')
  const [host] = await service(t, ['--hang-timeout', '3s'])
  const supervisor = host.start('alone')
  await untilStandbys(host.machine, 0)
  host.deploy({ hasWrongPort: true })
  const restart = host.machine.steer('restart')
  await supervisor.until(() => supervisor.events('program-stopped')[0])
  const seen = new Set<unknown>()
  const { health } = await statusWhen(host.machine, ({ program }) => {
    if (program?.failures !== 0) seen.add(program?.state)
    return program?.failures === 3
  })
  t.same([health, seen.has('starting'), seen.has('running')], ['bad', true, false])
  const { code, text } = await restart
  t.equal(code, 1)
  t.match(text, new RegExp(`it has not listened on port ${host.target} for 3 s.*raise --hang-timeout`))
})

test('callers wait for the first passed check, and a failing one shows everywhere, but holds nobody', { timeout }, async t => {
  const code = "state.health = 503; setInterval(() => { if (state.health === 503 && fs.existsSync('ready')) state.health = 200 }, 20)"
  const [host] = await service(t, HEALTH, { code })
  const supervisor = host.start('alone')
  const { summary } = await statusWhen(host.machine, ({ program }) => program?.problem.includes('503'))
  t.match(summary.text, /^The program is starting on db1\. Its health check fails \(status 503\)/)
  const held = request(host.port, '/', timeout)
  t.equal(await Promise.race([held, delay(1000, 'held')]), 'held')
  t.same(await signsOf(host), ['starting', false, '0', 'active, starting'])
  writeFileSync(join(host.current, 'ready'), '')
  t.equal(await held, 'db1 release 1')
  await untilStandbys(host.machine, 0)
  t.same(await signsOf(host), ['running', true, '1', 'active, running'])

  await request(host.port, '/sick')
  t.equal((await statusWhen(host.machine, ({ program }) => program?.state === 'unhealthy')).health, 'bad')
  t.same(await signsOf(host), ['unhealthy', true, '0', 'active, unhealthy'])
  t.equal(await request(host.port), 'db1 release 1')
  const start = await host.machine.steer('start')
  t.equal(start.code, 1)
  t.match(start.text, /^The program does not pass its checks\. The program is unhealthy on db1\. Its health check fails \(status 500\)/)

  await request(host.port, '/well')
  const { events } = await statusWhen(host.machine, ({ health }) => health === 'good')
  t.match(events.map(({ text }) => text).join(), /is unhealthy on db1.*recovered on db1/)
  t.same(['program-started', 'program-unhealthy', 'program-healthy'].map(name => supervisor.events(name).length), [1, 1, 1])
})

test('callers that cannot connect to a running program make the status bad, until one can', { timeout }, async t => {
  if (process.platform !== 'linux') return t.comment('Only Linux has this address')
  // The port is open, but not at an address that the forwarder tries.
  const code = `const listenOn = host => server.close().listen(process.env.PORT, host)
    server.once('listening', () => listenOn('127.0.0.2'))
    process.on('SIGUSR2', () => listenOn('127.0.0.1'))`
  const [host] = await service(t, [], { code })
  const supervisor = host.start('alone')
  await statusWhen(host.machine, ({ health, program }) => health === 'good' && program?.state === 'running')
  t.equal(await request(host.port, '/', 1000), null)
  await delay(6000)
  t.equal((await statusWhen(host.machine, ({ program }) => program)).health, 'good', 'one caller that has given up proves nothing')
  t.equal(await request(host.port, '/', 1000), null)
  const { summary } = await statusWhen(host.machine, ({ health }) => health === 'bad')
  t.match(summary.text, /The latest callers of db1 could not connect to the program's port/)
  process.kill(supervisor.program, 'SIGUSR2')
  t.equal(await request(host.port), 'db1 release 1')
  await statusWhen(host.machine, ({ health }) => health === 'good')
})

test('a restart fails if the program answers only its first checks', { timeout }, async t => {
  const [host] = await service(t, HEALTH)
  host.start('alone')
  await untilStandbys(host.machine, 0)
  host.deploy({ code: "server.once('request', () => setTimeout(() => { state.isStuck = true }, 500))" })
  const { code, text } = await host.machine.steer('restart')
  t.equal(code, 1)
  t.match(text, /no answer within 3 s/)
})

test('a program that answers nowhere is moved with growing pauses, and the advice works', { timeout }, async t => {
  const code = 'state.isStuck = true; setTimeout(() => { state.isStuck = false }, 8000)'
  const hosts = await service(t, HEALTH, { code })
  const all = hosts.map(host => host.start('join', { flags: ['--hang-timeout', '1s'] }))
  for (const supervisor of all) {
    await supervisor.until(() => supervisor.events('program-ended').length >= 3)
    const messages = supervisor.events('program-ended').slice(0, 3).map(({ message }) => message)
    t.same(messages.map(message => /again in (\d+) s/.exec(message)?.[1]), ['1', '2', '4'])
    t.match(messages[0]!, /raise --hang-timeout/)
  }
  t.equal((await statusWhen(hosts[0].machine, ({ program }) => program)).health, 'bad')

  await Promise.all(all.map(supervisor => supervisor.stop()))
  for (const host of hosts) host.start('join', { flags: ['--hang-timeout', '1m'] })
  await untilStandbys(hosts[0].machine, 2)
  t.match(String(await request(hosts[0].port)), /release 1/)
})

test('after the majority has returned, no member says that the lost term runs', { timeout }, async t => {
  const hosts = await service(t, HEALTH, { code: 'state.health = 503; setTimeout(() => { state.health = 200 }, 1500)' })
  const flags = ['--monitors', hosts.map(({ machine }) => machine.monitor).join()]
  for (const host of hosts) host.start('join', { flags })
  const { program } = await statusWhen(hosts[0].machine, ({ health, program }) => health === 'good' && program?.standbys.length === 2)
  const active = hosts.find(({ name }) => name === program?.machine)!
  const others = hosts.filter(host => host !== active)
  const hasEnd = ({ events }: Status): boolean => events.some(({ text }) => text.startsWith(`The program was ended on ${active.name}`))

  await Promise.all(others.map(({ supervisor }) => supervisor.kill()))
  await statusWhen(active.machine, hasEnd)
  t.match(await textAt(active.machine, '/'), /<h2>Program<\/h2>/, 'the section stays')
  for (const host of others) host.start('join', { flags })
  const claims: unknown[] = []
  await eventually(async () => {
    const reports = await Promise.all(hosts.map(({ machine }) => textAt(machine, '/status.json').then(text => JSON.parse(text).program, () => null)))
    claims.push(...reports.filter(report => report?.state === 'running' && report.term === program?.term))
    return reports.every(report => report?.state === 'running' && report.term !== program?.term)
  }, 120_000)
  t.same(claims, [])
  await untilStandbys(active.machine, 2)
  t.equal((await statusWhen(active.machine, hasEnd)).events.filter(({ text }) => text.includes('was ended')).length, 1)
})

test('a start never shows as running nowhere, and a missing standby is not called tolerance', { timeout }, async t => {
  const [host, ...others] = await service(t)
  host.start()
  for (const other of others) other.start('join', { flags: ['--node-only'] })
  const { failureTolerance } = await statusWhen(host.machine, status => status.program?.state === 'running' && status.failureTolerance?.members === 1)
  t.equal(failureTolerance?.text, 'The data would survive 1 member failure, but the program has no standby')

  t.equal((await host.machine.steer('stop')).code, 0)
  const start = host.machine.steer('start')
  const seen = new Set<string>()
  await eventually(async () => {
    const { program } = JSON.parse(await textAt(others[0].machine, '/status.json'))
    return seen.add(program?.state ?? 'stopped').has('running')
  }, 120_000)
  t.same([[...seen], (await start).code], [['stopped', 'starting', 'running'], 0])
})

test('after a takeover from a program that answers nothing, the status stays bad until one passes', { timeout }, async t => {
  const code = "state.isStuck = fs.existsSync('stuck'); setInterval(() => { state.isStuck = fs.existsSync('stuck') }, 20)"
  const [host] = await service(t, [...HEALTH, '--hang-timeout', '15s'], { code })
  const supervisor = host.start('alone')
  await statusWhen(host.machine, ({ health }) => health === 'good')
  writeFileSync(join(host.current, 'stuck'), '')
  t.match(await supervisor.programEnds(), /\(no answer within 3 s\)\. This machine is a standby/)
  const { health, summary } = await statusWhen(host.machine, ({ program }) => program?.state === 'starting' && program.problem.includes('no answer'))
  t.equal(health, 'bad', summary.text)
  rmSync(join(host.current, 'stuck'))
  t.equal((await statusWhen(host.machine, ({ program }) => program?.state === 'running')).health, 'fair')
})

test('during a stop, the status names no machine on which only a script runs', { timeout }, async t => {
  const hosts = await service(t)
  for (const host of hosts) host.start()
  const { program } = await untilStandbys(hosts[0].machine, 2)
  const other = hosts.find(({ name }) => name !== program?.machine)!
  t.equal((await other.machine.steer('stop')).code, 0)
  const machines = new Set<unknown>()
  let moments = 0
  // The moments between a script's ticket and its record are short.
  for (let scripts = 0; scripts < 20 && moments < 3; scripts++) {
    const script = other.machine.exec('')
    while (!script.hasExited) {
      const { program } = JSON.parse(await textAt(other.machine, '/status.json')) as Status
      machines.add(program?.machine ?? null)
      if (program?.state === 'stopping') moments++
    }
  }
  t.ok(moments > 0, `the status has shown ${moments} such moments`)
  t.same([...machines], [null])
})
