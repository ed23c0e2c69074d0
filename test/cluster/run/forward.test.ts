/** `run --forward` with real supervisors. `test/unit/run/forward` has the connections' details. */
import { existsSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import test from 'tape'
import type { Test } from 'tape'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import { ask, End, program } from '../../support/program/forwarding.ts'
import type { Machine, Started } from '../../support/program/machines.ts'
import { loneMachine, site } from '../../support/program/machines.ts'
import { statusWhen, untilStandbys } from '../../support/program/status.ts'
import { defer, eventually } from '../../support/toolkit.ts'

const timeout = 300_000

/** Speaks first, stores the caller's line, and answers with the number of times that it has got that line. */
const COUNTER = `import net from 'node:net'
  const db = new ClassicLevel('db'); await db.open()
  const server = net.createServer(socket => {
    socket.on('error', () => {}).write(process.env.NAME + ' ')
    socket.once('data', async line => {
      const count = Number(await db.get(line) ?? 0) + 1
      await db.put(line, String(count))
      socket.end(String(count))
    })
  }).listen(process.env.PORT, '127.0.0.1', () => console.log('up'))
  process.on('SIGTERM', () => server.close(() => process.exit()))`

interface Front { machine: Machine, port: number, target: number, supervisor: Started, start: () => void }

/** Three nodes on one machine, each with a PORT and a PROGRAM_PORT of its own. The first is active. */
async function fronts (t: Test): Promise<[Front, Front, Front]> {
  const { machines } = await site(t)
  await machines[0].adopt()
  const all: Front[] = []
  for (const machine of machines) {
    const [port = 0, target = 0] = await freePorts(2)
    const start = (): Started => machine.install(COUNTER)
      .join({ flags: ['--level', 'db', '--forward', `${port}:${target}`], env: { PORT: target, NAME: machine.name } })
    const front: Front = { machine, port, target, supervisor: start(), start: () => { front.supervisor = start() } }
    all.push(front)
  }
  await untilStandbys(machines[0], 2)
  // Any of them can be the first to get the lock.
  t.is((await machines[0].steer('switchover', '--to', 'db1')).code, 0)
  await untilStandbys(machines[0], 2)
  return all as [Front, Front, Front]
}

test('every machine leads to the program, and callers wait through a switchover, a restart, a stop and a kill', { timeout }, async t => {
  const all = await fronts(t)
  t.same(await Promise.all(all.map(({ port }) => ask(port, `first ${port}`))), ['db1 1', 'db1 1', 'db1 1'])

  const [first, ...others] = all
  let lines = 0
  /** Makes new connections throughout the action. Resolves with the distinct replies. */
  async function repliesDuring (callers: readonly Front[], action: () => Promise<unknown>): Promise<string[]> {
    const [state, replies] = [{ isOver: false }, new Set<string>()]
    const calling = Promise.all(callers.map(async ({ port }) => {
      while (!state.isOver) replies.add(await ask(port, `line ${lines++}`))
      replies.add(await ask(port, `line ${lines++}`))
    }))
    await eventually(() => replies.size)
    await action().finally(() => { state.isOver = true })
    await calling
    return [...replies]
  }
  async function steer (verb: string, ...flags: string[]): Promise<void> {
    const { code, stderr } = await first.machine.command(['program', verb, first.machine.monitor, '--yes', ...flags])
    if (code !== 0) throw new Error(stderr)
  }
  t.same(await repliesDuring(all, () => steer('switchover', '--to', 'db3')), ['db1 1', 'db3 1'])
  t.same(await repliesDuring(all, () => steer('restart')), ['db3 1'])

  await steer('stop')
  const held = Promise.all(all.map(({ port }) => ask(port, `held ${port}`)))
  await steer('start')
  t.same((await held).filter(reply => !/^db\d 1$/.test(reply)), [], 'callers wait while the program is stopped')

  if ((await untilStandbys(first.machine, 2)).program?.machine !== 'db1') await steer('switchover', '--to', 'db1')
  t.match((await repliesDuring(others, () => first.supervisor.stop())).join(), /^db1 1,db[23] 1$/)

  first.start()
  const active = (await untilStandbys(first.machine, 2)).program?.machine
  const killed = all.find(({ machine }) => machine.name === active) as Front
  await killed.supervisor.kill()
  // The kernel accepts connections until the last thread of the program has gone.
  await eventually(async () => await ask(killed.target, `probe ${lines++}`) === 'ECONNREFUSED')
  const late = await Promise.all(all.filter(({ machine }) => machine.name !== active).map(({ port }) => ask(port, `late ${port}`)))
  t.same(late.filter(reply => !/^db\d 1$/.test(reply) || reply.startsWith(active ?? '')), [])
})

test('a busy program gets SIGTERM only when it has accepted its backlog', { timeout }, async t => {
  if (process.platform !== 'linux') return t.comment('The backlog is known only on Linux')
  const [machine, [port = 0, target]] = [await loneMachine(t), await freePorts(2)]
  // Like a server that hashes a password for each caller. The file keeps the backlog until the stop has begun.
  const supervisor = machine.install(`${COUNTER}
    server.on('connection', () => block(100))
    process.on('SIGUSR2', () => { console.log('busy'); while (fs.existsSync('busy')) block(10) })`)
    .alone({ flags: ['--level', 'db', '--local', 'busy', '--forward', `${port}:${target}`], env: { PORT: target, NAME: 'db1' } })
  await untilStandbys(machine, 0)
  await supervisor.prints(/up/)
  writeFileSync(join(machine.home, 'busy'), '')
  await supervisor.signalProgram('SIGUSR2')
  await supervisor.prints(/busy/)
  const replies = Promise.all(Array.from({ length: 10 }, (_, i) => ask(port, `line ${i}`)))
  const restarted = machine.steer('restart')
  await statusWhen(machine, ({ program }) => program?.state === 'stopping')
  rmSync(join(machine.home, 'busy'))
  t.same(await replies, Array(10).fill('db1 1'))
  t.is((await restarted).code, 0)
})

test('a port that is in use ends the supervisor before its node has joined', { timeout }, async t => {
  const [{ machines: [db1, db2] }, { port }] = [await site(t), await program(t)]
  await db1.adopt()
  const supervisor = db2.install(COUNTER).join({ flags: ['--level', 'db', '--forward', `${port}:1`] })
  t.is(await supervisor.exited, 2)
  t.match(supervisor.events('exit')[0]?.message ?? '', /^--forward cannot listen on 127.0.0.1:\d+ \(EADDRINUSE\)/)
  t.notOk(existsSync(join(db2.directory, 'CURRENT')))
})

test('a machine refuses callers until its node has joined, so that they try another', { timeout }, async t => {
  const [{ machines: [db1, db2, db3] }, [port = 0, taken = 0, target]] = [await site(t), await freePorts(3)]
  await db1.adopt()
  const start = (machine: Machine, ...flags: string[]): Started =>
    machine.install(COUNTER).join({ flags: ['--level', 'db', ...flags], env: { PORT: target, NAME: machine.name } })
  const early = [start(db2, '--node-only', '--forward', `${port}:${target}`), start(db3, '--forward', `${taken}:${target}`)] as const
  for (const { monitor } of [db2, db3]) await eventually(() => fetch(`http://${monitor}/livez`).then(() => true, () => false), timeout)
  t.is(await ask(port, 'early'), 'ECONNREFUSED')

  await program(t, () => {}, taken)
  // If db3 joined first, its exit would leave a cluster of two without a majority.
  early[1].child.kill('SIGSTOP')
  start(db1, '--forward', `${(await freePorts(1))[0]}:${target}`)
  await eventually(async () => (await ask(port, 'later')).startsWith('db1 '), timeout)
  early[1].child.kill('SIGCONT')
  t.is(await early[1].exited, 2, 'a port that was taken meanwhile ends the supervisor')
  t.match(early[1].events('exit')[0]?.message ?? '', /^--forward cannot listen on .*EADDRINUSE/)
})

test('a port that closes below an unknown wrapper ends the term, and a caller waits for the next', { timeout }, async t => {
  if (process.platform !== 'linux') return t.comment('The ports are checked only on Linux')
  const [machine, [port = 0, target]] = [await loneMachine(t), await freePorts(2)]
  const supervisor = machine.install(`${COUNTER}; stay(); process.on('SIGUSR2', () => server.close(() => console.log('closed')))`)
    .alone({ flags: ['--level', 'db', '--forward', `${port}:${target}`, '--hang-timeout', '8s'], env: { PORT: target, NAME: 'db1' } })
  await supervisor.prints(/up/)
  await supervisor.signalProgram('SIGUSR2')
  await supervisor.prints(/closed/)
  t.is(await ask(port, 'held'), 'db1 1')
  t.match(await supervisor.programEnds(), new RegExp(`It has not listened on port ${target} for 8 s`))
})

test("callers take at most half of the descriptors, and the program's writes continue", { timeout }, async t => {
  if (process.platform !== 'linux') return t.comment('The limit is read only on Linux')
  const [machine, [port = 0, target = 0]] = [await loneMachine(t), await freePorts(2)]
  const supervisor = machine.install(COUNTER).alone({
    flags: ['--level', 'db', '--forward', `${port}:${target}`],
    env: { PORT: target, NAME: 'db1' },
    before: ['sh', '-c', 'ulimit -n 4000 && exec "$@"', 'sh']
  })
  await supervisor.prints(/up/)
  const callers: End[] = []
  defer(t, () => { for (const { socket } of callers) socket.destroy() })
  while (callers.length < 1100) {
    const socket = connect(port, '127.0.0.1')
    callers.push(new End(socket))
    await new Promise(resolve => socket.on('connect', resolve).on('close', resolve))
  }
  await eventually(() => callers.every(({ text, socket }) => text !== '' || socket.destroyed))
  const admitted = callers.filter(({ text }) => text !== '')
  t.is(admitted.length, 1000)
  for (const [i, { socket }] of admitted.entries()) socket.write(`line ${i}`)
  await Promise.all(admitted.map(({ outcome }) => outcome))
  t.same(new Set(admitted.map(({ text }) => text)), new Set(['db1 1']))
  t.match((await supervisor.until(() => supervisor.events('caller-reset')[0])).message, /limit of 1000 connections/)
})
