import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { freePorts } from '../../../../examples/cluster/free-ports.ts'
import { Replicator as MainReplicator } from '../../../../index.ts'
import type { ReplicatorError, ReplicatorOptions } from '../../../../index.ts'
import { archive, restore } from '../../../../lib/add-ons/archive/index.ts'
import { Replicator } from '../../../../lib/add-ons/eventual/index.ts'
import type { EventualOptions } from '../../../../lib/add-ons/eventual/index.ts'
import { acquire, runOnOne, tryAcquire } from '../../../../lib/add-ons/lock/index.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { runBlock } from '../../../support/eventual-manual.ts'
import { MemoryFolder } from '../archive/memory-folder.ts'
import { eventually } from '../../../support/toolkit.ts'

const timeout = 30_000
const host = '127.0.0.1'

type Node = Replicator<MemoryLevel<string, string>>

function start (t: Test, options: EventualOptions = {}, db = new MemoryLevel<string, string>()): Node {
  const replicator = Replicator(db, options)
  replicator.on('error', () => {})
  t.teardown(() => db.close())
  return replicator
}

/** The second one dials the first. */
async function pair (t: Test, options: EventualOptions = {}): Promise<[Node, Node]> {
  const [port] = await freePorts(1) as [number]
  const first = start(t, { ...options, name: 'first' })
  await first.listen({ host, port })
  return [first, start(t, { ...options, name: 'second', peers: [{ host, port }] })]
}

const failure = (promise: Promise<unknown>): Promise<ReplicatorError | null> => promise.then(() => null, error => error)

const next = (node: Pick<Node, 'once'>, event: 'connect' | 'disconnect' | 'reconnect' | 'fail' | 'error'): Promise<any[]> =>
  new Promise(resolve => { node.once(event, (...args: unknown[]) => { resolve(args) }) })

test('docs/exchange.md: two nodes', { timeout }, async (t) => {
  const [port] = await freePorts(1) as [number]
  const { office, laptop, monday, tuesday } =
    await runBlock<{ office: Node, laptop: Node, monday: string, tuesday: string }>('two nodes', port, {}, 'office, laptop, monday, tuesday')
  await Promise.all([office.close(), laptop.close()])
  t.deepEqual([monday, tuesday], ['dentist', 'audit'])
})

test('the main entry point picks the mode', { timeout }, async (t) => {
  const peers = [{ host, port: 1 }]
  const transport = (): Promise<never> => Promise.reject(new Error('unplugged'))
  const cases: Array<[ReplicatorOptions, boolean]> = [
    [{ consistency: 'eventual' }, true],
    [{ minConsensus: 0, peers }, true],
    [{ minConsensus: 0, peers, consistency: 'strong' }, false],
    [{ minConsensus: 0 }, false],
    [{ minConsensus: 0, peers, host, port: 1 }, false],
    [{ peers }, false],
    [{ peers, role: 'observer' }, false]
  ]
  for (const [options, isEventual] of cases) {
    const replicator = MainReplicator(new MemoryLevel(), { ...options, transport }).on('error', () => {})
    t.deepEqual([replicator instanceof Replicator, replicator instanceof MainReplicator], [isEventual, true], JSON.stringify(options))
    await replicator.close()
  }

  const alone = MainReplicator(new MemoryLevel(), { minConsensus: 0 })
  t.throws(() => { alone.addPeer({ host, port: 1 }) }, /consistency to 'eventual' or 'strong'/, 'a later peer changes no mode')
  await alone.close()
})

test('options of clusters are refused by name, and leave the database as it was', { timeout }, async (t) => {
  const db = new MemoryLevel()
  await db.open()
  const before = Reflect.ownKeys(db)
  const wrong: object[] = [
    { consistency: 'strong' }, { minConsensus: 1 }, { role: 'witness' }, { role: 'observer' }, { sublevel: 'a' }, { founders: 1 },
    { cluster: 'c1'.repeat(16) }, { overwrite: true }, { replaces: 'a' }, { coordinator: 'fixed' }, { observersMax: 1 }, { level: 2 },
    { merge: 'union' }, { secret: 'short' }, { peers: [{ host }] }, { folder: 'shared' }
  ]
  for (const options of wrong) {
    const [name = ''] = Object.keys(options)
    t.throws(() => Replicator(db, options), new RegExp(`^TypeError: .*(${name}|port)`), JSON.stringify(options))
  }
  t.throws(() => Replicator(db, null as never), /must be an object/)
  t.throws(() => Replicator(null as never), /must be an abstract-level database/)
  t.deepEqual(Reflect.ownKeys(db), before)
  await start(t, { name: '\ud800' }, db).ready()
})

