/** A client uploads over a slow link. All times are virtual. `SEEDS=1-100` runs other seeds. */
import tape from 'tape'
import type { Transaction } from '../../index.ts'
import type { ConnectOptions } from '../../lib/add-ons/client/index.ts'
import { live } from '../../lib/add-ons/live/index.ts'
import { acquire } from '../../lib/add-ons/lock/index.ts'
import { queue } from '../../lib/add-ons/queue/index.ts'
import { serve } from '../../lib/add-ons/serve/index.ts'
import { Random } from '../../lib/tools/sim/random.ts'
import { seedsOr } from '../support/seeds.ts'
import { times } from './harness/distant-client.ts'
import type { LineNode, TransportName } from './harness/lines.ts'
import { Lines, transports } from './harness/lines.ts'

const timeout = 300_000
const secret = 'the secret of the clients'
/** 1 Mbit/s, in bytes per millisecond. */
const MBIT = 125

const text = (bytes: number): string => 'v'.repeat(bytes)

async function scene (bandwidth: number, options: Partial<ConnectOptions> = {}, transport: TransportName = 'tcp') {
  const lines = new Lines(transport, { bandwidth, delayMs: 20 })
  const node: LineNode = lines.start('a', [], { secret: 'the secret of the members' })
  const server = serve(node.replicator, { clients: [{ secret }] })
  await lines.until(node.replicator.ready())
  const db = lines.connect({ peers: ['a:1'], secret, ...options })
  await lines.until(db.put('first', '1'))
  const sleep = (ms: number) => new Promise<void>(resolve => { lines.world.schedule(ms, 'wakes', resolve) })
  const codeOf = (call: Promise<unknown>) => lines.until(call.then(() => 'ok', error => error.code), 200_000)
  const commit = (key: string, value: string) => db.transaction(tx => tx.put(key, value))
  return { lines, node, server, db, sleep, codeOf, commit }
}
type Scene = Awaited<ReturnType<typeof scene>>

tape('writes, commits, a release and sync() keep their order behind an upload', { timeout }, async t => {
  for (const seed of seedsOr(1, 4)) {
    const random = new Random(seed)
    const { lines, db, sleep, commit } = await scene(MBIT, {}, random.pick(transports))
    const held = await lines.until(acquire(db, 'lock'))
    const followers = {
      put: () => db.put('put', 'later'),
      commit: () => commit('commit', 'later'),
      release: () => held.release(),
      sync: () => db.sync()
    }
    for (const [name, follow] of Object.entries(followers)) {
      const value = text(400_000 + random.below(200_000))
      const upload = commit(name, value)
      await lines.until(sleep(60 + random.below(40)).then(follow))
      const isStored = await lines.until(db.has(name))
      await lines.until(upload)
      const expected = name === 'put' || name === 'commit' ? 'later' : value
      t.ok(isStored && await lines.until(db.get(name)) === expected, `seed ${seed}: ${name}`)
    }
  }
})

tape('a write does not pass an earlier read that goes in pieces', { timeout }, async t => {
  const { lines, db } = await scene(MBIT)
  const keys = times(1000, i => String(i).padEnd(200))
  const [values] = await lines.until(Promise.all([db.getMany(keys), db.put(keys[0] as string, 'later')]))
  t.equal(values[0], undefined)
})

tape('a write that can cross the link in time succeeds, and is sent once', { timeout }, async t => {
  for (const seed of seedsOr(1, 8)) {
    const random = new Random(seed)
    const [transport, bandwidth] = [transports[seed % transports.length], random.pick([1, 1, 2]) * MBIT]
    const { lines, db, codeOf, commit } = await scene(bandwidth, {}, transport)
    // A message port delivers 64 KiB at once, which makes the measured rate less exact: see `spec/corner-cases.md`.
    const uploadMsMin = transport === 'message port' ? 7500 : 8500
    for (const count of [1, random.pick([1, 3, 100])]) {
      const [before, value] = [lines.up.bytes, text(bandwidth * (uploadMsMin + random.below(1000)) / count)]
      const write = random.pick([commit, (key: string) => db.put(key, value)])
      const code = await codeOf(Promise.all(times(count, i => write(`key ${i}`, value))))
      const isSentOnce = lines.up.bytes - before < 1.03 * count * value.length
      t.deepEqual([code, isSentOnce], ['ok', true], `seed ${seed}: ${count} x ${value.length} bytes over ${transport}`)
    }
  }
})

