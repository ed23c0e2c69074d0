/** Each rule of `spec/exchange.md` at the moment that needs it, in virtual time. */
import tape from 'tape'
import type { Test } from 'tape'
import { asRestore } from '../../../../lib/add-ons/archive/restore-turn.ts'
import { sleep } from '../../../../lib/base/wait.ts'
import { resolveConflict } from '../../../../lib/add-ons/exchange/conflicts.ts'
import { exchange } from '../../../../lib/add-ons/exchange/index.ts'
import { decodePiece, encodeHeader, decodeHeader, encodePiece, isFull } from '../../../../lib/add-ons/exchange/model/delta.ts'
import { decodeHead, FIRST_BASE } from '../../../../lib/add-ons/exchange/model/head.ts'
import { EMPTY } from '../../../../lib/add-ons/exchange/model/vector.ts'
import type { ExchangeOptions } from '../../../../lib/add-ons/exchange/options.ts'
import { Site } from '../../../../lib/add-ons/exchange/site.ts'
import { kernelOf } from '../../../../lib/replicator/kernel/kernel.ts'
import type { MachineOptions, SimMachine } from '../../../../lib/tools/sim/index.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import { crc32c } from '../../../../lib/wire/crc32c.ts'
import { hiddenKeys } from '../../../support/hidden.ts'
import type { Running } from '../../../support/sites.ts'
import { carry, carrySome, deliver, exported, outrunLog, runSite } from '../../../support/sites.ts'

type Place = Running & { machine: SimMachine, readonly db: SimMachine['db'], all (): Promise<Record<string, string>>, restart (options?: ExchangeOptions): Promise<void> }
interface Scene { a: Place, b: Place, c: Place, wait (ms: number): Promise<void>, everywhere (): Promise<void> }
interface Setup { exchange?: ExchangeOptions, replicator?: MachineOptions, batchKeys?: number, before?: (cluster: SimCluster) => Promise<unknown> }

function test (name: string, { exchange = {}, replicator = {}, batchKeys, before }: Setup, fn: (t: Test, scene: Scene) => Promise<void>) {
  tape(name, { timeout: 120_000 }, async t => {
    const cluster = new SimCluster({ seed: 1, peers: { a: [], b: [], c: [] }, replicator: { name: undefined, ...replicator } }).start()
    await cluster.run(() => cluster.ready)
    if (before !== undefined) await cluster.until(before(cluster))
    const [a, b, c] = cluster.machines.map(machine => {
      const begin = (options?: ExchangeOptions) => runSite(machine.replicator, { site: machine.name, ...exchange, ...options }, batchKeys)
      const place: Place = {
        ...begin(),
        machine,
        get db () { return machine.db },
        all: async () => Object.fromEntries(await machine.db.iterator().all()),
        async restart (options) {
          machine.start()
          await machine.replicator.ready()
          Object.assign(place, begin(options))
        }
      }
      return place
    }) as [Place, Place, Place]
    const wait = (ms: number) => new Promise<void>(resolve => { cluster.world.schedule(ms, 'wait', resolve) })
    const everywhere = async () => {
      for (let round = 0; round < 2; round++) for (const from of [a, b, c]) for (const to of [a, b, c]) if (from !== to) await carry(from, to)
    }
    await cluster.until(Promise.all([a, b, c].map(({ site }) => site.settle())).then(() => fn(t, { a, b, c, wait, everywhere })), 1e8)
  })
}

const codeOf = (promise: Promise<unknown>) => promise.then(() => 'resolved', error => error.code)
const puts = (count: number, prefix = 'k') => Array.from({ length: count }, (_, i) => ({ type: 'put' as const, key: `${prefix}${1000 + i}`, value: `${i}` }))
const sorted = (_key: string, values: string[]) => [...new Set(values.flatMap(value => value.split(',')))].sort().join()
/** Makes the log too short for a site that has not looked. */
const fillLog = ({ machine }: Place) => outrunLog(machine.replicator)
const short = { exchange: { lt: 'x' }, replicator: { logBytesMax: 65_536 } }

test('of concurrent writes the last wins, conflicts() has both, and any write resolves it', {}, async (t, { a, b, c, wait, everywhere }) => {
  await b.db.put('k', 'early')
  await wait(100)
  await a.db.put('k', 'late')
  await everywhere()
  for (const site of [a, b, c]) {
    t.same(await site.all(), { k: 'late' })
    t.same((await site.conflicts()).map(({ key, versions }) => [key, versions.map(({ value, site }: any) => `${site}:${value}`)]), [['k', ['b:early', 'a:late']]])
  }
  await c.db.put('k', 'early')
  await everywhere()
  t.same([await a.all(), await a.conflicts(), a.site.head!.lists.conflicts.count], [{ k: 'early' }, [], 0])
})

