/** Three Express servers run the example of docs/embedding.md on real disks, and are killed under load. */
import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import test from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { compileText } from '../support/cluster/compile.ts'
import { defer, eventually, manual, tempDirectory } from '../support/toolkit.ts'

const timeout = 300_000
const CALLERS = 12
const WRITES_PER_STEP = 60

const example = manual('docs/embedding.md').block('http')
  .replace('quorum-level/transport/http', './lib/net/transports/http.ts')
  .replace('name: host', 'name')
  .replace(/peers: .*/, 'peers,')
  .replace('listen(8080)', 'listen(8080, host)')
  .replaceAll('8080', 'port')

const program = `
  import { ClassicLevel } from 'classic-level'
  import express from 'express'
  import { Replicator } from './index.ts'

  const { name, port, peers, directory } = JSON.parse(process.argv[2])
  const host = '127.0.0.1'
  const secret = 'the secret of the members'
  const db = new ClassicLevel(directory)
  const app = express()
  app.put('/keys/:key', (req, res) => db.put(req.params.key, '').then(() => res.end(), () => res.sendStatus(503)))
  app.get('/keys', (req, res) => db.keys().all().then(keys => res.json(keys), () => res.sendStatus(503)))
  ${example}
  r.on('error', () => {})
  process.once('SIGTERM', () => server.close(() => db.close()))
  process.stdin.on('end', () => process.exit(1)).resume().unref()
`

test('three Express servers lose no acknowledged write through kills', { timeout }, async t => {
  const file = compileText(program)
  const folder = await tempDirectory(t)
  const ports = await freePorts(3)
  const peers = ports.map(port => `127.0.0.1:${port}`)
  const children: ChildProcess[] = []
  const start = (i: number): void => {
    const settings = { name: `db${i}`, port: ports[i], peers, directory: join(folder, String(i)) }
    children[i] = spawn(process.execPath, [file, JSON.stringify(settings)], { stdio: ['pipe', 'inherit', 'inherit'] })
  }
  const end = async (i: number, signal: NodeJS.Signals = 'SIGKILL'): Promise<number | null> => {
    const child = children[i] as ChildProcess
    if (child.kill(signal)) await once(child, 'exit')
    return child.exitCode
  }
  const request = (i: number, method: string, path: string): Promise<string | null> =>
    fetch(`http://${peers[i]}${path}`, { method })
      .then(async response => ({ ok: response.ok, text: await response.text() }))
      .then(({ ok, text }) => ok ? text : null, () => null)

  const all = [0, 1, 2]
  const acknowledged: string[][] = all.map(() => [])
  const load = new AbortController()
  all.forEach(start)
  const callers = Array.from({ length: CALLERS }, async (_, caller) => {
    const i = caller % 3
    for (let count = 0; !load.signal.aborted; count++) {
      const key = `${caller}-${count}`
      if (await request(i, 'PUT', `/keys/${key}`) === null) await delay(100)
      else acknowledged[i]?.push(key)
    }
  })
  defer(t, async () => {
    load.abort()
    await Promise.all([...all.map(i => end(i)), ...callers])
  })
  const untilServing = async (servers: number[]): Promise<void> => {
    const before = acknowledged.map(({ length }) => length)
    await eventually(() => servers.every(i => (acknowledged[i]?.length ?? 0) > (before[i] ?? 0) + WRITES_PER_STEP))
  }

  await untilServing(all)
  for (const victims of [[0], [1], [2], all]) {
    await Promise.all(victims.map(i => end(i)))
    await untilServing(all.filter(i => !victims.includes(i)))
    victims.forEach(start)
    await untilServing(all)
  }
  load.abort()
  await Promise.all(callers)

  const keys = acknowledged.flat()
  for (const i of all) {
    const stored = new Set(JSON.parse(await eventually(() => request(i, 'GET', '/keys'))))
    t.deepEqual(keys.filter(key => !stored.has(key)), [], `server ${i} has all ${keys.length} acknowledged writes`)
  }
  t.equal(await end(0, 'SIGTERM'), 0, 'a server that closes its database last ends by itself')
})