tape('an upload uses the whole bandwidth', { timeout }, async t => {
  const { lines, db } = await scene(5 * MBIT)
  const began = lines.world.now
  await lines.until(db.put('key', text(5e6)))
  t.ok(lines.world.now - began < 1.05 * 5e6 / (5 * MBIT), `${Math.round(lines.world.now - began)} ms`)
})

/** Each takes about 30 s at its bandwidth. */
const loads: Array<[name: string, bandwidth: number, load: (scene: Scene) => Array<Promise<unknown>>]> = [
  ['one put', MBIT, ({ db }) => [db.put('key', text(3.7e6))]],
  ['a backlog of puts', MBIT, ({ db }) => times(370, i => db.put(`key ${i}`, text(10_000)))],
  ['small commits in separate turns', MBIT, ({ db, sleep }) => times(245, i => db.transaction(async tx => {
    await sleep(500 + i)
    void tx.put(`key ${i}`, text(15_000))
  }))],
  ['more commits than the window holds', 6 * MBIT, ({ commit }) => times(22, i => commit(`key ${i}`, text(1e6)))]
]
for (const [name, bandwidth, load] of loads) {
  tape(`locks, ephemeral keys, jobs and reads last through ${name}`, { timeout }, async t => {
    const current = await scene(bandwidth, { timeoutMs: 60_000 })
    const { lines, node, server, db, sleep, codeOf } = current
    const held = await lines.until(acquire(db, 'lock'))
    await lines.until(db.put('present', 'yes', { ephemeral: true }))
    const [near, far] = [queue(node.replicator, 'jobs', { leaseMs: 15_000 }), queue(db, 'jobs', { leaseMs: 15_000 })]
    const runs: unknown[] = []
    const run = async ({ payload }: { payload: unknown }): Promise<void> => {
      runs.push(payload)
      if (payload === 'long') await sleep(40_000)
    }
    far.work(run, { concurrency: 2 })
    await lines.until(near.add('long').then(() => sleep(2000)))
    const uploads = Promise.all(load(current))
    // The claim of this job reads the worker's lease, and waits behind the uploads.
    await lines.until(sleep(1500).then(() => near.add('short')))
    t.equal(await lines.until(db.get('present'), 2000), 'yes', 'a read passes')
    await lines.until(sleep(3000))
    near.work(run)
    t.equal(await codeOf(uploads), 'ok')
    t.equal(await lines.until(node.db.get('present')), 'yes')
    t.deepEqual([held.signal.aborted, runs, server.stats().connections], [false, ['long', 'short'], 1])
  })
}

const reads = {
  key: (tx: Transaction) => tx.get('present'),
  range: (tx: Transaction) => tx.keys({ gte: 'p', lt: 'q' }).all()
}
for (const [name, read] of Object.entries(reads)) {
  tape(`a slow commit that has read its client's ephemeral ${name} does not conflict`, { timeout }, async t => {
    const { lines, db, sleep, codeOf } = await scene(MBIT)
    const held = await lines.until(acquire(db, 'lock'))
    await lines.until(db.put('present', 'yes', { ephemeral: true }))
    const upload = (bytes: number, timeoutMs: number) => codeOf(db.transaction(async tx => {
      await read(tx)
      void tx.put('key', text(bytes))
    }, { timeoutMs }))
    t.equal(await upload(1e6, 10_000), 'ok')
    t.equal(await lines.until(sleep(16_000).then(() => db.get('present'))), 'yes')
    t.equal(await upload(2.2e6, 60_000), 'ok', 'even if it outlasts the key')
    t.notOk(held.signal.aborted, 'which costs no other lease')
  })
}

