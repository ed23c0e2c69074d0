/** What bounds the memory that clients cost their node. */
import type { Duplex } from 'node:stream'
import { isDeepStrictEqual } from 'node:util'
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import test from 'tape'
import { connect } from '../../../../lib/add-ons/client/index.ts'
import { Handles } from '../../../../lib/add-ons/serve/handles.ts'
import { serve } from '../../../../lib/add-ons/serve/index.ts'
import { realEnvironment } from '../../../../lib/base/env.ts'
import { transactedKeysOf } from '../../../../lib/database/transacted-keys.ts'
import { realInternals } from '../../../../lib/replicator/internals.ts'
import { DatabaseReplicator } from '../../../../lib/replicator/replicator.ts'
import { clients, rawConnection, secrets } from '../../../support/served.ts'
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
  const transport = (): Duplex => streams[streams.push(board.transport(0)(1, '127.0.0.1') as Duplex) - 1] as Duplex
  function client () {
    const remote = connect({ secret: secrets.all, transport, timeoutMs: timeout, failureTimeoutMs: timeout })
    defer(t, () => remote.close())
    return remote
  }
  async function connection () {
    const opened = await rawConnection(transport, secrets.all)
    defer(t, () => { opened.close('the test has ended') })
    return opened
  }
  return { db, server, clock, streams, client, connection }
}

/** Makes each value of the keys `large 0` to `large 9` 16 MiB, and counts the bytes that the store's reads hold. */
function countReads (db: MemoryLevel<string, string>) {
  const large = new Uint8Array(16 * MIB)
  const held = new Map<string, number>()
  const peak = { one: 0, all: 0, read: 0 }
  const [get, getMany] = [db.get.bind(db), db.getMany.bind(db)]
  const count = (name: string, bytes: number): void => {
    held.set(name, (held.get(name) ?? 0) + bytes)
    peak.one = Math.max(peak.one, ...held.values())
    peak.all = Math.max(peak.all, [...held.values()].reduce((a, b) => a + b))
    peak.read += Math.max(0, bytes)
  }
  const nameOf = (key: unknown): string => key instanceof Uint8Array ? new TextDecoder().decode(key) : ''
  const read = async (keys: unknown[]): Promise<Uint8Array[]> => {
    count(nameOf(keys[0]), keys.length * large.length)
    // Long enough for all calls to arrive.
    for (let i = 0; i < 10; i++) await new Promise(resolve => setImmediate(resolve))
    count(nameOf(keys[0]), -keys.length * large.length)
    return keys.map(() => large)
  }
  const isLarge = (key: unknown): boolean => nameOf(key).startsWith('large')
  db.get = (async (key: string, options: object) => isLarge(key) ? (await read([key]))[0] : await get(key, options)) as never
  db.getMany = ((keys: string[], options: object) => isLarge(keys[0]) ? read(keys) : getMany(keys, options)) as never
  return peak
}

const keysOf = (name: string, length: number): Uint8Array[] => Array.from({ length }, () => new TextEncoder().encode(name))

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

test('running reads hold at most 288 MiB for one client, and 640 MiB for all', { timeout }, async (t) => {
  const { db, server, connection } = await servedNode(t)
  const peak = countReads(db)
  const connections = await Promise.all(Array.from({ length: 6 }, connection))
  const lengths = [3, 4, 11, 16, 5, 17, 64, 4096, 4, 8]
  const codes = await Promise.all(connections.flatMap((each, i) =>
    lengths.map((length, k) => errorCode(each.call((i + k) % 2 === 0 ? 'get' : 'getEach', { state: 0, keys: keysOf(`large ${i}`, length) }, Infinity)))))
  t.deepEqual(new Set(codes), new Set(['LEVEL_TOO_LARGE']), 'each has had its turn, and a client would now split it')
  t.equal(peak.one / MIB, 288)
  t.ok(peak.all > 512 * MIB && peak.all <= 640 * MIB, `${peak.all / MIB} MiB for all`)
  t.equal(server.stats().refusals.limit, 0)
})

test('a renewal reads its values in steps, too', { timeout }, async (t) => {
  const { db, connection } = await servedNode(t)
  await db.put('large', 'x')
  const keys = transactedKeysOf(db as never)
  const values = keys.values.bind(keys)
  let [held, peak] = [0, 0]
  keys.values = (view, some) => {
    const length = some.filter(key => key.length === 'large'.length).length
    peak = Math.max(peak, held += length)
    return values(view, some).finally(() => { held -= length })
  }
  const remote = await connection()
  const leased = keysOf('large', 100).map(key => ({ key, deadline: 1, checksum: 1 }))
  const results = await Promise.all([1, 2, 3].map(slot => remote.call('renew', {
    ticket: { slot, number: slot, age: remote.progress.age }, timeoutMs: 60_000, isRelease: false, keys: leased
  }, Infinity)))
  t.deepEqual(results.map(({ lost }) => lost.length), [100, 100, 100])
  t.ok(peak > 0 && peak <= 16, `${peak} values at a time`)
})

