import test from 'tape'
import { codes, ReplicatorError } from '../../../../lib/base/errors.ts'
import { EMPTY } from '../../../../lib/add-ons/exchange/model/vector.ts'
import { fixedLimits } from '../../../../lib/config/limits.ts'
import { seedsOr } from '../../../support/seeds.ts'
import { scaled } from '../../../support/tier.ts'
import type { RigNode } from './stream-rig.ts'
import { codesOf, flushOf, has, Rig } from './stream-rig.ts'

const timeout = 60_000
const MIB = 2 ** 20

/** `b` dials `a`. */
async function pair (rig: Rig): Promise<[RigNode, RigNode]> {
  const nodes: [RigNode, RigNode] = [rig.add('a'), rig.add('b', { dials: ['a'] })]
  await rig.pass(1000)
  return nodes
}

function count ({ replica }: RigNode, receipt: string): number {
  return replica.receipts.filter(other => other === receipt).length
}

function linkErrors ({ courier }: RigNode): unknown[] {
  return courier.links.map(({ error }) => (error as ReplicatorError | null)?.code ?? null)
}

test('stream: a live write is one frame there and one back, and then nothing happens', { timeout }, async (t) => {
  const rig = new Rig()
  const [a, b] = await pair(rig)
  rig.frames.length = 0
  a.replica.write()
  await rig.until(() => has(b, a))
  t.equal(rig.frames.length, 2)
  await rig.pass(1000)
  t.equal(rig.frames.length, 2, 'it does not come back')
  t.deepEqual([a.replica.receipts, b.replica.receipts], [[], ['applied']])

  const calls = JSON.stringify([a.replica.calls, b.replica.calls])
  await rig.pass(60_000)
  t.equal(JSON.stringify([a.replica.calls, b.replica.calls]), calls, 'idle sites leave their replicas alone')
  t.equal(a.replica.open.size, 0)
  t.deepEqual(b.courier.links.map(({ lastContact, ...link }) => link), [
    { kind: 'stream', to: 'a:1', site: 'a', connected: true, vector: a.replica.vector, sends: true, error: null }
  ])
  t.deepEqual(a.courier.links.map(({ to, site }) => [to, site]), [['', 'b']])
})

test('stream: with 10,000 writers, only differences are sent', { timeout }, async (t) => {
  const rig = new Rig()
  const [a, b] = await pair(rig)
  a.replica.horizon = new Map(Array.from({ length: 10_000 }, (_, i) => [i.toString(16).padStart(16, '0'), 5]))
  a.replica.set(a.replica.horizon)
  t.equal(await rig.flush(a), 'done')
  t.equal(b.replica.horizon.size, 10_000)
  b.replica.write()
  t.equal(await rig.flush(b), 'done')

  rig.frames.length = 0
  for (const node of [a, b, a, b]) {
    node.replica.horizon = node.replica.vector
    node.replica.write()
    t.equal(await rig.flush(node), 'done')
  }
  t.ok(has(a, b) && has(b, a))
  t.ok(Math.max(...rig.frames) < 250, `the largest frame has ${Math.max(...rig.frames)} bytes`)
})

test('stream: pieces flow in a window, the first alone', { timeout }, async (t) => {
  const rig = new Rig({ delayMinMs: 50 })
  const [a, b] = await pair(rig)
  a.replica.shape = { pieces: 30, bytes: MIB }
  b.replica.delays.receive = 1000
  a.replica.write()
  await rig.pass(900)
  t.equal(a.replica.calls.piece, 1)

  let ahead = 0
  t.ok(await rig.until(() => {
    ahead = Math.max(ahead, a.replica.calls.piece - b.replica.receipts.length)
    return has(b, a)
  }))
  t.equal(ahead, fixedLimits.exchangeWindowBytes.value / MIB)
  await rig.pass(1000)
  t.deepEqual([a.replica.calls.piece, a.replica.open.size, b.errors], [30, 0, []])
})

