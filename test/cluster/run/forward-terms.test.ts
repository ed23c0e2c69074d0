/** Forwarded callers reach only a program that can serve them: not one that is about to stop, and no script. */
import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import test from 'tape'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import { ask } from '../../support/program/forwarding.ts'
import { site } from '../../support/program/machines.ts'
import { statusWhen, untilStandbys } from '../../support/program/status.ts'
import { eventually } from '../../support/toolkit.ts'

const timeout = 300_000

/** At SIGTERM it is busy for a while, so that its close resets the callers that have arrived since. */
const answers = (name: string, port: unknown): string => `await new ClassicLevel('db').open()
  const server = (await import('node:net')).createServer(socket => socket.on('error', () => {}).once('data', () => socket.end('${name}')))
  server.listen(${port}, '127.0.0.1', () => console.log('up'))
  process.on('SIGTERM', () => { block(300); server.close(() => process.exit()) })`

test('the program gets SIGTERM only when a machine that is late holds its callers', { timeout }, async t => {
  const [{ folder, machines: [db1, db2] }, [own, port = 0, target]] = [await site(t), await freePorts(3)]
  const late = join(folder, 'late.cjs')
  writeFileSync(late, `const { prototype } = require('node:worker_threads').Worker, { postMessage } = prototype
    prototype.postMessage = function (message) { setTimeout(() => postMessage.call(this, message), 1000) }`)
  await db1.adopt()
  const active = db1.install(answers('program', target)).join({ flags: ['--level', 'db', '--forward', `${own}:${target}`] })
  db2.join({ flags: ['--node-only', '--forward', `${port}:${target}`], nodeFlags: ['--require', late] })
  await eventually(async () => await ask(port, 'first') === 'program')
  await untilStandbys(db1, 0)

  const [state, replies] = [{ isOver: false }, new Set<string>()]
  const restarted = db1.steer('restart').finally(() => { state.isOver = true })
  while (!state.isOver) replies.add(await ask(port, 'next'))
  t.same([(await restarted).code, active.events('program-started').length, [...replies]], [0, 2, ['program']])
})

test("a script on the program's port gets no callers, although its machine's last record says running", { timeout }, async t => {
  const [{ machines: [db1, db2, db3] }, [port = 0, target]] = [await site(t), await freePorts(2)]
  await db1.adopt()
  const killed = db1.install(answers('program', target)).join()
  db2.join({ flags: ['--node-only', '--forward', `${port}:${target}`] })
  db3.join({ flags: ['--node-only'] })
  await statusWhen(db2, ({ program, failureTolerance }) => program?.state === 'running' && failureTolerance?.members === 1)
  await killed.kill()
  await statusWhen(db2, ({ program }) => program?.state === 'nowhere')
  const stopped = db2.steer('stop')
  await statusWhen(db2, ({ program }) => program?.stop)
  const supervisor = db1.join()
  await supervisor.until(() => supervisor.events('no-standby')[0])
  t.equal((await stopped).code, 0)

  const script = db1.exec(`${answers('script', target)}; await process.stdin.toArray(); process.exit()`, { hasInput: true })
  await script.prints(/up/)
  const reply = ask(port, 'held')
  // A machine looks for the lock's holder once a second.
  await Promise.race([reply, delay(3000)])
  script.child.stdin?.end()
  t.same([await script.exited, (await db2.steer('start')).code, await reply], [0, 0, 'program'])
})

test("a machine looks the active one's name up again during a term", { timeout }, async t => {
  const [{ folder, machines: [db1, db2] }, [port = 0, target]] = [await site(t), await freePorts(2)]
  const [resolver, cache] = [join(folder, 'resolver.cjs'), join(folder, 'stale')]
  writeFileSync(cache, '')
  writeFileSync(resolver, `const dns = require('node:dns/promises'), { lookup } = dns
    dns.lookup = async (...args) => require('node:fs').existsSync(${JSON.stringify(cache)}) ? (console.log('stale'), []) : lookup(...args)
    require('node:module').syncBuiltinESMExports()`)
  await db1.adopt()
  db1.install(answers('program', target)).join()
  const forwarder = db2.join({ flags: ['--node-only', '--forward', `${port}:${target}`], nodeFlags: ['--require', resolver] })
  const { program } = await untilStandbys(db2, 0)
  await forwarder.prints(/stale/)
  const reply = ask(port, 'held')
  t.equal(await Promise.race([reply, delay(1000, 'held')]), 'held')
  rmSync(cache)
  t.same([await reply, (await untilStandbys(db2, 0)).program?.term], ['program', program?.term])
})
