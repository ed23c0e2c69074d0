import test from 'tape'
import { LinkOutbox } from '../../../../lib/net/links/outbox.ts'
import { readFrame } from '../../../../lib/net/links/inbox.ts'
import { SimDns, World } from '../../../../lib/tools/sim/index.ts'
import { SimProcess } from '../../../../lib/tools/sim/process.ts'
import type { FakeSession } from './rig.ts'
import { peer, setUp, viewOf } from './rig.ts'

const timeout = 30_000

const at = (n: number) => ({ host: `h${n}`, port: 1 })
const numbers = (texts: readonly string[]) => texts.map(text => parseInt(text.slice(1))).sort((a, b) => a - b)
const range = (first: number, last: number) => Array.from({ length: last - first + 1 }, (_, i) => first + i)

/** A started node with the id 'me'. Addresses are numbers. */
function start ({ configured = [] as number[], stored = [] as number[], members = null as string[] | null } = {}) {
  const [world, dns] = [new World(1), new SimDns()]
  const process = new SimProcess(world, 'me', 1)
  dns.records.set('db', [])
  const rig = setUp({ peers: [...configured.map(at), { dns: 'db', port: 1 }] }, dns.resolverOf(process), process)
  const { network, links, owner, kept } = rig
  if (members !== null) owner.knownView = viewOf('me', ...members)
  links.start({ sightings: new Map(), addresses: stored.map(at) })
  return {
    ...rig,
    dialled: () => numbers(network.dialled),
    stored: () => numbers(kept.at(-1) ?? []),
    reach: (id: string, n: number, says = n) => network.connect(peer(id, { address: at(says) }), at(n)) as FakeSession,
    accept: (id: string, says: number | null = null) => network.connect(peer(id, { address: says === null ? null : at(says) })) as FakeSession,
    fail: (...all: number[]) => { for (const n of all) links.onFail(at(n)) },
    async find (...all: number[]) {
      dns.records.set('db', all.map(n => at(n).host))
      await world.run(() => false, world.now + 31_000)
    },
    hear (from: FakeSession, ...all: number[]) {
      const outbox = new LinkOutbox({
        ...from,
        close () {},
        send (frame) {
          links.onFrame(from, frame)
          return true
        }
      }, () => 0)
      outbox.push({ type: 'addresses', addresses: all.map(at) })
      outbox.flush()
    }
  }
}

test('addresses: all sources are dialled, and only configured addresses count for the core', { timeout }, async (t) => {
  const { links, inputs, dialled, find, hear, accept, fail } = start({ configured: [1], stored: [1, 3] })
  hear(accept('x'), 1, 2, 5)
  links.addConfigured(at(2), true)
  await find(3, 4, 4)
  t.same(dialled(), [1, 2, 3, 4, 5], 'each once')
  t.same(inputs.at(-1), { type: 'peers', required: [], unresolved: 2 })
  for (const [n, id] of [[3, 'c'], [4, 'd'], [1, 'a']] as const) links.onResolve(at(n), id)
  t.same(inputs.at(-1), { type: 'peers', required: ['a'], unresolved: 1 })
  fail(3)
  t.same(links.reachable, { reachable: 2, failed: 0 })
})

test('addresses: an observer has hope while an address of a member has not failed', { timeout }, async (t) => {
  const { links, owner, fail } = start({ configured: [1], stored: [2], members: ['a', 'b'] })
  owner.isObserver = true
  links.onResolve(at(2), 'b')
  fail(1)
  t.notOk(links.isQuorumUnreachable(0))
  fail(2)
  t.ok(links.isQuorumUnreachable(0))
})

test('addresses: what is stored for the next run', { timeout }, async (t) => {
  const { links, network, stored, find, reach, fail } = start({ configured: [1, 2], stored: [5], members: ['a', 'c'] })
  await find(3, 4, 6)
  links.onResolve(at(4), 'refused')
  const [c, stranger] = [reach('c', 3), reach('stranger', 6)]
  reach('a', 1)
  t.same(stored(), [1, 3, 5, 6], 'where nodes were connected')
  for (const session of [c, stranger]) network.lose(session)
  fail(3, 5, 6)
  t.same(stored(), [1, 3, 5], 'of those that have failed, the ones where a missing member may be')
  reach('c', 3)
  t.same(stored(), [1, 3])
})

test('addresses: where a peer says it is, is stored, and dialled only if a source names it', { timeout }, async (t) => {
  const { links, network, inputs, dialled, stored, accept, hear } = start({ members: ['a', 'b'] })
  network.lose(accept('a', 1))
  t.same([dialled(), stored(), links.labelOf('a')], [[], [1], 'h1:1'])
  const moved = accept('a', 2)
  t.same(stored(), [2], 'it has moved')
  hear(accept('b'), 2)
  t.same(dialled(), [], 'it is connected')
  network.lose(moved)
  t.same(dialled(), [2])
  accept('a', 3)
  links.addConfigured(at(3), true)
  t.same(inputs.at(-1), { type: 'peers', required: [], unresolved: 1 }, 'whoever it is has to answer there')
})

