/** Scripts with a client end by themselves, on any transport, and under fake timers. */
import { execFile } from 'node:child_process'
import { once } from 'node:events'
import type { AddressInfo } from 'node:net'
import net from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { WebSocketServer } from 'ws'
import { Replicator } from '../../index.ts'
import { serve } from '../../lib/add-ons/serve/index.ts'
import { webSocketStream } from '../../lib/net/transports/websocket.ts'
import { clients, secrets } from '../support/served.ts'
import { defer } from '../support/toolkit.ts'
import { bundle } from '../support/cluster/compile.ts'

const script = join(bundle({ program: 'test/support/client-process.ts' }), 'program.js')

test('a script with a client ends without close()', { timeout: 300_000 }, async (t) => {
  const db = new MemoryLevel()
  const replicator = Replicator(db, { secret: secrets.members }).on('error', () => {})
  defer(t, () => db.close())
  serve(replicator, { clients })
  const tcp = net.createServer(socket => { socket.on('error', () => {}).pipe(replicator.createServer()).pipe(socket) }).listen(0, '127.0.0.1')
  const server = new WebSocketServer({ port: 0, host: '127.0.0.1' }).on('connection', socket => {
    const stream = webSocketStream(socket).on('error', () => {})
    stream.pipe(replicator.createServer()).pipe(stream)
  })
  defer(t, () => { for (const each of [tcp, server]) each.close() })
  await Promise.all([once(tcp, 'listening'), once(server, 'listening')])

  const scenarios = {
    ws: 'first',
    MessagePort: 'first',
    'stream without unref()': 'first',
    'fake timers': 'LEVEL_TIMEOUT',
    'loaded under fake timers': 'LEVEL_TIMEOUT'
  }
  for (const [scenario, expected] of Object.entries(scenarios)) {
    const args = [script, scenario, String(((scenario === 'ws' ? server : tcp).address() as AddressInfo).port), secrets.all]
    const { stdout } = await promisify(execFile)(process.execPath, args, { timeout: 50_000 })
    t.equal(stdout.trim(), expected, scenario)
  }
})
