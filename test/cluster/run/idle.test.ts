/** A program that makes no call for days. The supervisor's seconds pass as fast as the program answers. */
import { once } from 'node:events'
import type { Socket } from 'node:net'
import { createServer } from 'node:net'
import { join } from 'node:path'
import test from 'tape'
import { ProgramSession, SharedState } from '../../../lib/run/session.ts'
import { compileText } from '../../support/cluster/compile.ts'
import { Started } from '../../support/program/machines.ts'
import { defer, eventually, tempDirectory } from '../../support/toolkit.ts'

const SECONDS = 24 * 3600

test('after an idle day, the program still ends when it has nothing left to do', { timeout: 120_000 }, async t => {
  const folder = await tempDirectory(t)
  const server = createServer().listen(join(folder, 'socket'))
  defer(t, () => { server.close() })
  const program = new Started(t, [process.execPath, compileText(`
    import { Channel } from './lib/run/preload/channel.ts'
    new Channel('socket')
    const timer = setInterval(() => {}, 1000)
    process.on('SIGUSR2', () => { clearInterval(timer) })`)], folder)
  const [socket] = await once(server, 'connection') as [Socket]
  const shared = new SharedState(() => {})
  const session = new ProgramSession(socket, {} as never, shared)
  for (let second = 0; second < SECONDS; second++) {
    await once(socket, 'data')
    session.tick()
  }
  program.child.kill('SIGUSR2')
  t.ok(await eventually(() => program.hasExited, 20_000).catch(() => false), 'it ends')
  t.same([program.child.exitCode, shared.failure], [0, null])
})