test('resolving a conflict keeps a later write of a site that is already in it', {}, async (t, { a, b, wait }) => {
  await Promise.all([a.db.put('k', 'of a'), b.db.put('k', 'first of b')])
  await wait(100)
  await b.db.put('k', 'second of b')
  await carry(b, a)
  const [{ versions }] = await a.conflicts()
  await wait(100)
  await b.db.put('k', 'third of b')
  await carry(b, a)
  t.equal(await a.site.edits.add(draft => resolveConflict(draft, Buffer.from('k'), versions, Buffer.from('merged'))), false)
  t.same(await a.all(), { k: 'third of b' })
})

test('a fast clock does not beat a later edit, and equal values are no conflict', {}, async (t, { a, b, everywhere }) => {
  a.machine.jumpClock(1e9)
  await Promise.all([a.db.put('k', 'first'), a.db.put('same', 'v'), b.db.put('same', 'v')])
  await carry(a, b)
  await b.db.put('k', 'second')
  await everywhere()
  t.same([await a.all(), await a.conflicts()], [{ k: 'second', same: 'v' }, []])
})

test('a put beats a concurrent deletion, which conflicts() shows', {}, async (t, { a, b, wait, everywhere }) => {
  await a.db.put('k', '1')
  await everywhere()
  await a.db.put('k', '2')
  await wait(100)
  await b.db.del('k')
  await everywhere()
  t.same(await b.all(), { k: '2' })
  t.same((await b.conflicts())[0].versions.map(({ value }: any) => value), ['2', undefined])
})

test('merge gets the written values, never its own results, and runs again at a start', { exchange: { merge: (_key, values) => `(${values})` } }, async (t, { a, b, c, wait, everywhere }) => {
  for (const site of [c, a, b]) await wait(50).then(() => site.db.put('k', site.machine.name))
  await everywhere()
  for (const site of [a, b, c]) t.same(await site.all(), { k: '(c,a,b)' })
  await a.stop()
  await a.restart({ merge: sorted })
  await wait(100)
  t.same(await a.all(), { k: 'a,b,c' })
  t.equal(await carry(a, b), null, 'that is no write')
})

for (const [what, merge] of Object.entries<() => unknown>({ throws: () => { throw new Error('no') }, 'returns nothing': () => {}, 'is async': async () => 'v', 'returns too much': () => 'v'.repeat(2000) })) {
  test(`if merge ${what}, the last write wins and the error is reported`, { exchange: { merge }, replicator: { valueBytesMax: 1000 } }, async (t, { a, b, wait }) => {
    await a.db.put('k', '1')
    await wait(50)
    await b.db.put('k', '2')
    await carry(b, a)
    t.same([await a.all(), a.errors[0]?.code, (await a.conflicts()).length], [{ k: '2' }, 'LEVEL_MERGE_FAILED', 1])
  })
}

test('an import is no local write, and changes() names the site of each change', {}, async (t, { a, b, c }) => {
  const feed = c.machine.replicator.changes()
  await feed.next()
  await a.db.batch([{ type: 'put', key: 'a1', value: '' }, { type: 'put', key: 'z', value: 'v' }])
  await b.db.put('b1', 'v')
  await carry(a, b)
  await carry(b, c)
  t.same((await feed.next()).value.changes.map(({ key, site }: any) => `${key} ${site}`).sort(), ['a1 a', 'b1 b', 'z a'])
  await c.db.put('own', 'v', { idempotencyKey: 'exchange/a/1' } as any)
  t.same((await feed.next()).value.changes, [{ type: 'put', key: 'own', value: 'v' }])
  t.equal(decodePiece((await carry(c, b))!.pieces[0]!).items.length, 1, 'nothing is echoed')
  await feed.return!()
})

test('an idle site writes nothing', {}, async (t, { a, b, wait }) => {
  await a.db.put('k', 'v')
  await carry(a, b)
  await wait(3000)
  const ends = () => [a, b].map(({ machine }) => machine.replicator.stats().end)
  const before = ends()
  await wait(60_000)
  t.same([await carry(a, b), await carry(b, a), ends()], [null, null, before])
})

test('a local write during an import is not lost, whenever it comes', { exchange: { merge: sorted } }, async (t, { a, b, everywhere }) => {
  const lost = []
  for (let i = 0; i < 30; i++) {
    await a.db.put(`k${i}`, 'a')
    const delta = (await exported(a, (await b.site.summary()).vector))!
    const writing = sleep(b.machine.process, i / 4).then(() => b.db.put(`k${i}`, 'b'))
    await Promise.all([deliver(b, delta), writing])
    await everywhere()
    if (!(await a.db.get(`k${i}`))?.includes('b')) lost.push(i)
  }
  t.same([lost, await a.all()], [[], await b.all()])
})

test('a hot key holds up no other, and its imported version stays until it is seen', { exchange: { merge: sorted } }, async (t, { a, b, wait }) => {
  await a.db.batch([...puts(20), { type: 'put', key: 'k1010', value: 'remote' }])
  const heat = { isOn: true }
  const writing = Promise.all([0, 1, 2, 3].map(async i => {
    await wait(i / 3)
    while (heat.isOn) await b.db.put('k1010', 'local')
  }))
  await carry(a, b)
  t.same([Object.keys(await b.all()).length, b.site.head!.lists.pending.count], [20, 1])
  heat.isOn = false
  await writing
  await wait(3000)
  t.same([await b.db.get('k1010'), b.site.head!.lists.pending.count], ['local,remote', 0])
})

