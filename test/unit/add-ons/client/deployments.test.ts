/** Clients over other transports, and while autopilot changes their cluster. */
import { once } from 'node:events'
import net from 'node:net'
import { join } from 'node:path'
import type { Duplex } from 'node:stream'
import tls from 'node:tls'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import type { Client } from '../../../../lib/add-ons/client/index.ts'
import { connect } from '../../../../lib/add-ons/client/index.ts'
import { serve } from '../../../../lib/add-ons/serve/index.ts'
import { codes, ReplicatorError } from '../../../../lib/base/errors.ts'
import { authority } from '../../../interop/certificate.ts'
import { nodeOf } from '../../../support/hidden.ts'
import { clients, secrets, servedCluster } from '../../../support/served.ts'
import { defer, errorCode, eventually, tempDirectory } from '../../../support/toolkit.ts'

const timeout = 180_000
const piloted = { autopilot: { members: 3 }, minConsensus: undefined, writeTimeoutMs: 60_000 }

test('a client works over TLS and over a Unix socket', { timeout }, async (t) => {
  const node = new MemoryLevel()
  const replicator = Replicator(node, { secret: secrets.members })
  defer(t, () => node.close())
  serve(replicator, { clients })
  const accept = (socket: Duplex): void => { socket.pipe(replicator.createServer()).pipe(socket) }
  const { cert: ca, issue } = authority()
  const path = join(await tempDirectory(t), 'db.sock')
  const servers = [tls.createServer(issue('localhost'), accept).listen(0, '127.0.0.1'), net.createServer(accept).listen(path)]
  defer(t, () => { for (const server of servers) server.close() })
  await Promise.all(servers.map(server => once(server, 'listening')))
  const peers = [`127.0.0.1:${(servers[0]?.address() as net.AddressInfo).port}`]
  const patient = { secret: secrets.all, timeoutMs: 60_000, failureTimeoutMs: 30_000 }
  const kinds = {
    tls: connect({ ...patient, peers, transport: (port, host) => tls.connect({ port, host, ca, servername: 'localhost' }) }),
    unix: connect({ ...patient, transport: () => net.connect(path) })
  }
  const value = 'x'.repeat(300_000)
  for (const [name, db] of Object.entries(kinds)) {
    defer(t, () => db.close())
    await db.put(name, value)
    t.deepEqual([await db.get(name) === value, await db.increment(`${name} count`)], [true, 1], name)
  }
})

/** Increments `n` beside a feed. The result stops that, and resolves with the sums and what the feed has shown. */
async function count (db: Client): Promise<() => Promise<{ sums: number[], shown: number[] }>> {
  const [sums, shown, state]: [number[], number[], { isStopped: boolean }] = [[], [], { isStopped: false }]
  const feed = db.changes()
  await feed.next()
  const counting = (async () => { while (!state.isStopped) sums.push(await db.increment('n')) })()
  const following = (async () => {
    for await (const { changes = [], entries = [] } of feed) {
      shown.push(...changes.map(({ value }) => Number(value)), ...entries.map(([, value]) => Number(value)))
    }
  })()
  await eventually(() => sums.length > 0)
  return async () => {
    state.isStopped = true
    await counting
    sums.push(await db.increment('n'))
    await eventually(() => shown.at(-1) === sums.at(-1))
    await feed.return?.()
    await following
    return { sums, shown }
  }
}

const isRising = (numbers: number[]): boolean => numbers.every((number, i) => number > (numbers[i - 1] ?? 0))

test('a client that knows only blue follows the cluster to green', { timeout }, async (t) => {
  const { nodes, start, client, wires } = await servedCluster(t, piloted)
  const [db, idle] = [client(), client()]
  await idle.ready()
  const stop = await count(db)
  const green = ['d', 'e', 'f'].map(name => start(name))
  for (const { replicator } of green) serve(replicator, { clients })
  await Promise.all(green.map(({ replicator }) => replicator.ready()))
  await Promise.all(nodes.map(({ db }) => db.close()))
  const { sums, shown } = await stop()
  t.deepEqual(sums, sums.map((_, i) => i + 1), 'each increment counts once')
  t.ok(isRising(shown), 'the feed goes on')
  t.equal(await idle.get('n'), String(sums.length), 'a client that was idle follows, too')
  t.ok(green.some(({ port }) => port === wires.at(-1)?.port))
})

test('a client goes on when autopilot restarts its only peer, which then serves again', { timeout }, async (t) => {
  const { a, client, servers } = await servedCluster(t, { store: 'disk', ...piloted })
  const peers = [`127.0.0.1:${a.port}`]
  const db = client({ peers })
  const stop = await count(db)
  const snapshot = db.snapshot()
  await db.get('n', { snapshot })
  nodeOf(a.replicator).fail(new ReplicatorError(codes.corruption, 'Damaged by a test'))
  await a.replicator.ready()
  const { sums, shown } = await stop()
  t.deepEqual(sums, sums.map((_, i) => i + 1), 'each increment counts once')
  t.ok(isRising(shown), 'the feed goes on')
  t.equal(await errorCode(db.get('n', { snapshot })), 'LEVEL_SNAPSHOT_LOST')
  await db.close()
  t.equal(await client({ peers }).increment('n'), sums.length + 1)
  t.equal(servers[0]?.stats().clients, 1)
})
