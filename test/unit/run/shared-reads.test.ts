/** When a program may repeat a reply, and how many round trips its requests take. */
import fs, { statSync } from 'node:fs'
import { mkdtemp } from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { dirname, join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import type { Test } from 'tape'
import { realInternals } from '../../../lib/replicator/internals.ts'
import { Currency } from '../../../lib/replicator/kernel/currency.ts'
import { requireKernel } from '../../../lib/replicator/kernel/kernel.ts'
import { DatabaseReplicator } from '../../../lib/replicator/replicator.ts'
import { LocalReads } from '../../../lib/run/local-reads.ts'
import type { Channel } from '../../../lib/run/preload/channel.ts'
import { IteratorProxy } from '../../../lib/run/preload/iterator-proxy.ts'
import { DatabaseProxy } from '../../../lib/run/preload/proxies.ts'
import type { Options } from '../../../lib/run/preload/ranges.ts'
import { classicRange } from '../../../lib/run/preload/ranges.ts'
import { RecentReads } from '../../../lib/run/preload/recent-reads.ts'
import type { Item } from '../../../lib/run/protocol.ts'
import { calls, LEASE_MS } from '../../../lib/run/protocol.ts'
import { ReadLease, revokeEarlierLeases } from '../../../lib/run/read-lease.ts'
import { Snapshots } from '../../../lib/run/snapshots.ts'
import { Started } from '../../support/program/machines.ts'
import { DB, openSession } from '../../support/program/session.ts'
import type { TestNode } from '../../support/toolkit.ts'
import { cluster, defer, eventually, tempDirectory } from '../../support/toolkit.ts'

const timeout = 60_000

async function leasedSession (t: Test) {
  const [session, path] = [await openSession(t), join(await tempDirectory(t), 'lease')]
  session.reads.lease.open(path, t.error)
  defer(t, () => { session.reads.lease.close() })
  return { ...session, recent: new RecentReads(path) }
}

test("a read sees an operator's write as soon as that has returned, even if replies are shared", { timeout }, async t => {
  const { call, scan, recent, root, other } = await leasedSession(t)
  const isShared = async (): Promise<boolean> => {
    const known = recent.find('k')
    if (known === undefined) await recent.add('k', call(calls.get, DB, undefined, 'k'))
    return known !== undefined
  }
  for (let round = 0; round < 12; round++) {
    await eventually(isShared)
    const value = String(round)
    await (round % 4 === 0 ? root : other).sublevel('dbs/a').put('k', value)
    t.equal(recent.find('k'), undefined)
    const read = [() => call(calls.get, DB, undefined, 'k'), () => call(calls.get, DB, undefined, 'k', 'k'), () => scan({})][round % 3]
    t.match(String(await read?.()), new RegExp(`^k?${value}`))
  }
})

test('a lease ends when a key expires, even if its deletion cannot commit', { timeout }, async t => {
  const { nodes, board } = await cluster(t, { minConsensus: 2 })
  const { db, port } = nodes.find(({ replicator }) => !replicator.stats().isCoordinator) as TestNode
  const [currency, lease] = [new Currency(db), { isHeld: false }]
  await db.put('k', 'v', { ttlMs: 300 } as object)
  // Such a cluster needs no read leases, so this node stays readable.
  board.unplug(port)
  defer(t, () => board.plug(port))
  await eventually(() => {
    if (db.getSync('k') === undefined) return true
    lease.isHeld = currency.lease(LEASE_MS, () => { lease.isHeld = false })
    return false
  })
  t.notOk(lease.isHeld)
})

test('a new iterator hides a key that has expired since an open one began', { timeout }, async t => {
  const { nodes, board } = await cluster(t, { minConsensus: 2 })
  const { db, port, replicator } = nodes.find(({ replicator }) => !replicator.stats().isCoordinator) as TestNode
  const snapshots = new Snapshots(db, requireKernel(replicator))
  await db.put('k', 'v', { ttlMs: 1000 } as object)
  // The deletion cannot commit, so the log stays as it is.
  board.unplug(port)
  defer(t, () => board.plug(port))
  const earlier = snapshots.hold()
  const found = await db.get('k', { snapshot: earlier.snapshot })
  await eventually(() => db.getSync('k') === undefined)
  snapshots.beforeWrite()
  t.equal(await snapshots.read(undefined, snapshot => db.get('k', { snapshot })), undefined)
  t.equal(await db.get('k', { snapshot: earlier.snapshot }), found, 'the open one does not change')
  await snapshots.release(earlier)
})

test("a restarted node revokes an orphaned program's lease before it starts, but not that of a live supervisor", { timeout }, async t => {
  const directory = await tempDirectory(t)
  const holder = "new (require('classic-level').ClassicLevel)(process.argv[1]).open().then(() => console.log('open')); setInterval(() => {}, 1000)"
  const earlier = new Started(t, [process.execPath, '-e', holder, directory], process.cwd())
  await earlier.prints(/open/)
  const path = join(await mkdtemp(join(directory, 'quorum-level-term-')), 'lease')
  const lease = new ReadLease({ lease: () => true })
  lease.open(path, t.error)
  defer(t, () => { lease.close() })
  lease.onRead()
  const db = new ClassicLevel(directory)
  const sizes: number[] = []
  const onLocked = (): void => {
    sizes.push(statSync(path).size)
    revokeEarlierLeases(directory)
    t.equal(replicator.stats().id, '', 'the node has not read its state yet')
  }
  const replicator = new DatabaseReplicator(db, { busyTimeoutMs: timeout }, { ...realInternals, onLocked })
  defer(t, () => db.close())
  await eventually(() => /another process/.test(replicator.stats().waitingFor))
  t.same(sizes, [], 'the old supervisor could still renew it')
  earlier.child.kill('SIGKILL')
  await replicator.ready()
  t.same([sizes, statSync(path).size], [[16], 0])
})

test("a term's folder may be deleted while the earlier leases are revoked", { timeout }, async t => {
  const directory = await tempDirectory(t)
  const paths = ['a', 'b'].map(name => join(directory, `quorum-level-term-${name}`, 'lease'))
  for (const path of paths) {
    fs.mkdirSync(dirname(path))
    fs.writeFileSync(path, 'a lease')
  }
  const { truncateSync } = fs
  let calls = 0
  fs.truncateSync = path => {
    if (calls++ === 0) fs.rmSync(dirname(String(path)), { recursive: true })
    truncateSync(path)
  }
  syncBuiltinESMExports()
  try {
    revokeEarlierLeases(directory)
  } finally {
    fs.truncateSync = truncateSync
    syncBuiltinESMExports()
  }
  t.same(paths.filter(path => fs.existsSync(path)).map(path => statSync(path).size), [0])
})

test('synchronous gets outlast a garbage collection, but a cold disk blocks the node only briefly', { timeout }, async t => {
  /** Reads lists for ten simulated seconds. Returns how many were cut short, and for how long the node was blocked. */
  function simulate (length: number, msOf: (read: number) => number): { cut: number, blockedMs: number } {
    let [now, count, cut, blockedMs] = [1000, 0, 0, 0]
    const getSync = (): void => {
      const ms = msOf(++count)
      now += ms
      blockedMs += ms
    }
    const reads = new LocalReads({ getSync } as never, null as never, { isCurrent: () => true, lease: () => false })
    const keys = Array<Buffer>(length).fill(Buffer.of())
    performance.now = () => now
    try {
      for (; now < 11_000; now += length / 10) if (reads.getCached(keys).length < length) cut++
    } finally {
      Reflect.deleteProperty(performance, 'now')
    }
    return { cut, blockedMs }
  }
  for (const length of [1, 10, 1000]) {
    t.equal(simulate(length, read => read % 2000 === 1 ? 3 : 0.01).cut, 0)
    t.ok(simulate(length, () => 5).blockedMs < 600)
  }
})

test('requests take few round trips', { timeout }, async t => {
  const { ask, folder, recent } = await leasedSession(t)
  let [trips, handle] = [0, DB]
  const send = (type: number, items: Item[]): Promise<unknown> => ask(type, ...items)
  const trip = (type: number, items: Item[]): Promise<unknown> => send(type, items).finally(() => trips++)
  const db = new DatabaseProxy({ newHandle: () => ++handle, ask: trip, read: trip, tell: trip, tellLater: send } as unknown as Channel, recent)
  await db.open(join(folder, 'b'), {})
  const numbers = (length: number): number[] => Array.from({ length }, (_, i) => 1000 + i)
  await db.write(['design', '{}', ...numbers(10).flatMap(i => [`item${i}`, '{}'])])

  /** Reads as the addons' callers do: one entry, and then up to a thousand. */
  async function range (options: Options): Promise<void> {
    const iterator = new IteratorProxy(db, { range: classicRange(options), keys: true, values: true, keyAsBuffer: false, valueAsBuffer: false, highWaterMark: undefined })
    for (let count = 1; !(await iterator.next(count))[1];) count = 1000
    iterator.close()
  }
  const get = (key: string): Promise<unknown> => db.get([key], false)
  let fresh = 0
  const requests: Array<[name: string, tripsMax: number, request: () => Promise<unknown>]> = [
    ['a range of ten', 1, () => range({ gte: 'item', lt: `j${fresh++}` })],
    ["dynalite's GetItem: the table, and an item", 1, () => get('design').then(() => get(`new${fresh++}`))],
    ["dynalite's Query: the table, and a range", 1, () => get('design').then(() => range({ gte: 'item', lt: `j${fresh++}` }))],
    // 1.2.0 sent 603 messages.
    ["PouchDB's _bulk_docs: for each of 100 documents, the design documents and its old version; then a batch", 150, async () => {
      await Promise.all(numbers(100).map(() => range({ gte: 'design', lt: 'e' }).then(() => get('design'))))
      await Promise.all(numbers(100).map(i => get(`doc${i}`)))
      await db.write(numbers(100).flatMap(i => [`doc${i}`, '{}']))
    }]
  ]
  for (const [name, tripsMax, request] of requests) {
    // A new node gives no lease yet, and one can run out on a busy machine.
    let fewest = Infinity
    for (const end = Date.now() + 10_000; fewest > tripsMax && Date.now() < end; await delay(1)) {
      trips = 0
      await request()
      fewest = Math.min(fewest, trips)
    }
    t.ok(fewest <= tripsMax, `${name}: ${fewest}`)
  }
})
