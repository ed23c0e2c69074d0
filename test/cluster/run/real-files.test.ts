/** The files of real programs and libraries from npm. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import test from 'tape'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import { installFromNpm } from '../../support/from-npm.ts'
import type { Machine, Started } from '../../support/program/machines.ts'
import { loneMachine, site } from '../../support/program/machines.ts'
import { pouchdbServer } from '../../support/program/real-programs.ts'
import { statusWhen, untilStandbys } from '../../support/program/status.ts'
import { eventually } from '../../support/toolkit.ts'

const timeout = 900_000

test("pouchdb-server is pinned without the guide's flags, and keeps its admins through kills with them", { timeout }, async t => {
  const { project, start, files = [] } = pouchdbServer()
  const row = /^\| `pouchdb-server`.*/m.exec(readFileSync('docs/existing-programs.md', 'utf8'))?.[0] ?? ''
  t.same(row.match(/--(file|local) [^`]+/g)?.flatMap(flag => flag.split(' ')), files)
  const { machines, machines: [db1] } = await site(t, project)
  const [ports, supervisors] = [await freePorts(3), new Map<Machine, Started>()]
  const boot = (machine: Machine, more: readonly string[]): unknown => supervisors.set(
    machine, machine.join({ ...start(ports[machines.indexOf(machine)] as number), flags: ['--level-folder', 'data', ...more] }))
  const named = (name: unknown): Machine => machines.find(one => one.name === name) as Machine
  const until = (machine: Machine, status: number, method: string, path: string, body?: string): Promise<unknown> =>
    eventually(async () => {
      const url = `http://127.0.0.1:${ports[machines.indexOf(machine)]}${path}`
      const reply = await fetch(url, { method, body: body ?? null, headers: { 'content-type': 'application/json' } }).catch(() => null)
      await reply?.arrayBuffer()
      return reply?.status === status || await delay(200, false)
    }, 120_000)

  await db1.adopt(['--level-folder', 'data', '--allow-empty'])
  for (const machine of machines) boot(machine, [])
  let active = named((await statusWhen(db1, ({ program }) => program?.pinnedTo)).program?.pinnedTo)
  await until(active, 201, 'PUT', '/orders')
  await until(active, 200, 'PUT', '/_config/admins/ann', '"made-up"')
  const others = machines.filter(machine => machine !== active)
  for (const flag of ['--file ./config.json', '--local ./log.txt']) t.ok(supervisors.get(active)?.stderr.includes(flag), `the log names ${flag}`)
  await statusWhen(db1, ({ failureTolerance }) => failureTolerance?.members === 1)
  await supervisors.get(active)?.kill()
  await statusWhen(others[0] as Machine, ({ program }) => program?.state === 'nowhere')
  t.same(others.map(machine => supervisors.get(machine)?.program), [0, 0], 'no machine without the admins has started it')

  for (const machine of [active, ...others]) {
    await supervisors.get(machine)?.stop()
    boot(machine, files)
    await statusWhen(machine, ({ program }) => program?.state === 'running')
  }
  for (let kills = 1; kills <= 3; kills++) {
    await untilStandbys(active, 2)
    const victim = active
    await supervisors.get(victim)?.kill()
    const witness = machines.find(machine => machine !== victim) as Machine
    active = named((await statusWhen(witness, ({ program }) => program?.state === 'running' && program.machine !== victim.name)).program?.machine)
    // An anonymous deletion that succeeded would turn every later answer into 404.
    await until(active, 200, 'GET', '/orders')
    await until(active, 401, 'DELETE', '/orders')
    t.pass(`after kill ${kills}, ${active.name} refuses an anonymous deletion`)
    boot(victim, files)
  }
})

const LIBRARIES = {
  'pino, to a file in a worker': [['--local', './logs'], `
    const transport = require('pino').transport({ target: 'pino/file', options: { destination: 'logs/app.log', mkdir: true } })
    require('pino')(transport).info('hello'); await require('events').once(transport, 'ready')`],
  'multer, with 30 uploads': [['--local', './uploads'], `
    const upload = require('multer')({ dest: 'uploads/' }).single('file')
    const server = require('http').createServer((request, reply) => upload(request, reply, () => reply.end())).listen(0, '127.0.0.1')
    await require('events').once(server, 'listening')
    const body = new FormData(); body.set('file', new Blob(['text']), 'a.txt')
    for (let i = 0; i < 30; i++) await fetch('http://127.0.0.1:' + server.address().port, { method: 'POST', body })`],
  'tsx and pino, to the standard output': [[], "const greeting: string = 'hello'; require('pino')().info(greeting)"]
} as const

for (const [name, [flag, code]] of Object.entries(LIBRARIES)) {
  test(`${name}: at most one flag, which the log names`, { timeout }, async t => {
    const project = installFromNpm('files-beside-level', ['classic-level@3.0.0', 'multer@2', 'pino@9', 'tsx@4'])
    const machine = await loneMachine(t, ['--level', 'db'], project)
    writeFileSync(join(machine.home, 'app.cts'), `(async () => {
      await new (require('classic-level').ClassicLevel)('db').open(); ${code}
      console.log('done'); setInterval(() => {}, 1000) })()`)
    const command = [join(project, 'node_modules/.bin/tsx'), 'app.cts']
    for (const flags of flag.length === 0 ? [flag] : [[], flag]) {
      const supervisor = machine.alone({ command, flags: ['--level', 'db', ...flags] })
      await supervisor.prints(/done/)
      const { program } = await untilStandbys(machine, 0)
      await supervisor.stop()
      const advised = new Set(supervisor.events('pinned').map(({ message }) => /--local \S+/.exec(message)?.[0]))
      t.same([program?.pinnedTo, [...advised]], flags === flag ? [null, []] : ['db1', [flag.join(' ')]])
    }
  })
}