test('locks and changes of members are refused', { timeout }, async (t) => {
  const node = start(t)
  const calls = [
    acquire(node, 'a'), tryAcquire(node, 'a'), runOnOne(node, 'a', async () => {}), node.leave(), node.removePeer('a'), node.recover(['a'])
  ]
  for (const error of await Promise.all(calls.map(failure))) {
    t.match(`${error?.code} ${error?.message}`, /^LEVEL_NOT_SUPPORTED .*eventual consistency/)
  }
  await node.db.put('a', '1')
  t.equal(node.status, 'ready')
})

test('a node is ready without its peers, and emits the events of connections', { timeout }, async (t) => {
  const [port] = await freePorts(1) as [number]
  const node = start(t, { failAfter: 2 })
  node.addPeer({ host, port })
  const events = Promise.all([next(node, 'reconnect'), next(node, 'fail'), next(node, 'error')])
  await node.db.put('a', '1')
  const [reconnect, fail] = await events
  t.deepEqual([reconnect, fail, node.status], [[host, port], [host, port], 'ready'])

  const peer = start(t)
  const [connect] = await Promise.all([next(node, 'connect'), peer.listen({ host, port })])
  await node.exchange.flush()
  t.equal(await peer.db.get('a'), '1')
  const [disconnect] = await Promise.all([next(node, 'disconnect'), peer.close()])
  t.deepEqual([connect, disconnect], [[host, port], [host, port]])
})

test('flush() waits until another node has the writes, and no longer', { timeout }, async (t) => {
  const office = start(t, { name: 'office' })
  const { address } = await office.listen({ host, port: 0 })
  await office.exchange.flush()
  const laptop = start(t, { name: 'laptop', peers: [address] })
  await Promise.all([laptop.db.put('monday', 'dentist'), office.db.put('sunday', 'rest')])
  await laptop.exchange.flush()
  await office.exchange.flush()
  await laptop.db.close()
  await eventually(() => office.exchange.stats().links.length === 0)
  await office.exchange.flush()
  t.deepEqual([office.exchange.stats().lagMs, office.exchange.stats().sites[0]?.site], [0, 'laptop'])

  await office.db.put('tuesday', 'audit')
  const flushed = office.exchange.flush()
  await office.exchange.conflicts().next()
  t.match(String(await failure(office.exchange.flush({ timeoutMs: 200 }))), /no other node is connected/)
  t.ok(office.exchange.stats().lagMs > 0)
  await laptop.db.open()
  await flushed
  t.equal(await laptop.db.get('tuesday'), 'audit')

  await laptop.db.close()
  await office.db.put('friday', 'unsent')
  await office.release()
  const restarted = start(t, { name: 'office' }, office.db)
  await restarted.ready()
  t.equal((await failure(restarted.exchange.flush({ timeoutMs: 500 })))?.code, 'LEVEL_TIMEOUT', 'also after a restart')
})

test('flush() remembers across a restart what another node has confirmed', { timeout }, async (t) => {
  const office = start(t, { name: 'office' })
  const { address } = await office.listen({ host, port: 0 })
  const laptop = start(t, { name: 'laptop', peers: [address] })
  await Promise.all([laptop.db.put('monday', 'dentist'), office.db.put('sunday', 'rest')])
  await laptop.exchange.flush()
  await laptop.release()
  const closed = start(t, { name: 'laptop' }, laptop.db)
  await closed.exchange.flush({ timeoutMs: 10_000 })
  t.equal(closed.exchange.stats().lagMs, 0, 'after a clean close')
  await closed.db.put('tuesday', 'audit')
  t.equal((await failure(closed.exchange.flush({ timeoutMs: 100 })))?.code, 'LEVEL_TIMEOUT', 'not for a later write')
})