for (const [what, cut] of Object.entries<(rig: Rig, b: RigNode) => Promise<void>>({
  'a reset': async rig => { rig.fabric.reset('a', 'b') },
  'nine minutes of silence': async rig => {
    rig.fabric.cut('a', 'b')
    await rig.pass(540_000)
    rig.fabric.heal()
  },
  'a lost quorum': async (rig, b) => {
    b.replica.faults.receive = new ReplicatorError(codes.timeout, 'no quorum')
    await rig.pass(5000)
    b.replica.faults = {}
  },
  'a new process, while the old connection seems alive': async (rig, b) => {
    rig.fabric.unplug('b', true)
    rig.fabric.cut('b', 'a')
    void b.courier.close()
    rig.add('c', { dials: ['a'], replica: b.replica })
  }
})) {
  test(`stream: a large delta resumes after ${what}`, { timeout }, async (t) => {
    const rig = new Rig({ bandwidth: 1000 })
    const [a, b] = await pair(rig)
    a.replica.shape = { pieces: 40, bytes: 200_000 }
    b.replica.delays.receive = 150
    a.replica.write()
    await rig.until(() => count(b, 'stored') === 20)
    await cut(rig, b)
    t.ok(await rig.until(() => has(b, a)))
    t.deepEqual([count(b, 'stored'), count(b, 'busy')], [39, 0], 'no piece is stored twice, and no other delta begins')
    await rig.pass(1000)
    t.deepEqual([a.replica.open.size, linkErrors(a)], [0, [null]])
  })
}

test('stream: unfinished deltas are kept for ten minutes, and only so many', { timeout }, async (t) => {
  const rig = new Rig()
  const hub = rig.add('hub')
  hub.replica.shape = { pieces: 3, bytes: 100 }
  hub.replica.write()
  const pages = Array.from({ length: 70 }, (_, i) => rig.add(`page${i}`, { dials: ['hub'] }))
  for (const { replica } of pages) replica.delays.receive = 2000
  await rig.pass(1000)
  t.equal(hub.replica.open.size, 70)
  await rig.outcome(Promise.all(pages.map(async ({ courier }) => { await courier.close() })))
  await rig.pass(590_000)
  t.equal(hub.replica.open.size, fixedLimits.exchangeResumable.value)
  await rig.pass(20_000)
  t.equal(hub.replica.open.size, 0)
})

test('stream: a hub serves 1,000 pages, and holds few pieces at a time', { timeout }, async (t) => {
  const rig = new Rig()
  const hub = rig.add('hub')
  hub.replica.write(1000)
  hub.replica.delays.piece = 50
  const pages = Array.from({ length: scaled(1000) }, (_, i) => rig.add(`page${i}`, { dials: ['hub'] }))
  let [reading, done] = [0, 0]
  await rig.until(() => {
    reading = Math.max(reading, hub.replica.calls.piece > 0 && rig.world.now > 30 ? hub.replica.running : 0)
    while (pages[done] !== undefined && has(pages[done] as RigNode, hub)) done++
    return done === pages.length
  })
  t.equal(done, pages.length)
  t.equal(reading, fixedLimits.exchangePieces.value)
  t.ok(hub.replica.calls.standing < 20, `the connections share ${hub.replica.calls.standing} reads of the state`)

  const page = pages[0] as RigNode
  page.replica.write()
  t.deepEqual([await rig.flush(page), await rig.flush(hub)], ['done', 'done'])
  t.ok(pages.every(other => has(other, page)))
  t.deepEqual([hub.courier.links.length, hub.errors], [pages.length, []])
})

test('stream: a redundant connection yields to the faster one', { timeout }, async (t) => {
  const rig = new Rig()
  const nodes = [rig.add('a'), rig.add('b', { dials: ['a'] }), rig.add('c', { dials: ['a', 'b'] })]
  const [a, b, c] = nodes as [RigNode, RigNode, RigNode]
  for (const { replica } of nodes) replica.shape = { pieces: 1, bytes: 8000 }
  for (let i = 0; i < 100; i++) {
    await rig.pass(50)
    a.replica.write()
  }
  t.ok(await rig.until(() => has(b, a) && has(c, a)))
  const known = count(b, 'known') + count(c, 'known')
  t.ok(known > 0 && known < 20, `${known} of the deltas for 100 writes were of no use`)
})

test('stream: two senders of large deltas take turns', { timeout }, async (t) => {
  const rig = new Rig()
  const [a, b] = [rig.add('a', { direction: 'push' }), rig.add('b', { direction: 'push' })]
  for (const { replica } of [a, b]) {
    replica.shape = { pieces: 20, bytes: 100 }
    replica.write()
  }
  const c = rig.add('c', { dials: ['a', 'b'] })
  c.replica.delays.receive = 500
  t.equal(await rig.flush(c), 'done')
  t.ok(has(c, a) && has(c, b))
  t.ok(count(c, 'busy') > 0 && count(c, 'busy') <= 3, `${count(c, 'busy')} times busy`)
})