tape('a client leaves a slow link before a write fails', { timeout }, async t => {
  const cases = [[0.001, 2e6], [20, 250_000], [20, 2e6], [MBIT, 1.3e6], [MBIT, 8e6], [MBIT, 1.1e6, 240_000]] as const
  for (const [bandwidth, ...sizes] of cases) {
    for (const isWarm of [false, true]) {
      const { lines, db, codeOf } = await scene(1000 * MBIT)
      if (isWarm) await lines.until(db.put('key', text(1e6)))
      lines.line = { bandwidth, delayMs: 20 }
      lines.nearby.add('a')
      const code = await codeOf(Promise.all(sizes.map(bytes => db.put('key', text(bytes)))))
      t.equal(code, 'ok', `${sizes} bytes at ${bandwidth} kB/s, ${isWarm ? 'after a fast upload' : 'as the first'}`)
    }
  }
})

tape('an upload that cannot be in time does not keep restarting the one before it', { timeout }, async t => {
  const { codeOf, commit, db, lines } = await scene(MBIT, { timeoutMs: 20_000 })
  const late = db.transaction(async tx => {
    await tx.get('first')
    await tx.get('second')
    void tx.put('late', text(1.5e6))
  }).catch(error => error.code)
  t.equal(await codeOf(commit('key', text(1.5e6))), 'ok')
  t.equal(await lines.until(late), 'LEVEL_TIMEOUT')
})

tape('a late upload waits for the one before it, and then tries another node', { timeout }, async t => {
  for (const seed of seedsOr(1, 4)) {
    const [random, hasNearNode] = [new Random(seed), seed % 2 === 0]
    const { codeOf, commit, db, lines, sleep } = await scene(MBIT, {}, random.pick(transports))
    if (hasNearNode) lines.nearby.add('a')
    const bytes = 700_000 + random.below(300_000)
    const between = sleep(200).then(() => commit('between', text(40_000)))
    const late = sleep(1000).then(() => db.put('late', text(2e6))).then(() => true, () => false)
    t.equal(await codeOf(Promise.all([commit('key', text(bytes)), between])), 'ok', `seed ${seed}`)
    // This includes the first pieces of the late upload.
    t.ok(lines.up.bytes < 1.5 * bytes, `${lines.up.bytes} bytes are sent for ${bytes}`)
    t.equal(await lines.until(late), hasNearNode, 'the late one needs a near node')
  }
})

tape('writes that time out behind a long upload do not make it fail', { timeout }, async t => {
  for (const [timeoutMs, hasNearNode] of [[27_000, false], [60_000, false], [60_000, true]] as const) {
    const { codeOf, db, lines, sleep } = await scene(MBIT)
    if (hasNearNode) lines.nearby.add('a')
    const writes = Promise.allSettled(times(30, i => sleep(500 + 2000 * i).then(() => db.increment('count'))))
    t.equal(await codeOf(db.transaction(tx => tx.put('key', text(3e6)), { timeoutMs })), 'ok', `in ${timeoutMs} ms`)
    t.ok(lines.up.bytes < 4e6, 'it begins again at most once')
    if (hasNearNode) t.equal(await lines.until(writes.then(() => db.get('count'))), '30', 'a near node gets all writes')
  }
})

tape('a write that would time out behind a long upload tries another node, if there is one', { timeout }, async t => {
  for (const seed of seedsOr(1, 4)) {
    const random = new Random(seed)
    const { codeOf, commit, db, lines, sleep } = await scene(MBIT, { peers: ['a:1', 'a:2'] }, random.pick(transports))
    lines.nearby.add('a')
    // The upload needs 24 s on the slow link, so it has no time to be sent there twice.
    const upload = db.transaction(tx => tx.put('key', text(3e6)), { timeoutMs: 26_000 + random.below(6000) })
    const write = random.pick([commit, (key: string, value: string) => db.put(key, value)])
    const behind = sleep(500 + random.below(16_000)).then(() => write('key', 'later'))
    t.equal(await codeOf(Promise.all([upload, behind])), 'ok', `seed ${seed}`)
  }
})

tape('a burst of gets does not restart an upload that has no time for that', { timeout }, async t => {
  const { codeOf, db, sleep } = await scene(MBIT, { peers: ['a:1', 'a:2'] })
  const gets = sleep(500).then(() => Promise.all(times(200, i => db.get(String(i).padEnd(200)))))
  t.equal(await codeOf(Promise.all([db.put('key', text(1e6)), gets])), 'ok')
})

