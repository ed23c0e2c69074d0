/** What bounds the memory that clients cost their node. */
import type { Duplex } from 'node:stream'
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import test from 'tape'
import { connect } from '../../../../lib/add-ons/client/index.ts'
import { serve } from '../../../../lib/add-ons/serve/index.ts'
import { realEnvironment } from '../../../../lib/base/env.ts'
import { realInternals } from '../../../../lib/replicator/internals.ts'
import { DatabaseReplicator } from '../../../../lib/replicator/replicator.ts'
import { clients, secrets } from '../../../support/served.ts'
import { defer, errorCode, eventually } from '../../../support/toolkit.ts'
import type { MemoryReplicator } from '../../replicator/trio.ts'
import { addressOf, Switchboard } from '../../replicator/trio.ts'

const timeout = 180_000
const MIB = 2 ** 20

/** One node, whose clock the test can set ahead. */
async function servedNode (t: Test) {
  const [db, board, clock] = [new MemoryLevel<string, string>(), new Switchboard(), { aheadMs: 0 }]
  const env = { ...realEnvironment, now: () => realEnvironment.now() + clock.aheadMs }
  const options = { secret: secrets.members, writeTimeoutMs: 60_000 }
  const replicator = new DatabaseReplicator(db, options, { ...realInternals, env }) as unknown as MemoryReplicator
  defer(t, () => db.close())
  board.add({ db, replicator, address: addressOf(1) })
  const server = serve(replicator, { clients })
  await replicator.ready()
  const streams: Duplex[] = []
  function client () {
    const transport = (): Duplex => streams[streams.push(board.transport(0)(1, '127.0.0.1') as Duplex) - 1] as Duplex
    const remote = connect({ secret: secrets.all, transport, timeoutMs: timeout, failureTimeoutMs: timeout })
    defer(t, () => remote.close())
    return remote
  }
  return { db, server, clock, streams, client }
}

test('a snapshot, an iterator and a connection end after five minutes without use', { timeout }, async (t) => {
  const { db, server, clock, client } = await servedNode(t)
  await db.batch(Array.from({ length: 300 }, (_, i) => ({ type: 'put' as const, key: `k${i}`, value: 'old' })))
  const remote = client()
  await remote.ready()
  const [idle, used, iterator] = [remote.snapshot(), remote.snapshot(), remote.iterator()]
  await remote.put('k1', 'new')
  clock.aheadMs += 200_000
  await remote.get('k1', { snapshot: used })
  clock.aheadMs += 101_000
  await eventually(() => server.stats().handles === 1)
  t.equal(await errorCode(remote.get('k1', { snapshot: idle })), 'LEVEL_SNAPSHOT_LOST')
  t.equal(await errorCode(iterator.all()), 'LEVEL_SNAPSHOT_LOST')
  t.equal(await remote.get('k1', { snapshot: used }), 'old')

  clock.aheadMs += 301_000
  await eventually(() => server.stats().clients === 0)
  t.equal(await errorCode(remote.get('k1', { snapshot: used })), 'LEVEL_SNAPSHOT_LOST')
  await remote.put('k1', 'newer')
  t.equal(await remote.get('k1'), 'newer', 'the client connects again')
})

test('a read of many large values is refused before the node holds them', { timeout }, async (t) => {
  const { db, streams, client } = await servedNode(t)
  await db.put('large', 'x'.repeat(MIB))
  const remote = client()
  const small = Array.from({ length: 200 }, (_, i) => String(i))
  await db.batch(small.map(key => ({ type: 'put' as const, key, value: key })))
  t.deepEqual(await remote.getMany(small), small)

  let count = 0
  const getMany = db.getMany.bind(db)
  db.getMany = ((keys: string[], options: object) => {
    count += keys.length
    // The client splits the refused call, and would go on to read 4 GiB.
    if (count > 64) streams[0]?.destroy()
    return getMany(keys, options)
  }) as never
  const atRefusal = new Promise(resolve => streams[0]?.once('data', () => { resolve(count) }))
  const read = errorCode(remote.getMany(Array.from({ length: 4096 }, () => 'large')))
  t.deepEqual([await atRefusal, await read], [64, 'LEVEL_SNAPSHOT_LOST'])
})

test('when all clients leave 256 MiB unread, the one that holds most is disconnected', { timeout }, async (t) => {
  const { db, server, streams, client } = await servedNode(t)
  await db.put('large', 'x'.repeat(15 * MIB))
  const [most, less] = [client(), client()]
  for (const remote of [most, less]) await remote.ready()
  const read = async (remote: typeof most, stream: Duplex | undefined, count: number): Promise<void> => {
    const snapshot = remote.snapshot()
    await remote.get('none', { snapshot })
    const { calls } = server.stats()
    stream?.pause()
    // In a snapshot, a read is not repeated on another connection.
    void Promise.allSettled(Array.from({ length: count }, () => remote.get('large', { snapshot })))
    await eventually(() => server.stats().calls === calls + count)
    await eventually(() => server.stats().pending === 0)
  }
  await read(most, streams[0], 15)
  t.deepEqual([server.stats().clients, server.stats().refusals.limit], [2, 0])
  await read(less, streams[1], 4)
  t.deepEqual([server.stats().clients, server.stats().refusals.limit], [1, 1])
  streams[0]?.destroy()
  streams[1]?.resume()
  t.equal(await less.get('none'), undefined)
  t.equal(server.stats().connections, 2, 'the other client has kept its connection')
})
