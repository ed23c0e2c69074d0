/** `run --forward` with real supervisors. `test/unit/run/forward` has the connections' details. */
import { once } from 'node:events'
import { connect } from 'node:net'
import test from 'tape'
import type { Test } from 'tape'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import type { Machine, Started } from '../../support/program/machines.ts'
import { isAlive, site } from '../../support/program/machines.ts'
import { untilStandbys } from '../../support/program/status.ts'
import { eventually } from '../../support/toolkit.ts'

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

/** Resolves with all that the other side has sent, or with the error's code. */
async function ask (port: number, line: string): Promise<string> {
  let reply = ''
  const socket = connect(port, '127.0.0.1').setEncoding('utf8').on('data', text => { reply += text })
  socket.write(line)
  return await once(socket, 'end').then(() => reply, error => error.code)
}

interface Front { machine: Machine, port: number, supervisor: Started, start: () => void }

/** Three nodes on one machine, each with a PORT and a PROGRAM_PORT of its own. The first is active. */
async function fronts (t: Test): Promise<[Front, Front, Front]> {
  const { machines } = await site(t)
  await machines[0].adopt()
  const all: Front[] = []
  for (const machine of machines) {
    const [port = 0, target] = await freePorts(2)
    const start = (): Started => machine.install(COUNTER)
      .join({ flags: ['--level', 'db', '--forward', `${port}:${target}`], env: { PORT: target, NAME: machine.name } })
    const front: Front = { machine, port, supervisor: start(), start: () => { front.supervisor = start() } }
    all.push(front)
  }
  await untilStandbys(machines[0], 2)
  return all as [Front, Front, Front]
}

test('every machine leads to the program, and callers wait through a stop and a kill', { timeout }, async t => {
  const all = await fronts(t)
  t.same(await Promise.all(all.map(({ port }) => ask(port, `first ${port}`))), ['db1 1', 'db1 1', 'db1 1'])

  const [first, ...others] = all
  const state = { isStopped: false }
  const replies: string[] = []
  const calling = Promise.all([...others, ...others].map(async ({ port }, caller) => {
    for (let i = 0; !state.isStopped || replies.at(-1)?.startsWith('db1') === true; i++) replies.push(await ask(port, `${caller} ${i}`))
  }))
  t.is(await first.supervisor.stop(), 0)
  state.isStopped = true
  await calling
  t.same(replies.filter(reply => !/^db\d 1$/.test(reply)), [], 'no call has failed, or was delivered twice')

  first.start()
  const active = (await untilStandbys(first.machine, 2)).program?.machine
  await all.find(({ machine }) => machine.name === active)?.supervisor.kill()
  const pid = all.find(({ machine }) => machine.name === active)?.supervisor.program ?? 0
  await eventually(() => !isAlive(pid), timeout)
  const late = await Promise.all(all.filter(({ machine }) => machine.name !== active).map(({ port }) => ask(port, `late ${port}`)))
  t.same(late.filter(reply => !/^db\d 1$/.test(reply) || reply.startsWith(active ?? '')), [])
})