tape('a frozen client finishes its upload within the timeout, or never', { timeout }, async t => {
  for (const seed of seedsOr(1, 12)) {
    const random = new Random(seed)
    const [bandwidth, uploadMs] = ([[20 * MBIT, 600], [3 * MBIT, 1500], [MBIT, 2000]] as const)[seed % 3]!
    const { codeOf, db, lines, node, sleep } = await scene(bandwidth, {}, random.pick(transports))
    const value = text(bandwidth * (uploadMs + random.below(uploadMs)))
    const began = lines.world.now
    const put = db.put('key', value).then(() => 'ok', error => error.code)
    await lines.until(sleep(1 + random.below(uploadMs / 4)))
    // Each freeze of the last kind is shorter than the timeout.
    const freezes = [[1000 + random.below(3000)], [10_000 + random.below(40_000)], [6000, 6000]][seed % 4 === 0 ? 0 : 1 + seed % 2]!
    let [isOverwritten, wasStored] = [false, false]
    for (const ms of freezes) {
      lines.blockClients(ms)
      await lines.until(sleep(ms - 1))
      isOverwritten = lines.world.now - began > 10_000
      wasStored = await lines.until(node.db.get('key')) === value
      if (isOverwritten) await lines.until(node.db.put('key', 'newer'))
      await lines.until(sleep(5))
    }
    const code = await lines.until(put, 200_000)
    t.equal(await codeOf(db.put('next', text(50_000))), 'ok', `seed ${seed}: the client continues`)
    await lines.until(sleep(30_000))
    t.ok(await lines.until(node.db.get('key')) === (isOverwritten ? 'newer' : value), `the value after freezes of ${freezes} ms`)
    // The network may have carried the whole upload before the freezes had added up.
    t.match(code, !isOverwritten ? /^ok$/ : wasStored ? /^(ok|LEVEL_TIMEOUT|LEVEL_CONNECTION_LOST)$/ : /^LEVEL_(TIMEOUT|CONNECTION_LOST)$/)
  }
})

tape('a block before a put does not keep the client on a slow link', { timeout }, async t => {
  for (const blockMs of [5000, 30_000]) {
    const { codeOf, db, lines, sleep } = await scene(MBIT, { peers: ['a:1', 'a:2'] })
    lines.nearby.add('a')
    lines.blockClients(blockMs)
    // The put is the last step of the blocking code, so it is sent before the watchdog's late tick. It needs 12 s.
    const put = sleep(blockMs - 1).then(() => db.put('key', text(12_000 * MBIT)))
    const behind = sleep(blockMs + 100).then(() => db.put('key', 'later'))
    t.equal(await codeOf(Promise.all([put, behind])), 'ok', `after ${blockMs} ms`)
  }
})

tape('throttled timers do not keep the client on a slow link', { timeout }, async t => {
  for (const seed of seedsOr(1, 4)) {
    const random = new Random(seed)
    const bandwidth = random.pick([0.3, 0.4, 0.5]) * MBIT
    const { codeOf, commit, db, lines, sleep } = await scene(bandwidth, { peers: ['a:1', 'a:2'] }, 'websocket')
    lines.nearby.add('a')
    lines.throttleClients()
    // Above 1.5 MB, the watchdog allows more ticks than fit into the timeout.
    const value = text(bandwidth * (13_000 + random.below(10_000)))
    const upload = seed % 2 === 0 ? commit('large', value) : db.put('large', value)
    const behind = sleep(100 + random.below(1000)).then(() => db.put('small', 'later'))
    t.equal(await codeOf(Promise.all([upload, behind])), 'ok', `seed ${seed}`)
  }
})

tape('throttled timers do not extend the timeout of an upload', { timeout }, async t => {
  const { codeOf, db, lines } = await scene(MBIT, {}, 'websocket')
  lines.throttleClients()
  const began = lines.world.now
  t.equal(await codeOf(db.put('key', text(30_000 * MBIT))), 'LEVEL_TIMEOUT')
  t.ok(lines.world.now - began < 13_000, 'it is late only by the delay of its timers')
})