test('confirmations are stored without flush() or close(), and then nothing is written', { timeout }, async (t) => {
  const office = start(t, { name: 'office' })
  const { address } = await office.listen({ host, port: 0 })
  await office.db.put('sunday', 'rest')
  await office.exchange.conflicts().next()
  const before = office.stats().end
  start(t, { name: 'laptop', peers: [address] })
  await eventually(() => office.stats().end > before)
  await sleep(1500)
  t.equal(office.stats().end, before + 1)
})

test('transactions and idempotency keys hold per node; merge and conflicts() settle the rest', { timeout }, async (t) => {
  const merge = (_key: string, values: string[]): string => [...values].sort().join('+')
  const [a, b] = [start(t, { name: 'a', merge }), start(t, { name: 'b', merge })]
  for (const [node, value] of [[a, 'x'], [b, 'y']] as const) {
    await node.put('key', value, { ifAbsent: true, idempotencyKey: 'once' })
    await node.db.put('key', 'again', { idempotencyKey: 'once' }).catch(() => {})
    t.equal(await node.db.get('key'), value)
  }
  b.addPeer((await a.listen({ host, port: 0 })).address)
  await b.exchange.flush()
  t.deepEqual([await a.db.get('key'), await b.db.get('key')], ['x+y', 'x+y'])
  const seen = []
  for await (const { key, versions } of b.exchange.conflicts()) seen.push([key, versions.map(({ site, value }) => `${site} ${value}`).sort()])
  t.deepEqual(seen, [['key', ['a x', 'b y']]])
})

test('feeds, archives and stats include what arrives, and reset() gets it again', { timeout }, async (t) => {
  const folder = await mkdtemp(join(tmpdir(), 'quorum-level-'))
  const [first, second] = await pair(t)
  t.teardown(() => rm(folder, { recursive: true, force: true }))
  const backup = archive(first, folder)
  const feed = first.changes()
  await feed.next()
  await second.db.put('a', '1')
  const { value } = await feed.next()
  await feed.return?.()
  t.deepEqual(value.changes, [{ type: 'put', key: 'a', value: '1', site: 'second' }])

  await backup.close()
  const into = new MemoryLevel()
  await restore({ folder, into })
  t.deepEqual(await into.iterator().all(), [['a', '1']])
  t.deepEqual(second.stats().exchanges.map(({ name, links }) => [name, links.map(({ site }) => site)]), [['quorum-level/eventual', ['first']]])

  await second.exchange.reset()
  await second.exchange.flush()
  t.equal(await second.db.get('a'), '1')
})

test('the monitor shows the exchange, and calls a node ready whose peer has gone', { timeout }, async (t) => {
  const [first, second] = await pair(t)
  await second.exchange.flush()
  await Promise.all([next(second, 'disconnect'), first.close()])
  const server = createServer(monitor(second)).listen(0, host)
  t.teardown(() => { server.close().closeAllConnections() })
  await once(server, 'listening')
  const get = (path: string): Promise<Response> => fetch(`http://${host}:${(server.address() as AddressInfo).port}/${path}`)
  t.equal((await get('readyz')).status, 200)
  for (const path of ['status.json', 'metrics']) t.ok((await (await get(path)).text()).includes('"quorum-level/eventual"'), path)
})

test('both sides go on after db.close() and db.open()', { timeout }, async (t) => {
  const [first, second] = await pair(t)
  for (const [round, node] of [first, second, first].entries()) {
    await node.db.close()
    await node.db.open()
    await Promise.all([node.exchange.flush(), first.db.put('first', `${round}`), second.db.put('second', `${round}`)])
    await second.exchange.flush()
    for (const { db } of [first, second]) t.deepEqual(await db.values().all(), [`${round}`, `${round}`])
  }

  const third = start(t)
  await third.db.close()
  await third.db.open()
  const { address } = await third.listen({ host, port: 0 })
  await second.db.close()
  await second.db.open()
  second.addPeer(address)
  await second.exchange.flush()
  t.equal(await third.db.get('first'), '2', 'listen() and addPeer() work at once')
})

test('another secret keeps deployments apart', { timeout }, async (t) => {
  const first = start(t, { secret: 'a'.repeat(16) })
  const second = start(t, { secret: 'b'.repeat(16), peers: [(await first.listen({ host, port: 0 })).address] })
  await second.db.put('a', '1')
  t.match((await failure(second.exchange.flush()))?.message ?? '', /secret/)
  t.equal(await first.db.get('a'), undefined)
})