test('adopted data lose to edits and deletions, unmerged', {
  exchange: { merge: sorted },
  before: ({ machines }) => Promise.all(machines.map(({ db, name }) => db.batch(['edited', 'deleted', 'differs', 'same'].map(key =>
    ({ type: 'put', key, value: key === 'differs' ? name : 'old' })))))
}, async (t, { a, b, c, everywhere }) => {
  await a.db.batch([{ type: 'put', key: 'edited', value: 'new' }, { type: 'del', key: 'deleted' }])
  await everywhere()
  for (const site of [a, b, c]) t.same(await site.all(), { differs: 'a,b,c', edited: 'new', same: 'old' })
})

tape('a write right after exchange() is dated, and the data of a founder are not', { timeout: 60_000 }, async t => {
  const cluster = new SimCluster({ seed: 1, names: ['a'] }).start()
  const a = cluster.machine('a')
  await cluster.until(a.db.put('old', 'v', { sync: true } as any).then(() => a.replicator.release({ purge: true })))
  a.kill()
  a.start()
  const site = runSite(a.replicator)
  await cluster.until(a.db.put('new', 'v'))
  const { items } = decodePiece((await cluster.until(exported(site, EMPTY)))!.pieces[0]!)
  t.same(items.map(({ key, write }) => [Buffer.from(key).toString(), write!.time > 0]), [['new', true], ['old', false]])
})

test('an adopted value goes everywhere, also where the deletion is collected', { before: cluster => cluster.machine('c').db.put('k', 'old') }, async (t, { a, b, c, wait, everywhere }) => {
  await a.stop()
  await a.restart({ keepMs: 100 })
  await a.db.put('k', 'v')
  await a.db.del('k')
  await carry(a, b)
  await wait(3000)
  await carry(c, a)
  await carry(c, b)
  await everywhere()
  t.same([await a.all(), await b.all(), await c.all()], [{}, {}, {}])
})

test('what the log has lost is found by comparing, and dated before later writes of others', { ...short, batchKeys: 3 }, async (t, { a, b, wait, everywhere }) => {
  await a.db.batch(puts(30))
  await everywhere()
  await a.stop()
  await wait(100)
  await b.db.put('k1002', 'b')
  await wait(100)
  await a.db.batch([{ type: 'del', key: 'k1000' }, ...['k1001', 'k1002', 'new'].map(key => ({ type: 'put' as const, key, value: 'a' }))])
  await fillLog(a)
  await a.restart()
  t.equal((await carry(a, b))!.pieces.flatMap(piece => decodePiece(piece).items).length, 4)
  t.same(await b.db.getMany(['k1000', 'k1001', 'k1002', 'k1003', 'new']), [undefined, 'a', 'b', '3', 'a'])
})

test('a running site is not left behind by writes outside its range', short, async (t, { a, wait }) => {
  for (let i = 0; i < 40; i++) await a.db.put('x', 'x'.repeat(5000)).then(() => wait(600))
  a.machine.kill()
  await a.restart()
  const head = await a.site.steps.read(async moment => decodeHead(await a.site.steps.heads.bytesAt(moment), FIRST_BASE))
  t.ok(head!.place.first >= a.machine.replicator.stats().logStart)
})

test('a restored site and its clone use new dots', { exchange: { merge: sorted } }, async (t, { a, b, c, everywhere }) => {
  await a.db.put('first', 'v')
  await a.site.settle()
  const image = a.machine.image()
  await a.db.put('second', 'v')
  await carry(a, b)
  for (const site of [a, c]) {
    site.machine.kill()
    site.machine.restore(image)
    await site.restart()
    await site.db.put(site.machine.name, 'v')
  }
  await everywhere()
  for (const site of [a, b, c]) t.same(await site.all(), { a: 'v', c: 'v', first: 'v', second: 'v' })
})

test('tombstones are collected, and a site that missed them gets a full delta', { exchange: { keepMs: 5000 }, batchKeys: 3 }, async (t, { a, b, wait }) => {
  await a.db.batch(puts(40))
  await carry(a, b)
  await a.db.clear({ gte: 'k1002', lt: 'k1039' })
  await b.db.put('k1020', 'edited')
  await wait(8000)
  t.equal(a.site.head!.lists.ended.count, 0)
  t.ok((await hiddenKeys(a.machine.replicator, 'exchange')).length < 10, 'their records are gone')
  t.ok(isFull((await carry(a, b))!.header))
  t.same(await b.all(), { k1000: '0', k1001: '1', k1020: 'edited', k1039: '39' })
})