tape('a client with one peer moves to another member for a write behind a long upload', { timeout }, async t => {
  const { codeOf, db: first, lines, sleep } = await scene(MBIT)
  await lines.until(first.close())
  const nodes = ['b', 'c'].map(name => lines.start(name, ['b', 'c'], { secret: 'the secret of the members' }))
  for (const { replicator } of nodes) serve(replicator, { clients: [{ secret }] })
  await lines.until(Promise.all(nodes.map(({ replicator }) => replicator.ready())))
  const db = lines.connect({ peers: ['b:1'], secret })
  await lines.until(db.put('first', '1'))
  // Both members answer a new dial at once, so only the order of the dials decides.
  lines.nearby.add('b').add('c')
  const hosts: string[] = []
  db.on('connect', (host: string) => { hosts.push(host) })
  const upload = db.transaction(tx => tx.put('key', text(3e6)), { timeoutMs: 30_000 })
  t.equal(await codeOf(Promise.all([upload, sleep(9000).then(() => db.put('other', 'later'))])), 'ok')
  t.deepEqual(hosts, ['c'])
})

tape('sync() waits for the plain writes that were called before it', { timeout }, async t => {
  for (const seed of seedsOr(1, 6)) {
    const random = new Random(seed)
    const { codeOf, db: open, lines, node } = await scene(5 * MBIT, {}, random.pick(transports))
    const db = seed % 3 === 0 ? lines.connect({ peers: ['a:1'], secret }) : open
    const keys = times(1 + random.below(4), i => `key ${i}`)
    const value = text(random.pick([100_000, 700_000]))
    const writes = keys.map(key => random.pick([
      () => db.put(key, value), () => db.batch([{ type: 'put', key, value }])
    ])())
    await lines.until(db.sync())
    t.deepEqual(await lines.until(node.db.hasMany(keys)), keys.map(() => true), `seed ${seed}`)
    const last = [db.put('last', value), db.sync(), db.get('first').then(() => db.close())]
    t.equal(await codeOf(Promise.all([...writes, ...last])), 'ok', 'close() lets it finish')
  }
})

tape('a full downlink is not taken for a slow uplink', { timeout }, async t => {
  for (const transport of transports) {
    const { codeOf, db, lines, server, sleep } = await scene(MBIT, {}, transport)
    lines.uplink = { bandwidth: 100 * MBIT, delayMs: 20 }
    await lines.until(db.put('document', text(965)))
    // Each answer arrives in one chunk, and needs 8 ms. The first 450 build a backlog, and the others keep it.
    const readers = times(1200, i => sleep(Math.max(4 * i, 8 * i - 1800)).then(() => db.get('document')))
    await lines.until(sleep(2500))
    const began = lines.world.now
    const code = await codeOf(db.put('photo', text(1e6)))
    // Each answer waits about 1.8 s behind the others.
    t.ok(lines.world.now - began < 2.25 * 1800, `${transport}: ${Math.round(lines.world.now - began)} ms`)
    t.deepEqual([code, await codeOf(Promise.all(readers)), server.stats().connections], ['ok', 'ok', 1], transport)
  }
})

tape('sync() waits for the write of a sublevel that is still opening', { timeout }, async t => {
  const { db: open, lines, node } = await scene(5 * MBIT)
  for (const depth of [1, 2, 3, 4]) {
    const db = depth === 4 ? lines.connect({ peers: ['a:1'], secret }) : open
    const sublevel = times(depth - 1, String).reduce((parent: any, name) => parent.sublevel(name), db.sublevel('new'))
    const written = sublevel.put('key', text(100_000))
    await lines.until(db.sync())
    t.ok(await lines.until(node.db.has(`${sublevel.prefix}key`)), `depth ${depth}`)
    await lines.until(written)
  }
})

tape("a live stream does not wait for its client's backlog of writes", { timeout }, async t => {
  const { db, lines } = await scene(5 * MBIT)
  const streams = live(db, { secret })
  let written = 0
  const writes = times(10, i => db.put(`key ${i}`, text(200_000)).then(() => { written++ }))
  const request = new Request('http://127.0.0.1/', { method: 'HEAD' })
  const { status } = await lines.until(streams.response(request, { db: db.sublevel('todos'), user: 'ann' }))
  t.equal(status, 200)
  t.ok(written <= 2, `it is answered after ${written} writes`)
  await lines.until(Promise.all(writes))
})