test('the database of a member is refused, until it has left and is purged', { timeout }, async (t) => {
  const [one, other] = [new MemoryLevel<string, string>(), new MemoryLevel<string, string>()]
  const founder = MainReplicator(one).on('error', () => {})
  const peers = [(await founder.listen({ host, port: 0 })).address]
  const joiner = MainReplicator(other, { peers }).on('error', () => {})
  await other.put('a', '1')
  const copy = new MemoryLevel<string, string>()
  const observer = MainReplicator(copy, { peers, role: 'observer' }).on('error', () => {})
  await observer.sync()
  await observer.release()
  t.equal((await failure(start(t, {}, copy).ready()))?.code, 'LEVEL_NOT_SUPPORTED', 'that of an observer, too')
  await joiner.release()

  const refused = start(t, {}, other)
  const error = await failure(refused.ready())
  t.match(`${error?.code} ${error?.message}`, /^LEVEL_NOT_SUPPORTED .*cluster with other members/)
  t.equal(await failure(refused.listen({ host, port: 0 })), error)
  await refused.release()

  const member = MainReplicator(other, { peers }).on('error', () => {})
  await other.put('b', '2')
  await member.leave()
  await member.release({ purge: true })
  await one.put('c', '3')
  await founder.release()

  const [left, last] = [start(t, {}, other), start(t, {}, one)]
  left.addPeer((await last.listen({ host, port: 0 })).address)
  await left.exchange.flush()
  t.deepEqual(await other.values().all(), ['1', '2', '3'], 'the last member of a cluster needs no purge')
})

test('what a node writes as a strong one is sent when it is eventual again', { timeout }, async (t) => {
  const [first, second] = await pair(t)
  await first.db.batch([{ type: 'put', key: 'a', value: '1' }, { type: 'put', key: 'b', value: '2' }])
  await second.exchange.flush()
  await second.release()
  const strong = MainReplicator(second.db)
  await strong.db.del('a')
  await strong.release()

  const again = start(t, { peers: [(await first.listen({ host, port: 0 })).address] }, second.db)
  await again.exchange.flush()
  t.deepEqual(await first.db.keys().all(), ['b'])
})

test('a node that is restored from its archive keeps its versions, so later edits are no conflicts', { timeout }, async (t) => {
  const [server, phone] = await pair(t)
  await phone.db.batch(['kept', 'edited', 'deleted'].map(key => ({ type: 'put', key, value: 'old' })))
  await phone.exchange.flush()
  const folder = new MemoryFolder()
  await archive(server, folder).close()
  await server.db.close()
  await phone.db.batch([{ type: 'put', key: 'edited', value: 'new' }, { type: 'del', key: 'deleted' }])

  for (const hasBegun of [false, true]) {
    const restored = start(t).on('error', error => { t.fail(error.stack) })
    if (hasBegun) await restored.exchange.conflicts().next()
    await restore({ folder, into: restored })
    await restored.exchange.conflicts().next()
    t.deepEqual([restored.exchange.stats().keys, restored.exchange.stats().writers], [3, 1], 'nothing is adopted')
    restored.addPeer({ host, port: (await phone.listen({ host, port: 0 })).address.port })
    await restored.exchange.flush()
    t.deepEqual([await restored.db.iterator().all(), restored.exchange.stats().conflicts], [[['edited', 'new'], ['kept', 'old']], 0])
  }

  const used = start(t)
  await used.exchange.sets(used.db).add('set', 'element')
  await used.db.clear()
  t.equal((await failure(restore({ folder, into: used })))?.code, 'LEVEL_HAS_DATA', 'a node with versions is refused')
})

test('docs/reference/exchange.md, "Starts": a purged node keeps its data, and forgets all writers', { timeout }, async (t) => {
  const [server, page] = await pair(t)
  await Promise.all([server, page].map(({ db, exchange }) => exchange.counters(db.sublevel('counters')).increment('visits')))
  await page.exchange.flush()
  await server.release({ purge: true })
  const anew = start(t, {}, server.db)
  await anew.exchange.conflicts().next()
  t.deepEqual([await anew.exchange.counters(anew.db.sublevel('counters')).get('visits'), anew.exchange.stats().writers], [2, 1])
})