test('addresses: that of a node that is no member is given up when it fails, unless it is configured', { timeout }, async (t) => {
  const { network, dialled, reach, fail } = start({ configured: [1], stored: [2, 3], members: ['b'] })
  for (const [n, id] of [[1, 'a'], [2, 'b'], [3, 'c']] as const) network.lose(reach(id, n))
  t.same(dialled(), [1, 2, 3])
  fail(1, 2, 3)
  t.same(dialled(), [1, 2])
})

test('addresses: one of the last run where nobody answers is dialled as long as a member is missing', { timeout }, async (t) => {
  const { owner, network, dialled, accept, fail } = start({ stored: [1] })
  fail(1)
  t.same(dialled(), [1], 'it knows no members')
  owner.knownView = viewOf('me', 'b', 'c')
  accept('b')
  fail(1)
  t.same(dialled(), [1], 'one may be there')
  const c = accept('c')
  t.same(dialled(), [], 'all are elsewhere')
  network.lose(c)
  t.same(dialled(), [], 'for good')
})

test('addresses: one that a peer advertises is dialled as long as it does, since a node may wait there to join', { timeout }, async (t) => {
  const { network, dialled, accept, hear, fail } = start({ stored: [1], members: ['a'] })
  const a = accept('a')
  hear(a, 2, 3)
  fail(1, 2)
  t.same(dialled(), [2, 3])
  hear(a, 2)
  t.same(dialled(), [2])
  accept('b')
  network.lose(a)
  t.same(dialled(), [])
})

test('addresses: what the only peer advertised is still dialled after it has died', { timeout }, async (t) => {
  const { network, dialled, accept, hear, fail } = start({ members: ['a', 'b'] })
  const a = accept('a')
  hear(a, 2, 3)
  network.lose(a)
  t.same(dialled(), [2, 3])
  fail(2, 3)
  t.same(dialled(), [2, 3], 'while members are missing')
  accept('a')
  accept('b')
  t.same(dialled(), [], 'and no longer')
})

test('addresses: peers are told when a node comes or goes, and of no observer', { timeout }, async (t) => {
  const { links, network, accept } = start({ configured: [3] })
  const a = accept('a', 1)
  links.flush()
  const b = accept('b', 2)
  links.flush()
  network.lose(b)
  links.flush()
  network.connect(peer('o', { observer: true }), at(3))
  links.flush()
  const told = a.frames.flatMap(frame => readFrame(frame)).map(message => message.type === 'addresses' && message.addresses.map(({ host }) => host))
  t.same(told, [['localhost', 'h1'], ['localhost', 'h1', 'h2'], ['localhost', 'h1']])
})

test('addresses: those that a name has lost are given up, and dialled again when it has them again', { timeout }, async (t) => {
  const { dialled, find, fail } = start({ configured: [1] })
  await find(1, 2, 3, 4)
  fail(1, 2, 4)
  await find(4, 5)
  t.same(dialled(), [1, 4, 5])
  await find(2)
  t.same(dialled(), [1, 2])
})

test('addresses: a member is dialled where it was reached when no name leads there for a while', { timeout }, async (t) => {
  const { network, dialled, find, reach, accept, fail } = start({ members: ['a'] })
  await find(1, 2)
  const session = reach('a', 1, 9)
  await find(2)
  t.same(dialled(), [1, 2], 'although it says that it is elsewhere')
  network.lose(session)
  fail(1)
  t.same(dialled(), [1, 2], 'and while it is missing')
  accept('a', 3)
  t.same(dialled(), [2], 'until it is connected from elsewhere')
})

test('addresses: a node that moves again and again leaves none behind', { timeout }, async (t) => {
  const { network, dialled, find, reach, hear, accept } = start({ members: ['a', 'b'] })
  const b = accept('b')
  const seen = []
  for (const n of range(1, 200)) {
    if (n <= 100) await find(n)
    else hear(b, n)
    network.lose(reach('a', n))
    seen.push(dialled())
  }
  t.same(seen, range(1, 200).map(n => n <= 100 ? [n] : [100, n]))
})

test('addresses: if there are too many, those that fail take turns, and configured ones come first', { timeout }, async (t) => {
  const { links, dialled, accept, hear, fail } = start({ configured: range(1, 60) })
  hear(accept('a'), ...range(61, 65))
  t.same(dialled(), range(1, 64))
  fail(62)
  t.same(dialled().slice(60), [61, 63, 64, 65])
  fail(61, 63, 64, 65)
  t.same(dialled().slice(60), [61, 62, 63, 64], 'it is tried again')
  for (const n of range(66, 69)) links.addConfigured(at(n), true)
  t.throws(() => { links.addConfigured(at(70), true) }, RangeError)
  t.same(dialled(), [...range(1, 60), ...range(66, 69)])
})

test('addresses: nodes that came and went leave room for others', { timeout }, async (t) => {
  const { links, network, dialled, stored, find, accept, reach } = start({ members: ['member'] })
  network.lose(accept('member', 1))
  for (const n of range(2, 100)) network.lose(accept(`gone ${n}`, n))
  t.same([links.labelOf('member'), stored(), dialled()], ['h1:1', [1, 100], []])
  for (const n of range(101, 200)) {
    await find(n)
    network.lose(reach(`gone ${n}`, n))
  }
  await find(201)
  t.ok(dialled().includes(201) && stored().includes(1))
})
