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
  /** Resolves with the status of the first answer, from whichever machine runs the program. */
  const ask = (method: string, path: string, body?: string, more = {}): Promise<number> => eventually(async () => {
    const init = { method, body: body ?? null, headers: { 'content-type': 'application/json', ...more } }
    for (const port of ports) {
      const reply = await fetch(`http://127.0.0.1:${port}${path}`, init).catch(() => null)
      if (await reply?.arrayBuffer() !== undefined) return reply?.status
    }
    return await delay(200, undefined)
  }, 120_000)

  await db1.adopt(['--level-folder', 'data', '--allow-empty'])
  for (const machine of machines) boot(machine, [])
  const active = named((await statusWhen(db1, ({ program }) => program?.pinnedTo)).program?.pinnedTo)
  t.same([await ask('PUT', '/orders'), await ask('PUT', '/_config/admins/ann', '"made-up"')], [201, 200])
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
  for (let kills = 1; kills <= 2; kills++) {
    const victim = named((await untilStandbys(db1, 2)).program?.machine)
    await supervisors.get(victim)?.kill()
    await statusWhen(machines.find(machine => machine !== victim) as Machine, ({ program }) =>
      program?.state === 'running' && program.machine !== victim.name)
    // A refused DELETE crashes pouchdb-server, also without a supervisor, so this reads the settings instead.
    const login = { authorization: `Basic ${btoa('ann:made-up')}` }
    const answers = [await ask('GET', '/orders'), await ask('GET', '/_config'), await ask('GET', '/_config', undefined, login)]
    t.same(answers, [200, 401, 200], `after kill ${kills}, only the admin has access`)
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
