/** The flags that no other test of a plain `.ci/run` gives to a real process. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { Replicator } from '../../index.ts'
import { authority } from '../interop/certificate.ts'
import { compileCommand } from '../support/cluster/compile.ts'
import { runCommand } from '../support/run-command.ts'
import { serve } from '../support/serve-http.ts'
import { defer, tempDirectory } from '../support/toolkit.ts'
import { runPrompt } from './run-prompt.ts'

const timeout = 120_000

test('the flags of serve reach its node, its monitor and its TLS', { timeout }, async (t) => {
  const root = await tempDirectory(t)
  const path = (name: string): string => join(root, name)
  const ca = authority()
  const { cert, key } = ca.issue('db', { names: ['db.example'], days: [-1, 30] })
  const token = '0b7e5d1c9a3f48e2b6d0c4a8f1e3975d'
  const files = { ca: ca.cert, cert, key, secret: 'the secret of the members\n', tokens: `${token} read-only\n` }
  for (const [name, text] of Object.entries(files)) await writeFile(path(name), text)
  const asked: string[] = []
  const other = await serve((request, response) => {
    asked.push(request.url!)
    response.writeHead(404).end()
  })
  defer(t, other.close)
  const [port, monitorPort] = await freePorts(2)
  const child = spawn(process.execPath, [
    compileCommand(), 'serve', path('data'), '--port', `${port}`, '--monitor', `${monitorPort}`, '--monitors', other.url,
    '--secret-file', path('secret'), '--exact-secret', '--data-tokens-file', path('tokens'), '--schema', '7',
    '--scrub-bytes-per-second', '8MB', '--tls-cert', path('cert'), '--tls-key', path('key'), '--tls-mode', 'allow',
    '--tls-expiry-warning', '60d'
  ], { env: {}, stdio: ['ignore', 'ignore', 'ignore', 'ipc'] })
  const closed = once(child, 'close')
  defer(t, () => child.kill('SIGKILL') && closed)
  await once(child, 'message')

  const host = `127.0.0.1:${monitorPort}`
  const { tls } = await (await fetch(`http://${host}/node.json`)).json()
  t.deepEqual([tls.mode, tls.expiresSoon], ['allow', true])
  const db = new MemoryLevel()
  defer(t, () => db.close())
  const observer = Replicator(db, { role: 'observer', peers: [`127.0.0.1:${port}`], secret: files.secret, schema: 7 })
  await observer.ready()
  t.equal(observer.stats().schema, 7, 'an embedded node joins with that schema, and a newline in its secret')
  await (await fetch(`http://${host}/status.json`)).json()
  t.ok(asked.length > 0, 'the status asks the other monitor')
  const post = async (route: string, body: object) =>
    (await fetch(`http://${host}/admin/${route}`, { method: 'POST', headers: { 'quorum-level-token': token }, body: JSON.stringify(body) })).status
  t.deepEqual([await post('get', { keys: ['a'] }), await post('write', { operations: [{ type: 'del', key: 'a' }] })], [200, 403])

  const reaches = async (...flags: string[]) => (await runCommand(['status', host, ...flags])).code !== 2
  t.deepEqual([await reaches(), await reaches('--tls')], [true, false], '--tls trusts only public CAs')
  const trusting = ['--tls-ca', path('ca')]
  t.deepEqual([await reaches(...trusting), await reaches(...trusting, '--tls-servername', 'db.example')], [false, true])
})

test('the demo with --sites takes a write on a site that is cut off', { timeout }, async (t) => {
  const { lines } = await runPrompt(await tempDirectory(t), ['--sites'], ['cut b', 'put b monday skiing', 'mend b', 'sync', 'get a monday'])
  t.equal(lines.at(-1), 'get a monday: skiing')
})
