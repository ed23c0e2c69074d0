/** A server of `npm run board`. What its pages do is in `test/browser/board.test.ts`. */
import { fork } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { on, once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import http from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'tape'
import type { Test } from 'tape'
import { freePorts } from '../../../examples/cluster/free-ports.ts'
import { bundle } from '../../support/cluster/compile.ts'

const timeout = 60_000
const host = '127.0.0.1'
const server = join(bundle({ server: 'examples/browser/server.ts' }), 'server.js')

function start (t: Test, port: number, other: number): ChildProcess {
  const folder = mkdtempSync(join(tmpdir(), 'quorum-level-board-'))
  const options = { name: 'a', host, port, peers: [{ host, port: other }], location: join(folder, 'a'), site: folder, origins: [], failureTimeoutMs: 1000 }
  const child = fork(server, [JSON.stringify(options)], { execArgv: [], stdio: 'ignore' })
  t.teardown(() => {
    child.kill('SIGKILL')
    rmSync(folder, { recursive: true, force: true })
  })
  return child
}

async function statusOf (port: number, path: string): Promise<number | undefined> {
  const [response] = await once(http.get({ host, port, path, agent: false }), 'response') as [http.IncomingMessage]
  response.resume()
  return response.statusCode
}

test('a server of the board goes on after a request for what is no path', { timeout }, async (t) => {
  const [port = 0, other = 0] = await freePorts(2)
  const child = start(t, port, other)
  for await (const [{ type }] of on(child, 'message')) if (type === 'listening') break
  for (const path of ['//', '/..', '/%', '/none?a']) t.equal(await statusOf(port, path), 404, path)
  const exited = once(child, 'exit')
  child.disconnect()
  t.deepEqual(await exited, [0, null], 'and ends with the prompt')
})

test('a server of the board ends if the prompt has gone before it has started', { timeout }, async (t) => {
  const [port = 0, other = 0] = await freePorts(2)
  const child = start(t, port, other)
  await once(child, 'spawn')
  const exited = once(child, 'exit')
  child.disconnect()
  await exited
  t.pass('it has ended')
})