test('a delta that is not full passes the horizon on', { before: cluster => cluster.machine('a').db.put('other', 'v') }, async (t, { a, b, c, wait }) => {
  // a and b have a tombstone of a's write, and only a collects it. c has the write, and a concurrent put that a gets late.
  await a.stop()
  await a.restart({ keepMs: 1000 })
  await c.db.put('k', 'concurrent')
  const concurrent = (await exported(c, EMPTY))!
  await a.db.put('k', 'deleted')
  await carry(a, c)
  await a.db.del('k')
  await carry(a, b)
  await wait(4000)
  await deliver(a, concurrent)
  t.notOk(isFull((await carry(a, b))!.header), 'b loses the tombstone by a delta that is not full')
  await carry(b, c)
  t.same([await c.db.get('k'), await c.conflicts()], ['concurrent', []])
})

test('a TTL travels as the time left, and its end hides one version only', {}, async (t, { a, b, c, wait, everywhere }) => {
  await b.db.put('both', 'lasting')
  await wait(100)
  for (const key of ['k', 'both']) await a.db.put(key, 'brief', { ttlMs: 10_000 } as any)
  await wait(4000)
  await everywhere()
  const leftMs = (await c.machine.replicator.timeLeft('k'))!
  t.ok(leftMs > 5000 && leftMs < 6500, `${leftMs} ms left`)
  t.same(await c.all(), { both: 'brief', k: 'brief' })
  await wait(9000)
  for (const site of [a, b, c]) t.same(await site.all(), { both: 'lasting' }, 'without any delta')
  await everywhere()
  for (const site of [a, b, c]) t.same(await site.all(), { both: 'lasting' })
})

test('a start with a wrong clock expires the keys of others at that site alone', {}, async (t, { a, b, wait, everywhere }) => {
  await a.db.put('k', 'v', { ttlMs: 1e6 } as any)
  await everywhere()
  b.machine.kill()
  b.machine.jumpClock(1e11)
  await b.restart()
  await b.db.put('other', 'v')
  await wait(5000)
  await everywhere()
  t.same([await a.db.get('k'), await b.db.get('k')], ['v', undefined])
})

test('expired keys leave no records, even if their site is gone', { exchange: { keepMs: 2000 } }, async (t, { a, b, wait }) => {
  await a.db.batch(puts(20), { ttlMs: 1000 } as any)
  await carry(a, b)
  await wait(12_000)
  t.same([b.site.head!.lists.ended.count, b.site.head!.bytes, await b.all()], [0, 0, {}])
})

test('an ephemeral key is everywhere while its site is heard, and goes with its owner', { exchange: { leaseMs: 6000 } }, async (t, { a, b, c, wait }) => {
  await a.db.put('k', 'v', { ephemeral: true } as any)
  const relay = async (seconds: number) => { for (let i = 0; i < seconds; i++) await carry(a, b).then(() => carry(b, c)).then(() => wait(1000)) }
  await relay(20)
  t.same([await a.all(), await c.all()], [{ k: 'v' }, { k: 'v' }])
  await wait(7000)
  t.same([await a.all(), await c.all()], [{ k: 'v' }, {}], 'cut off')
  await relay(1)
  t.same(await c.all(), { k: 'v' }, 'back')
  a.machine.kill()
  await a.restart()
  await relay(20)
  t.same([await a.all(), await c.all()], [{}, {}])
})

test('renewing an ephemeral key erases no write of another site', { exchange: { leaseMs: 3000 } }, async (t, { a, b, wait, everywhere }) => {
  await a.db.put('k', 'owned', { ephemeral: true } as any)
  await wait(100)
  await b.db.put('k', 'lasting')
  await wait(2500)
  for (let i = 0; i < 6; i++) await everywhere().then(() => wait(1000))
  t.same([await a.all(), await b.all(), await a.conflicts(), a.site.head!.lists.ephemeral.count], [{ k: 'lasting' }, { k: 'lasting' }, [], 0])
})

test('a large delta changes nothing before its last piece, and is finished after a crash', { batchKeys: 4 }, async (t, { a, b, c, wait }) => {
  await a.db.batch(puts(60))
  const delta = (await exported(a, EMPTY))!
  t.equal(await deliver(b, { ...delta, pieces: delta.pieces.slice(0, -1) }), 'stored')
  t.same([await b.all(), (await b.site.summary()).inbox], [{}, { id: delta.header.id, pieces: delta.pieces.length - 1 }])
  void b.site.receive(delta.header, delta.pieces.at(-1)!)
  while (await b.db.get('k1000') === undefined) await wait(0.1)
  b.machine.kill()
  await b.restart()
  await b.db.put('k1000', 'edited')
  await carry(b, c)
  t.same([Object.keys(await c.all()).length, await c.db.get('k1000'), await c.conflicts()], [60, 'edited', []])
})