test('a client that does not read holds up nobody; many of them are disconnected', { timeout }, async (t) => {
  const { db, server, clock, streams, client, connection } = await servedNode(t)
  const peak = countReads(db)
  const stall = async (name: string, count: number) => {
    const stalled = await connection()
    const [stream, before] = [streams.at(-1) as Duplex, server.stats().pending]
    stream.pause()
    const get = (): Promise<unknown> => stalled.call('get', { state: 0, keys: keysOf(name, 1) }, Infinity)
    const reads = Promise.all(Array.from({ length: count }, () => errorCode(get())))
    const { calls } = server.stats()
    await eventually(() => server.stats().calls === calls + count)
    // The paused stream still takes one answer.
    await eventually(() => server.stats().pending <= before + Math.max(0, count - 19))
    return { stalled, stream, reads }
  }
  const other = client()
  const small = Array.from({ length: 200 }, (_, i) => String(i))
  await other.batch(small.map(key => ({ type: 'put' as const, key, value: key })))

  const most = await stall('large 0', 100)
  t.deepEqual(await other.getMany(small), small)
  t.equal(peak.read / MIB, 16 + 288, 'its other reads have not begun')
  const ticket = { slot: 2, number: 1, age: most.stalled.progress.age }
  const args = { ticket, timeoutMs: 60_000, key: keysOf('n', 1)[0] as Uint8Array, isJson: false, ttlMs: undefined, amounts: [1] }
  void errorCode(most.stalled.call('increment', args, Infinity))
  await eventually(async () => await other.get('n') === '1')

  const less = await stall('large 1', 6)
  clock.aheadMs += 2000
  t.equal(await other.get('1'), '1')
  t.deepEqual([server.stats().clients, server.stats().refusals.limit], [3, 0], 'a read that fits disconnects nobody')
  t.deepEqual(await other.getMany(small), small)
  t.deepEqual([server.stats().clients, server.stats().refusals.limit], [2, 1])
  t.deepEqual(new Set(await most.reads), new Set(['LEVEL_CONNECTION_LOST']), 'the one that holds most')
  t.equal(peak.read / MIB, 16 + 288 + 96)
  less.stream.resume()
  t.deepEqual(new Set(await less.reads), new Set(['resolved']))
})

test('a client that goes on calling while it does not read is disconnected', { timeout }, async (t) => {
  const { server, streams, connection } = await servedNode(t)
  const remote = await connection()
  // Nothing is reserved for an error, and a pull takes no room in the client's window of calls.
  const { get } = Handles.prototype
  Handles.prototype.get = () => { throw new Error('\u20ac'.repeat(2000)) }
  defer(t, () => { Handles.prototype.get = get })
  streams[0]?.pause()
  let sent = 0
  while (server.stats().clients === 1 && sent < 10_000) {
    for (let i = 0; i < 500; i++, sent++) void errorCode(remote.call('pull', { handle: 1 }, Infinity))
    await eventually(() => server.stats().calls === sent || server.stats().clients === 0)
  }
  t.equal(sent, 6000, 'after 32 MiB of answers')
})

test('an iterator gives large entries in small pieces, and skips none', { timeout }, async (t) => {
  const { db, client, connection } = await servedNode(t)
  const entries = Array.from({ length: 40 }, (_, i) => [`k${10 + i}`, String(i).repeat(i % 3 === 0 ? 200_000 : 1)])
  await db.batch(entries.map(([key = '', value = '']) => ({ type: 'put' as const, key, value })))
  const range = { gte: keysOf('k', 1)[0] as Uint8Array, lt: keysOf('l', 1)[0] as Uint8Array }
  const args = { handle: 1, state: 0, range, reverse: false, values: true, size: 4096 }
  t.equal((await (await connection()).call('iterate', args, Infinity)).entries.length, 7)
  const remote = client()
  const isWhole = (read: unknown): boolean => isDeepStrictEqual(read, entries)
  t.ok(isWhole(await remote.iterator().all()))
  t.ok(isWhole((await remote.iterator({ reverse: true }).all()).reverse()))
  t.ok(isWhole(await remote.transaction(tx => tx.iterator().all())))
})