test('stream: a site that was reset catches up without a new write', { timeout }, async (t) => {
  const rig = new Rig()
  const [a, b] = await pair(rig)
  a.replica.write()
  await rig.flush(a)
  await rig.pass(1000)
  b.replica.set(EMPTY)
  t.ok(await rig.until(() => has(b, a)))

  b.replica.set(EMPTY)
  a.replica.write()
  t.ok(await rig.until(() => has(b, a)), 'and with one')
  t.equal(count(b, 'stale'), 1)
})

for (const [who, call, code] of [
  ['b', 'receive', codes.upgrade], ['b', 'receive', codes.tooLarge], ['b', 'receive', codes.exchangeMismatch],
  ['a', 'export', codes.exchangeHeld], ['a', 'piece', codes.tooLarge]
] as const) {
  test(`stream: ${code} from ${call}() shows on both sides, and stops one direction only`, { timeout }, async (t) => {
    const rig = new Rig()
    const [a, b] = await pair(rig)
    const { replica } = { a, b }[who]
    replica.faults[call] = new ReplicatorError(code, 'no\nway')
    a.replica.write()
    await rig.pass(600_000)
    t.deepEqual([linkErrors(a), linkErrors(b), codesOf(a), codesOf(b)], [[code], [code], [code], [code]])
    t.match({ a: b, b: a }[who].errors[0]?.message ?? '', new RegExp(`^Site '${who}' cannot .*: no way$`))
    t.ok(replica.calls[call] < 20, `${replica.calls[call]} attempts in ten minutes`)
    t.equal(a.replica.open.size, 0)
    t.deepEqual([await rig.flush(a, 1000), await rig.flush(b, 1000)], [code, code])

    b.replica.write()
    t.ok(await rig.until(() => has(a, b), 100), 'the other direction')
    replica.faults = {}
    t.equal(await rig.flush(a, 1000), 'done', 'a flush tries again at once')
    await rig.pass(100)
    t.deepEqual([linkErrors(a), linkErrors(b)], [[null], [null]])
  })
}

test('stream: a refusal is over when the writes have come another way', { timeout }, async (t) => {
  const rig = new Rig()
  const [a, b] = await pair(rig)
  b.replica.faults.receive = new ReplicatorError(codes.upgrade, 'too old')
  a.replica.write()
  await rig.pass(500)
  t.deepEqual(linkErrors(a), [codes.upgrade])
  b.replica.set(a.replica.vector)
  await rig.pass(500)
  t.deepEqual([linkErrors(a), linkErrors(b)], [[null], [null]])
})

test('stream: nothing spins while a replica rejects, and flush() waits that out', { timeout }, async (t) => {
  const rig = new Rig()
  const [a, b] = await pair(rig)
  const error = new ReplicatorError(codes.closed, 'The database is closed')
  b.replica.faults = { standing: error, export: error, receive: error }
  a.replica.write()
  b.replica.write()
  const flush = flushOf(a)
  t.equal(await rig.outcome(flush, 60_000), 'pending')
  t.ok(Object.values(b.replica.calls).every(calls => calls < 30), JSON.stringify(b.replica.calls))
  t.deepEqual([codesOf(b), linkErrors(a)], [[codes.closed], [codes.connectionLost]])

  b.replica.faults = {}
  t.equal(await rig.outcome(flush), 'done')
  t.ok(has(a, b) && has(b, a))
  await rig.pass(5000)
  t.deepEqual([linkErrors(a), linkErrors(b)], [[null], [null]])
})

test('stream: flush() gets what the other side had at the call, and gives what this side had', { timeout }, async (t) => {
  const rig = new Rig()
  const [a, b] = await pair(rig)
  for (const [writer, reader] of [[a, b], [b, a]] as const) {
    writer.replica.delays.export = 1000
    writer.replica.write()
    t.equal(await rig.flush(b), 'done')
    t.ok(has(reader, writer))
  }
})