test('one large delta arrives at a time; one that stalls gives way, or is deleted', { batchKeys: 4, replicator: { level: 3 } }, async (t, { a, b, c, wait }) => {
  await Promise.all([a.db.batch(puts(20)), b.db.batch(puts(20, 'b'))])
  const [one, other] = [(await exported(a, EMPTY))!, (await exported(b, EMPTY))!]
  t.equal(await c.site.receive(one.header, one.pieces[0]!), 'stored')
  t.equal(await c.site.receive(one.header, one.pieces[2]!), 'stale')
  t.equal(await deliver(c, other), 'busy')
  await wait(6000)
  t.equal(await deliver(c, other), 'applied')
  t.equal(await c.site.receive(one.header, one.pieces[1]!), 'stale')
  const before = await hiddenKeys(c.machine.replicator, 'exchange')
  await c.site.receive(one.header, one.pieces[0]!)
  await wait(3_602_000)
  t.equal((await hiddenKeys(c.machine.replicator, 'exchange')).length, before.length)
})

test('a delta that builds on writes which the site lacks is refused', {}, async (t, { a, b, c }) => {
  await a.db.put('cause', 'v')
  await carry(a, b)
  await a.db.put('effect', 'v')
  t.same([await deliver(c, (await carry(a, b))!), await c.all()], ['stale', {}])
})

test('no delta has a part of a batch, while another node versions it', { batchKeys: 2 }, async (t, { a, wait }) => {
  const sibling = runSite(a.machine.replicator, {}, 2)
  const sizes = new Set<number>()
  const load = { isOn: true }
  const others = Promise.all([0, 1, 2].map(async i => {
    while (load.isOn) await (i === 0 ? sibling.site.settle() : a.db.put('!quorum-level-archive!busy', '')).then(() => wait(0.1))
  }))
  const writing = (async () => {
    for (let i = 10; i < 30; i++) await a.db.batch(puts(25, `${i}`)).then(() => wait(i % 2 === 0 ? i % 7 : 80))
    load.isOn = false
  })()
  while (load.isOn) {
    sizes.add((await exported(a, EMPTY))?.pieces.flatMap(piece => decodePiece(piece).items).length ?? 0)
    await wait(0.1)
  }
  await Promise.all([others, writing])
  t.ok(sizes.size > 2, `${sizes.size} different deltas`)
  t.same([...sizes].filter(size => size % 25 !== 0), [])
})

test('no delta has a part of a batch that is written just before its snapshot', { batchKeys: 2 }, async (t, { a, b, wait }) => {
  // More than one step takes, so that the delta is read from the store.
  await a.db.batch(puts(5, 'first'))
  const { steps } = a.site
  const exportNow = steps.export.bind(steps)
  steps.export = async open => {
    steps.export = exportNow
    await a.db.batch(puts(25, 'second'))
    while (a.site.head!.place.done === 0) await wait(0.1)
    return await exportNow(open)
  }
  await carry(a, b)
  t.same(await b.all(), await a.all(), 'the other site has the whole batch')
})

test('an import waits until a comparison has found the local writes', { exchange: { lt: 'x', merge: sorted }, replicator: short.replicator, batchKeys: 20 }, async (t, { a, b, everywhere }) => {
  await b.db.batch(puts(200))
  await everywhere()
  await a.db.put('w', 'a')
  const delta = (await exported(a, (await b.site.summary()).vector))!
  await b.stop()
  await b.db.put('w', 'b')
  await fillLog(b)
  await b.restart()
  await deliver(b, delta)
  t.equal(await b.db.get('w'), 'a,b')
})

test('a conflict ends when its loser expires', {}, async (t, { a, b, wait }) => {
  await a.db.put('k', 'brief', { ttlMs: 5000 } as any)
  await wait(100)
  await b.db.put('k', 'lasting')
  await carry(a, b)
  t.equal(b.site.head!.lists.conflicts.count, 1)
  await wait(8000)
  t.same([b.site.head!.lists.conflicts.count, await b.all()], [0, { k: 'lasting' }])
})

test('a delta is checked, also if the first try at it meets the step of another node', { batchKeys: 2 }, async (t, { a, b }) => {
  await a.db.put('foreign', 'v')
  const delta = (await exported(a, EMPTY))!
  const sibling = runSite(b.machine.replicator)
  const receipts = new Set()
  for (let i = 0; i < 5; i++) {
    await b.db.batch(puts(5 * i + 5))
    receipts.add((await Promise.all([sibling.site.settle(), codeOf(deliver(b, { ...delta, header: { ...delta.header, name: 'other' } }))]))[1])
  }
  t.same([[...receipts], await b.db.get('foreign')], [['LEVEL_EXCHANGE_MISMATCH'], undefined])
})

test('what a restore writes after exchange() is adopted', { exchange: { name: 'first', lt: '!' } }, async (t, { a }) => {
  await a.db.put('!quorum-level-archive!restoring', '{}')
  const site = runSite(a.machine.replicator, { gte: 'a' })
  await asRestore(a.machine.db, () => a.db.put('k', 'restored'))
  await a.db.del('!quorum-level-archive!restoring')
  t.same(decodePiece((await exported(site, EMPTY))!.pieces[0]!).items.map(({ write }) => write!.time), [0])
})

test('several nodes may purge at once, also a head that is damaged', { batchKeys: 4 }, async (t, { a }) => {
  const { replicator } = a.machine
  await a.db.batch(puts(20))
  await a.stop()
  await kernelOf(replicator)!.hidden.write([{ type: 'put', key: a.scope.keys.head, value: Uint8Array.of(1, 2) }])
  const sites = [0, 1, 2].map(() => new Site(kernelOf(replicator)!, a.scope, new AbortController().signal))
  t.equal(await codeOf(sites[0]!.settle()), 'LEVEL_LOG_CORRUPT')
  await Promise.all(sites.map(site => site.wipe('purge')))
  t.same([await hiddenKeys(replicator, 'exchange'), Object.keys(await a.all()).length], [[], 20])
})

tape('without a quorum, stats() has an error as soon as the node is not ready', { timeout: 60_000 }, async t => {
  const cluster = new SimCluster({ seed: 1, replicator: { minConsensus: 1 } }).start()
  const { replicator } = cluster.machine('a')
  const sync = exchange(replicator, { db: replicator.db, onError () {} })
  await cluster.until(sync.flush())
  t.equal(sync.stats().error, null)
  for (const name of ['b', 'c']) cluster.machine(name).kill()
  await cluster.run(() => replicator.status === 'notready')
  t.equal(sync.stats().error?.code, 'LEVEL_CONSENSUS_UNREACHABLE')
  await cluster.start().run(() => cluster.ready)
  await cluster.until(sync.flush())
  t.equal(sync.stats().error, null)
})

tape('without a quorum, an exchange ends at once', { timeout: 60_000 }, async t => {
  const cluster = new SimCluster({ seed: 1, replicator: { minConsensus: 1 } }).start()
  const site = runSite(cluster.machine('a').replicator)
  await cluster.until(site.site.settle())
  for (const name of ['b', 'c']) cluster.machine(name).kill()
  await cluster.run(() => false, 7000)
  const settling = codeOf(site.site.settle())
  await cluster.until(site.stop(), 2100)
  t.match(await settling, /^LEVEL_(ABORTED|REPLICATOR_CLOSED)$/)
})

test('a damaged, foreign, oversized or newer delta gets its error, and changes nothing', { replicator: { valueBytesMax: 100 } }, async (t, { a, b }) => {
  await a.db.put('k', 'v')
  const { header, pieces: [bytes] } = (await exported(a, EMPTY))!
  const piece = decodePiece(bytes!)
  const item = piece.items[0]!
  const withItem = (changes: object) => encodePiece({ ...piece, items: [{ ...item, ...changes }] })
  const newer = Buffer.from(bytes!).fill(2, 0, 1)
  newer.writeUInt32BE(crc32c(newer.subarray(0, -4)), newer.length - 4)
  const cases: Array<[string, object, Uint8Array]> = [
    ['LEVEL_EXCHANGE_DAMAGED', {}, bytes!.map((byte, i) => i === 15 ? byte ^ 1 : byte)],
    ['LEVEL_EXCHANGE_DAMAGED', {}, bytes!.subarray(0, 3)],
    ['LEVEL_EXCHANGE_DAMAGED', { id: '0'.repeat(16) }, bytes!],
    ['LEVEL_EXCHANGE_DAMAGED', {}, withItem({ key: new Uint8Array(12).fill(0xff) })],
    ['LEVEL_EXCHANGE_DAMAGED', {}, withItem({ key: Buffer.from('!quorum-level-archive!restoring') })],
    ['LEVEL_EXCHANGE_DAMAGED', {}, withItem({ dots: [{ ...item.dots[0], counter: 9 }] })],
    ['LEVEL_EXCHANGE_MISMATCH', { name: 'other' }, bytes!],
    ['LEVEL_EXCHANGE_MISMATCH', { range: [Buffer.from('a'), Buffer.from('z')] }, bytes!],
    ['LEVEL_TOO_LARGE', {}, withItem({ write: { ...item.write, value: new Uint8Array(101) } })],
    ['LEVEL_TOO_LARGE', {}, new Uint8Array(28 * 2 ** 20)],
    ['LEVEL_UPGRADE_NEEDED', { schema: 2 }, bytes!],
    ['LEVEL_UPGRADE_NEEDED', {}, newer]
  ]
  for (const [code, changes, bytes] of cases) t.equal(await codeOf(b.site.receive(decodeHeader(encodeHeader({ ...header, ...changes })), bytes)), code)
  t.same([await b.all(), (await b.site.summary()).vector.size], [{}, 0])
})