test('stream: flush() waits for a peer that is away, until it is aborted or closed', { timeout }, async (t) => {
  const rig = new Rig()
  const b = rig.add('b', { dials: ['a', 'b'], failAfter: 3 })
  b.replica.write()
  const controller = new AbortController()
  const [aborted, patient] = [flushOf(b, controller.signal), flushOf(b)]
  t.equal(await rig.outcome(aborted, 20_000), 'pending')
  controller.abort()
  t.equal(await rig.outcome(aborted), 'LEVEL_ABORTED')
  t.deepEqual([codesOf(b), linkErrors(b)], [[codes.connectionLost], [codes.connectionLost]], 'its own address is no link')
  t.ok(b.events.includes('reconnect a') && b.events.includes('fail a'))

  const a = rig.add('a')
  b.replica.delays.export = 3000
  await rig.until(() => b.events.includes('connect a'))
  rig.fabric.reset('a', 'b')
  t.equal(await rig.outcome(patient), 'done')
  t.ok(has(a, b), 'through a second connection')

  await rig.outcome(a.courier.close())
  await rig.pass(100)
  t.deepEqual(b.courier.links.map(({ site, connected }) => [site, connected]), [['a', false]])
  t.equal(b.events.filter(event => event === 'disconnect a').length, 2)
  const closed = flushOf(b)
  void b.courier.close()
  t.equal(await rig.outcome(closed), codes.closed)
  t.equal(await rig.flush(b), codes.closed)
})

test('stream: dns and srv peers are followed', { timeout }, async (t) => {
  const rig = new Rig()
  const [a, b] = [rig.add('a'), rig.add('b')]
  a.replica.write()
  b.replica.write()
  rig.fabric.dns.records.set('sites', ['a', 'c'])
  const c = rig.add('c', { peers: [{ dns: 'sites', port: 1 }, { srv: '_x._tcp' }] })
  const flush = flushOf(c)
  t.equal(await rig.outcome(flush, 5000), 'pending', 'while a name leads nowhere')
  t.deepEqual([has(c, a), linkErrors(c)], [true, [null, codes.connectionLost]])

  rig.fabric.dns.records.set('_x._tcp', ['b'])
  t.equal(await rig.outcome(flush), 'done')
  t.ok(has(c, b))
  rig.fabric.dns.records.set('sites', ['c'])
  await rig.pass(31_000)
  t.deepEqual(rig.fabric.dialledBy('c').sort(), ['b', 'c'])
})

test('stream: close() waits for the replica, and leaves no delta open', { timeout }, async (t) => {
  for (let ms = 0; ms < 60; ms += 3) {
    const rig = new Rig()
    const nodes = [rig.add('a'), rig.add('b', { dials: ['a'] })]
    for (const { replica } of nodes) {
      replica.shape = { pieces: 5, bytes: 100 }
      replica.delays = { standing: 7, export: 7, piece: 7, receive: 7 }
      replica.write()
    }
    await rig.pass(ms)
    for (const { replica, courier } of nodes) {
      const outcome = await rig.outcome(courier.close())
      const [left, calls] = [[replica.running, replica.open.size], { ...replica.calls }]
      replica.write()
      await rig.pass(1000)
      t.deepEqual([outcome, left, replica.calls], ['done', [0, 0], calls], `${replica.site} after ${ms} ms`)
    }
  }
})

test('stream: sites converge whatever is cut and fails meanwhile', { timeout }, async (t) => {
  for (const seed of seedsOr(1, scaled(40))) {
    const rig = new Rig({ delayMaxMs: 50 }, seed)
    const { random } = rig.world
    const names = ['a', 'b', 'c', 'd']
    const nodes = names.map((name, i) => rig.add(name, { dials: i === 0 ? [] : [...new Set([0, 1].map(() => random.pick(names.slice(0, i))))] }))
    for (let step = 0; step < 60; step++) {
      const { replica } = random.pick(nodes)
      const call = random.pick(['standing', 'export', 'receive'] as const)
      replica.shape = { pieces: random.pick([1, 1, 2, 6]), bytes: 100 }
      replica.delays[call] = random.pick([1, 20, 300])
      replica.faults = random.chance(0.2) ? { [call]: new ReplicatorError(codes.timeout, 'no quorum') } : {}
      if (random.chance(0.7)) replica.write()
      if (random.chance(0.2)) rig.fabric.reset(random.pick(names), random.pick(names))
      await rig.pass(random.below(300))
    }
    for (const { replica } of nodes) {
      replica.faults = {}
      replica.shape = { pieces: 1, bytes: 100 }
    }
    const isDone = await rig.until(() => nodes.every(node => nodes.every(other => has(node, other))), 120_000)
    await rig.pass(620_000)
    const left = nodes.flatMap(node => [...node.replica.open, ...linkErrors(node).filter(code => code !== null)])
    t.deepEqual([isDone, left, nodes.flatMap(codesOf).includes(codes.protocol)], [true, [], false], `seed ${seed}`)
  }
})