for (const isTruncated of [false, true]) {
  const how = isTruncated ? 'a comparison' : 'a start'
  for (const answer of ['accept', 'reset']) {
    test(`if ${how} finds most keys deleted, the site waits for ${answer}()`, { ...short, batchKeys: 20 }, async (t, { a, b, everywhere }) => {
      await a.db.batch(puts(150))
      await everywhere()
      await a.stop()
      await a.db.clear({ gte: 'k1010' })
      await a.db.batch(puts(150, 'new'))
      if (isTruncated) await fillLog(a)
      await a.restart()
      t.equal(await codeOf(carry(a, b)), 'LEVEL_EXCHANGE_HELD')
      a.machine.kill()
      await a.restart()
      t.equal(await codeOf(carry(a, b)), 'LEVEL_EXCHANGE_HELD', 'also after a restart')
      await (answer === 'accept' ? a.site.accept() : a.site.wipe('reset'))
      await everywhere()
      for (const { db } of [a, b]) t.equal((await db.keys({ lt: 'x' }).all()).length, answer === 'accept' ? 160 : 150)
    })
  }
}

test('clear() at a running site reaches the others, and keys that expire or come and go hold nothing', {}, async (t, { a, b, wait, everywhere }) => {
  await a.db.batch(puts(150))
  await everywhere()
  await a.db.clear()
  await a.db.batch(puts(150, 't'), { ttlMs: 3000 } as any)
  await everywhere()
  await a.stop()
  await a.db.batch(puts(150, 'queue'))
  await a.db.clear({ gte: 'queue', lt: 'r' })
  await wait(6000)
  await a.restart()
  await everywhere()
  t.same(await b.all(), {})
})

test('a reset that is interrupted deletes nothing elsewhere', { batchKeys: 4 }, async (t, { a, b, wait, everywhere }) => {
  await a.db.batch(puts(40))
  await everywhere()
  void a.site.wipe('reset')
  while (await a.db.get('k1005') !== undefined) await wait(0.1)
  a.machine.kill()
  await a.restart()
  await everywhere()
  t.same([Object.keys(await a.all()).length, await a.all()], [40, await b.all()])
})

test('no step commits during a restore, and the records of locks and archives stay here', {}, async (t, { a, b }) => {
  const place = `!locks!name/${'1'.repeat(16)}-${'a'.repeat(36)}`
  await a.db.batch(['!quorum-level-archive!restoring', '!quorum-level-archive!other', place, '!locks!mine'].map(key => ({ type: 'put', key, value: 'v' })))
  t.equal(await codeOf(carry(a, b)), 'LEVEL_INCOMPLETE')
  // The node refuses a snapshot. Without snapshots, the exchange has to notice the restore itself.
  Object.assign(a.db.supports, { explicitSnapshots: false })
  t.equal(await codeOf(a.site.steps.read(snapshot => a.site.steps.heads.at(snapshot))), 'LEVEL_INCOMPLETE', 'without snapshots')
  Object.assign(a.db.supports, { explicitSnapshots: true })
  await a.db.del('!quorum-level-archive!restoring')
  await carry(a, b)
  t.same(await b.all(), { '!locks!mine': 'v' })
})

test('another range under one name, or an overlap, is refused', { exchange: { gte: 'a', lt: 'm' } }, async (t, { a }) => {
  const start = (options: ExchangeOptions) => codeOf(runSite(a.machine.replicator, options).site.settle())
  t.equal(await start({ gte: 'a', lt: 'l' }), 'LEVEL_EXCHANGE_MISMATCH')
  t.equal(await start({ name: 'other', gte: 'l' }), 'LEVEL_EXCHANGE_MISMATCH')
  t.equal(await start({ name: 'next', gte: 'm' }), 'resolved')
})

test('with 10,000 writers, a step still writes little', {}, async (t, { a, b }) => {
  await a.db.put('k', 'v')
  const delta = (await exported(a, EMPTY))!
  const crowd = Array.from({ length: 10_000 }, (_, i): [string, number] => [i.toString(16).padStart(16, '0'), 1])
  await deliver(b, { ...delta, header: { ...delta.header, vector: new Map([...delta.header.vector, ...crowd]) } })
  b.machine.kill()
  await b.restart()
  const before = b.machine.replicator.stats().logBytes
  await b.db.put('other', 'v')
  t.equal((await b.site.summary()).vector.size, 10_002)
  t.ok(b.machine.replicator.stats().logBytes - before < 2000)
})

test('a deletion that races with the import of a losing put does not erase it', {}, async (t, { a, b, wait }) => {
  let raced = 0
  for (let i = 0; i < 40; i++) {
    await b.db.batch([{ type: 'put', key: `k${i}`, value: 'b' }, { type: 'put', key: `marker${i}`, value: '' }])
    await wait(10)
    await a.db.put(`k${i}`, 'a')
    const delta = await exported(b, (await a.site.summary()).vector)
    const remove = () => a.machine.replicator.transaction(async tx => {
      if (await tx.get(`marker${i}`) !== undefined) return false
      await tx.del(`k${i}`)
      return true
    })
    const [isDeleted] = await Promise.all([wait(i / 20).then(remove), wait(1).then(() => deliver(a, delta!))])
    await carry(a, b)
    await a.site.showAll('pending')
    if (!isDeleted) continue
    raced++
    if (await a.db.get(`k${i}`) !== 'b' || await b.db.get(`k${i}`) !== 'b') t.fail(`the put of round ${i} is lost`)
  }
  t.ok(raced > 0 && raced < 40, `${raced} deletions came first`)
})

test('a renewal does not undo a deletion or a put that it crosses', { exchange: { leaseMs: 3000, merge: sorted } }, async (t, { a, b, c, wait, everywhere }) => {
  for (const key of ['deleted', 'overwritten', 'kept']) await a.db.put(key, 'a', { ephemeral: true } as object)
  await everywhere()
  await b.db.batch([{ type: 'del', key: 'deleted' }, { type: 'put', key: 'overwritten', value: 'b' }])
  await wait(1600)
  await carry(a, b)
  t.same(await b.all(), { kept: 'a', overwritten: 'b' }, 'not even for a moment')
  await everywhere()
  await wait(1600)
  await everywhere()
  for (const site of [a, b, c]) t.same([await site.all(), await site.conflicts()], [{ kept: 'a', overwritten: 'b' }, []])
  await a.db.put('deleted', 'again', { ephemeral: true } as object)
  await everywhere()
  t.equal(await b.db.get('deleted'), 'again', 'a new put is no renewal')
})

test('a revocation spares a later write with the same time', short, async (t, { a, b, everywhere }) => {
  await a.db.put('k', 'first', { ttlMs: 1e7 } as object)
  await carry(a, b)
  await b.db.del('k')
  // A comparison dates its differences at the last step.
  await a.stop()
  await a.db.put('k', 'second', { ttlMs: 1e7 } as object)
  await fillLog(a)
  await a.restart()
  await everywhere()
  t.same([await a.db.get('k'), await b.db.get('k')], ['second', 'second'])
})

test('a clock that was ahead for one write wins nothing once it is corrected', {}, async (t, { a, b, wait, everywhere }) => {
  a.machine.jumpClock(3e10)
  await a.db.put('other', '')
  a.machine.jumpClock(-3e10)
  await b.db.put('b first', 'b')
  await wait(200)
  for (const key of ['a first', 'b first']) await a.db.put(key, 'a')
  await wait(200)
  await b.db.put('a first', 'b')
  await everywhere()
  t.same(await b.db.getMany(['a first', 'b first']), ['b', 'a'])
})

for (const kind of ['first', 'later', 'full'] as const) {
  test(`a ${kind} delta goes on across restarts of both sites, while its keys change`, { batchKeys: 4, exchange: { keepMs: kind === 'full' ? 100 : 1e9 } }, async (t, { a, b, c, wait }) => {
    await a.db.batch(puts(9, 'old'))
    if (kind !== 'first') await carry(a, b)
    await a.db.batch([{ type: 'del', key: 'old1004' }, ...puts(60)])
    await wait(2500)
    const before = await b.db.getMany(['k1004', 'old1004'])
    let [sent, round] = [0, 0]
    for (; round < 30; round++) {
      const { pieces, receipt } = await carrySome(a, b, 3)
      sent += pieces
      if (receipt === 'applied') break
      t.same(await b.db.getMany(['k1004', 'old1004']), before, 'nothing appears early')
      if (round < 4) await a.db.batch([{ type: 'put', key: `k${1000 + round}`, value: 'sent before' }, { type: 'put', key: `k${1059 - round}`, value: 'not yet sent' }])
      // Both sites get a version that the earlier segments do not list.
      if (round === 2) await c.db.put('k1005', 'c').then(() => carry(c, a)).then(() => carry(c, b))
      const { machine, restart } = round % 2 === 0 ? a : b
      machine.kill()
      await restart()
    }
    t.same([await b.all(), await b.conflicts()], [await a.all(), await a.conflicts()])
    t.ok(round > 4 && sent <= 24, `${sent} pieces in ${round + 1} rounds`)
    t.same((await hiddenKeys(b.machine.replicator, 'exchange')).filter(key => /^s.{0,6}[gip]\0\0/s.test(key)), [], 'the inbox is empty')
  })
}

test('senders that displace each other keep their progress, and what nobody continues is deleted', { batchKeys: 4 }, async (t, { a, b, c, wait }) => {
  await Promise.all([a.db.batch(puts(40)), b.db.batch(puts(40, 'b'))])
  let sent = 0
  for (let round = 0; round < 8; round++) {
    sent += (await carrySome(round % 2 === 0 ? a : b, c, 3)).pieces
    await wait(round === 3 ? 4_000_000 : 100_000)
  }
  t.same([Object.keys(await c.all()).length, sent], [80, 20])
  const before = await hiddenKeys(c.machine.replicator, 'exchange')
  await a.db.batch(puts(40, 'more'))
  for (let round = 0; round < 2; round++) await carrySome(a, c, 2)
  await c.stop()
  c.machine.kill()
  c.machine.jumpClock(8 * 86_400_000)
  await c.restart()
  await c.db.del('absent')
  await wait(3000)
  t.same(await hiddenKeys(c.machine.replicator, 'exchange'), before)
})
