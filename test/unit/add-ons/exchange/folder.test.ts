/** Real sites and a folder that has bad days, in virtual time. */
import test from 'tape'
import { seal } from '../../../../lib/add-ons/folders/seal.ts'
import { LEFTOVER_MS } from '../../../../lib/add-ons/exchange/folder/cleaner.ts'
import { newId } from '../../../../lib/add-ons/exchange/folder/files.ts'
import { DELIVERY_MS_MAX } from '../../../../lib/add-ons/exchange/folder/delivery-timeout.ts'
import { DELTAS_MAX } from '../../../../lib/add-ons/exchange/folder/plan.ts'
import type { ExchangeOptions } from '../../../../lib/add-ons/exchange/index.ts'
import { exchange } from '../../../../lib/add-ons/exchange/index.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import { rejection } from '../../replicator/trio.ts'
import type { SimSite } from './folder-sites.ts'
import { INTERVAL_MS, SimSites, systemError, WatchedFolder } from './folder-sites.ts'
import { seedsOr } from '../../../support/seeds.ts'

const timeout = 60_000
const [KEY, OTHER_KEY] = ['ab'.repeat(32), 'cd'.repeat(32)]
const ID = '0123456789abcdef'

/** One file for each key. */
async function send (site: SimSite, ...keys: string[]): Promise<void> {
  for (const key of keys) {
    await site.put(key)
    await site.flush()
  }
}

/** The message with which `flush()` times out after some intervals; undefined if it resolves. */
async function timeoutOf (sites: SimSites, { sync }: SimSite, intervals = 5): Promise<string | undefined> {
  return (await rejection(sites.cluster.until(sync.flush({ timeoutMs: intervals * INTERVAL_MS }))))?.message
}

function numbered (prefix: string, count: number): string[] {
  return Array.from({ length: count }, (_, i) => prefix + String(i).padStart(3, '0'))
}

test('two sites converge, and an idle round is one listing', { timeout }, async (t) => {
  const sites = new SimSites()
  const { folder } = sites
  const others = [`${ID} (conflicted copy).qlx`, `._${ID}.qlx`, `${ID}.qla`, `${ID}-01.qlx`, 'notes.txt']
  for (const name of others) folder.files.set(name, Uint8Array.of(1))
  const [a, b] = [await sites.start('a', { key: KEY }), await sites.start('b', { key: KEY })]
  await a.put('from a')
  await b.put('from b')
  await sites.pass(4)
  t.deepEqual([await a.keys(), await b.keys()], [['from a', 'from b'], ['from a', 'from b']])
  t.equal(folder.namesOf('create').length, 2, 'nothing is echoed')
  t.deepEqual(folder.namesOf('read').sort(), folder.namesOf('create').sort(), 'each file is read once')
  folder.calls.length = 0
  await sites.pass(20)
  t.deepEqual([...new Set(folder.calls.map(({ call }) => call))], ['list'])
  t.ok(folder.calls.length >= 30 && folder.calls.length <= 40, `${folder.calls.length} listings`)
  t.deepEqual([a.errors, b.errors, folder.all.slice(0, others.length)], [[], [], others])
})

test('steady writes make at most one file per interval, and flush() one at once', { timeout }, async (t) => {
  const sites = new SimSites()
  const a = await sites.start('a')
  for (const key of numbered('k', 50)) {
    await a.put(key)
    await sites.pass(0.1)
  }
  const files = sites.folder.all.length
  t.ok(files >= 3 && files <= 6, `${files} files`)
  const { now } = sites.cluster.world
  await send(a, 'x', 'y', 'z')
  t.ok(sites.cluster.world.now - now < INTERVAL_MS)
  t.equal(sites.folder.all.length, files + 3)
})

test('a lost file is reported, and sent again by any site that has its data', { timeout }, async (t) => {
  const sites = new SimSites()
  const [a, b] = [await sites.start('a'), await sites.start('b')]
  await send(a, '1', '2', '3')
  await b.flush()
  a.machine.kill()
  b.machine.kill()
  sites.folder.files.delete(sites.folder.all[1] as string)
  const c = await sites.start('c')
  await c.put('c')
  t.match(await timeoutOf(sites, c) ?? '', /1 delta in memory cannot be imported yet/)
  t.deepEqual([await c.keys(), c.error()], [['1', 'c'], null], 'it may still come')
  await sites.jump(300 * INTERVAL_MS)
  t.match(c.error() ?? '', /\.qlx in memory cannot be used: files that it depends on are missing/)
  await sites.start('b')
  await sites.pass(4)
  await sites.jump(300 * INTERVAL_MS)
  t.deepEqual([await c.keys(), c.error()], [['1', '2', '3', 'c'], null])
  t.deepEqual(c.errors.map(({ code }) => code), ['LEVEL_EXCHANGE_DAMAGED'])
})

for (const damage of ['torn', 'on a bad sector']) {
  test(`a file that is ${damage} is marked, sent again and deleted`, { timeout }, async (t) => {
    const sites = new SimSites()
    const { folder } = sites
    const a = await sites.start('a')
    await send(a, '1', '2', '3')
    await sites.pass(2)
    const bad = folder.all[1] as string
    if (damage === 'torn') folder.tear(bad)
    else folder.before = (call, name) => { if (call === 'read' && name === bad) throw systemError('EIO') }
    a.machine.pause()
    const b = await sites.start('b')
    await sites.pass(50)
    t.deepEqual([await b.keys(), folder.all.length], [['1'], 3], 'it may still be copied, or the connection be down')
    await sites.pass(35)
    t.ok(b.error()?.includes(bad), b.error() ?? '')
    t.ok(folder.files.has(bad.replace('.qlx', '-damaged.qlx')))
    a.machine.resume()
    await sites.pass(70)
    t.deepEqual([await b.keys(), b.error(), folder.all.length], [['1', '2', '3'], null, 2])
    t.deepEqual(b.errors.map(({ code }) => code), [damage === 'torn' ? 'LEVEL_EXCHANGE_DAMAGED' : 'EIO'])
  })
}

test('a file that was read in the middle of its copy is imported when it is whole', { timeout }, async (t) => {
  const sites = new SimSites()
  const a = await sites.start('a')
  await send(a, '1')
  a.machine.kill()
  const [[name, bytes]] = [...sites.folder.files] as [[string, Uint8Array]]
  sites.folder.tear(name)
  const b = await sites.start('b')
  await sites.pass(2)
  sites.folder.files.set(name, bytes)
  await sites.pass(8)
  t.deepEqual([await b.keys(), b.error(), b.errors.length], [['1'], null, 0])
  const c = await sites.start('c')
  await c.flush()
  t.deepEqual(await c.keys(), ['1'])
})

test('a file that cannot be read holds up flush(), but no other file', { timeout }, async (t) => {
  const sites = new SimSites()
  const { folder } = sites
  const [a, b] = [await sites.start('a', { direction: 'push' }), await sites.start('b', { direction: 'push' })]
  await send(a, 'a')
  await send(b, 'b')
  const [locked] = folder.all
  folder.before = (call, name) => { if (call === 'read' && name === locked) throw systemError('EACCES') }
  const c = await sites.start('c')
  await c.put('c')
  const flushed = c.sync.flush({ timeoutMs: 600_000 })
  t.match(String(await rejection(sites.cluster.until(flushed, 10 * INTERVAL_MS))), /not settled/)
  t.deepEqual([await c.keys(), folder.all.length, c.errors.map(({ code }) => code)], [['b', 'c'], 3, ['EACCES']])
  folder.before = () => {}
  await sites.cluster.until(flushed)
  t.deepEqual([await c.keys(), c.error()], [['a', 'b', 'c'], null])
})

test('a stick is pulled, and a blank one is put in', { timeout }, async (t) => {
  const sites = new SimSites()
  const { folder } = sites
  const a = await sites.start('a')
  await send(a, '1')
  folder.before = () => { throw systemError('ENOENT') }
  await a.put('2')
  const flushed = a.sync.flush({ timeoutMs: 600_000 })
  t.match(String(await rejection(sites.cluster.until(flushed, 30 * INTERVAL_MS))), /not settled/)
  t.deepEqual([a.error(), a.errors.length, a.sync.stats().links[0]?.connected], ['ENOENT: the folder fails', 1, false])
  folder.files.clear()
  folder.before = () => {}
  await sites.cluster.until(flushed)
  t.deepEqual([a.error(), a.sync.stats().links[0]?.connected], [null, true])
  a.machine.kill()
  const b = await sites.start('b')
  await b.flush()
  t.deepEqual(await b.keys(), ['1', '2'])
})

test('files that are missing from listings are not written again', { timeout }, async (t) => {
  const sites = new SimSites()
  const { folder } = sites
  folder.before = (call, name) => { if (call === 'create') folder.late.add(name) }
  const a = await sites.start('a')
  await send(a, '1', '2')
  await sites.pass(100)
  t.deepEqual([folder.namesOf('create').length, a.errors], [2, []])
})

const strangers: Array<[what: string, own: Partial<ExchangeOptions>, other: Partial<ExchangeOptions>, code: string, RegExp]> = [
  ['another key', { key: KEY }, { key: OTHER_KEY }, 'LEVEL_EXCHANGE_DAMAGED', /encrypted with another key/],
  ['no key', { key: KEY }, {}, 'LEVEL_EXCHANGE_DAMAGED', /it is not encrypted/],
  ['another name', {}, { name: 'other' }, 'LEVEL_EXCHANGE_MISMATCH', /other/]
]

for (const [what, own, other, code, message] of strangers) {
  test(`files with ${what} are refused and left alone, and the others work`, { timeout }, async (t) => {
    const sites = new SimSites()
    const stranger = await sites.start('x', other)
    await send(stranger, 'x1', 'x2')
    stranger.machine.kill()
    const foreign = sites.folder.all
    const [a, b] = [await sites.start('a', own), await sites.start('b', own)]
    await a.put('a')
    const error = await rejection(a.flush())
    t.equal(error?.code, code)
    t.match(error?.message ?? '', message)
    t.ok(error?.message.includes(foreign[0] as string))
    // A write that is under way during the jump would time out.
    await sites.pass(2)
    await sites.jump(2 * LEFTOVER_MS)
    t.deepEqual([await b.keys(), b.errors.length], [['a'], 1])
    t.deepEqual([sites.folder.all.length, sites.folder.namesOf('delete')], [3, []])
    for (const name of foreign) sites.folder.files.delete(name)
    await a.flush()
    t.equal(a.error(), null)
  })
}

test('a site whose key was forgotten writes nothing', { timeout }, async (t) => {
  const sites = new SimSites()
  await send(await sites.start('a', { key: KEY }), 'a')
  const b = await sites.start('b')
  await b.put('secret')
  t.match(String(await rejection(b.flush())), /it is encrypted, and there is no key/)
  t.equal(sites.folder.all.length, 1)
})

test('a file of a newer format asks for an upgrade', { timeout }, async (t) => {
  const sites = new SimSites()
  sites.folder.files.set(`${ID}.qlx`, await seal(`${ID}.qlx`, Uint8Array.of(2, 0, 0), null))
  const a = await sites.start('a')
  t.equal((await rejection(a.flush()))?.code, 'LEVEL_UPGRADE_NEEDED')
  t.deepEqual(sites.folder.all, [`${ID}.qlx`])
})

test('a site with an older schema waits, and still sends', { timeout }, async (t) => {
  const sites = new SimSites()
  const [newer, older] = [await sites.start('new', {}, { schema: 2 }), await sites.start('old', {}, { schema: 1 })]
  await send(newer, 'new')
  await older.put('old')
  t.equal((await rejection(older.flush()))?.code, 'LEVEL_UPGRADE_NEEDED')
  await sites.pass(10)
  t.deepEqual([await newer.keys(), await older.keys(), sites.folder.all.length], [['new', 'old'], ['old'], 2])
  older.machine.kill()
  const upgraded = await sites.start('old', {}, { schema: 2 })
  await upgraded.flush()
  t.deepEqual(await upgraded.keys(), ['new', 'old'])
})

test('a push-only site imports nothing, and a pull-only site writes only markers', { timeout }, async (t) => {
  const sites = new SimSites()
  const [push, both] = [await sites.start('push', { direction: 'push' }), await sites.start('both')]
  await send(both, 'both')
  await send(push, 'push1', 'push2')
  await both.flush()
  t.deepEqual([await push.keys(), await both.keys()], [['push1', 'push2'], ['both', 'push1', 'push2']])
  const folder = new WatchedFolder()
  for (const [name, bytes] of sites.folder.files) folder.files.set(name, bytes)
  folder.tear(folder.all[2] as string)
  const pull = await sites.start('pull', { folder, direction: 'pull' })
  await pull.put('pull')
  t.ok(await timeoutOf(sites, pull), 'flush() waits for the torn file')
  t.deepEqual(await pull.keys(), ['both', 'pull', 'push1'])
  t.deepEqual([folder.namesOf('create'), folder.namesOf('delete'), pull.errors.length], [[], [], 0])
  await sites.pass(80)
  t.deepEqual([folder.namesOf('create').map(name => name.slice(16)), pull.errors.length], [['-damaged.qlx'], 1])
})

test('flush() writes again what another site has lost, without the long wait', { timeout }, async (t) => {
  const sites = new SimSites()
  const [a, b] = [await sites.start('a'), await sites.start('b')]
  await send(a, '1')
  await b.flush()
  a.machine.kill()
  sites.folder.files.clear()
  await sites.pass(3)
  t.deepEqual([b.error(), sites.folder.all], ['All files of the exchange have vanished from memory', []])
  t.equal(await timeoutOf(sites, b, 12), undefined)
  const c = await sites.start('c')
  await c.flush()
  t.deepEqual([await c.keys(), b.error()], [['1'], null])
})

test('the writer finds damage that a reader without the right to write cannot report', { timeout }, async (t) => {
  const sites = new SimSites()
  const { folder } = sites
  await send(await sites.start('a', { direction: 'push' }), '1')
  await sites.pass(2)
  folder.tear(folder.all[0] as string)
  const refuse = async (): Promise<void> => { throw systemError('EROFS') }
  const readOnly = { list: () => folder.list(), read: (name: string) => folder.read(name), create: refuse, delete: refuse }
  const b = await sites.start('b', { folder: readOnly, direction: 'pull' })
  await sites.pass(120)
  t.deepEqual([await b.keys(), b.error(), folder.all.length], [['1'], null, 1])
  t.deepEqual(b.errors.filter(({ code }) => code === 'EROFS'), [])
})

test('a mount that lists from its cache and answers EIO loses no file', { timeout }, async (t) => {
  const sites = new SimSites()
  const { folder } = sites
  const a = await sites.start('a')
  await send(a, '1', '2')
  a.machine.kill()
  const names = folder.all
  folder.before = call => { if (call === 'read') throw systemError('EIO') }
  const b = await sites.start('b')
  t.match(await timeoutOf(sites, b) ?? '', /EIO/)
  for (let i = 0; i < 3; i++) await sites.jump(2 * DELIVERY_MS_MAX)
  folder.before = () => {}
  await b.flush()
  t.deepEqual([await b.keys(), folder.all, b.error()], [['1', '2'], names, null])
})

test('compaction: nothing is deleted while the disk is full, and each site deletes its own', { timeout }, async (t) => {
  const sites = new SimSites()
  const { folder } = sites
  const [a, b, gone] = [await sites.start('a'), await sites.start('b'), await sites.start('gone')]
  await send(gone, 'gone')
  gone.machine.kill()
  await send(b, 'b')
  const [ofGone, ofB] = folder.all as [string, string]
  b.machine.pause()
  const keys = numbered('k', DELTAS_MAX - 3)
  await send(a, ...keys)
  folder.before = call => { if (call === 'create') throw systemError('ENOSPC') }
  await a.put('a')
  await sites.pass(40)
  t.deepEqual([folder.all.length, folder.namesOf('delete')], [DELTAS_MAX - 1, []])
  folder.before = call => { if (call === 'delete') throw systemError('EPERM') }
  await a.flush()
  // Each write may be the one that pays for the compaction.
  while (folder.namesOf('delete').length === 0) {
    keys.push(`later ${keys.length + 1000}`)
    await send(a, keys.at(-1) as string)
  }
  const files = folder.all.length
  await sites.pass(30)
  t.equal(folder.all.length, files, 'it is not repeated')
  folder.before = () => {}
  await sites.pass(10)
  t.deepEqual([folder.all.slice(0, 2), a.errors.map(({ code }) => code)], [[ofGone, ofB], ['ENOSPC', 'EPERM']])
  t.ok(folder.all.length < 40, `${folder.all.length} files`)
  b.machine.resume()
  await sites.pass(45)
  t.deepEqual([folder.files.has(ofGone), folder.files.has(ofB)], [true, false])
  await sites.jump(300 * INTERVAL_MS)
  t.deepEqual([folder.files.has(ofGone), a.error()], [false, null], 'the writer of the replacement deletes the rest')
  a.machine.kill()
  b.machine.kill()
  const c = await sites.start('c')
  await c.flush()
  t.deepEqual([await c.keys(), c.errors], [['a', 'b', 'gone', ...keys], []])
})

test('a site deletes its own leftovers, also after a restart, and never those of others', { timeout }, async (t) => {
  const sites = new SimSites()
  const { folder } = sites
  const { machine } = await sites.start('a')
  const own = (suffix: string): string => newId(machine.replicator.stats().cluster, machine.process) + suffix
  const foreign = [`${ID}-0.qlx`, `${'1'.repeat(16)}-damaged.qlx`, `${'2'.repeat(16)}-1.qlx`]
  const [piece, growing] = [own('-0.qlx'), own('-0.qlx')]
  for (const name of [...foreign, piece, growing, own('.qlx'), own('-damaged.qlx')]) folder.files.set(name, Uint8Array.of(1))
  machine.kill()
  const a = await sites.start('a')
  await sites.pass(2)
  await sites.jump(0.8 * LEFTOVER_MS)
  t.deepEqual(folder.all, [...foreign, piece, growing], 'its damaged head file and its marker are gone')
  const next = growing.replace('-0', '-1')
  folder.files.set(next, Uint8Array.of(1))
  await sites.pass(2)
  await sites.jump(0.5 * LEFTOVER_MS)
  t.deepEqual(folder.all, [...foreign, growing, next])
  await sites.jump(10 * DELIVERY_MS_MAX)
  t.deepEqual([folder.all, a.error()], [foreign, null])
})

test('a folder that hangs is an error until it answers, even if the call never returns', { timeout }, async (t) => {
  const sites = new SimSites()
  const a = await sites.start('a')
  await send(a, '1')
  sites.folder.before = async () => { await new Promise(() => {}) }
  await sites.pass(12)
  t.match(a.error() ?? '', /memory has not answered for 10 s/)
  await a.put('2')
  await sites.pass(60)
  t.deepEqual([a.sync.stats().error?.code, a.sync.stats().links[0]?.connected], ['ETIMEDOUT', false])
  sites.folder.before = () => {}
  await a.flush()
  t.deepEqual([a.error(), a.errors.length, sites.folder.all.length], [null, 1, 2])
})

test('stats() tell when each other site was last heard', { timeout }, async (t) => {
  const sites = new SimSites()
  await send(await sites.start('earlier'), '1')
  const [a, b] = [await sites.start('a'), await sites.start('b')]
  const mistyped = await sites.start('mistyped', { folder: new WatchedFolder() })
  await send(mistyped, 'alone')
  await sites.pass(2)
  await send(b, '2')
  await a.flush()
  const heardAt = a.machine.process.wall()
  await sites.pass(20)
  const heard = a.sync.stats().sites
  t.deepEqual(heard.map(({ site, lastHeard }) => [site, lastHeard !== null]), [['b', true], ['earlier', false]])
  t.ok(Math.abs((heard[0]?.lastHeard ?? 0) - heardAt) < INTERVAL_MS)
  t.deepEqual(mistyped.sync.stats().sites, [])
})

test('an idle site of three nodes lists less often than one node, and is quick again at once', { timeout }, async (t) => {
  const [cluster, folder] = [new SimCluster({ seed: 1 }).start(), new WatchedFolder()]
  await cluster.run(() => cluster.ready)
  const syncs = cluster.machines.map(({ replicator }) => exchange(replicator, { db: replicator.db, folder, intervalMs: INTERVAL_MS }))
  await cluster.until(Promise.all(syncs.map(sync => sync.flush())))
  await cluster.run(() => false, 10 * INTERVAL_MS)
  folder.calls.length = 0
  await cluster.run(() => false, 60 * INTERVAL_MS)
  t.ok(folder.calls.length > 30 && folder.calls.length < 48, `${folder.calls.length} calls; one node makes 48 to 60`)
  await cluster.until(cluster.machine('b').db.put('key', 'value'))
  t.ok(await cluster.run(() => folder.all.length > 0, 1.5 * INTERVAL_MS))
})

test('close() ends flush() and the rounds, although the folder hangs', { timeout }, async (t) => {
  const sites = new SimSites()
  const a = await sites.start('a')
  sites.folder.before = async () => { await new Promise(() => {}) }
  const flushed = rejection(a.sync.flush())
  await sites.pass(2)
  await sites.cluster.until(a.sync.close())
  t.equal((await flushed)?.code, 'LEVEL_REPLICATOR_CLOSED')
  const calls = sites.folder.calls.length
  await sites.pass(10)
  t.deepEqual([sites.folder.calls.length, a.errors], [calls, []])
})

test('a synchronised directory delivers in any order, loses and tears files, while sites are killed', { timeout }, async (t) => {
  for (const seed of seedsOr(1, 2)) {
    const sites = new SimSites(seed)
    const { world } = sites.cluster
    const random = world.random.fork()
    const names = ['a', 'b', 'c']
    const copies = names.map(() => new WatchedFolder())
    let isRough = true
    for (const copy of copies) {
      copy.before = (call, name) => {
        if (call !== 'create' && call !== 'delete') return
        if (isRough && random.chance(0.05)) throw systemError('EAGAIN')
        const isLost = isRough && random.chance(0.05)
        for (const other of copies.filter(other => other !== copy)) {
          world.schedule(random.skewed(1, 8 * INTERVAL_MS), 'deliver', () => {
            const bytes = copy.files.get(name)
            if (bytes === undefined || isLost) {
              for (const { files } of [copy, other]) files.delete(name)
              return
            }
            other.files.set(name, bytes)
            if (isRough && random.chance(0.1)) other.tear(name)
          })
        }
      }
    }
    const start = async (i: number): Promise<SimSite> => await sites.start(names[i] as string, { folder: copies[i] as WatchedFolder })
    const running = [await start(0), await start(1), await start(2)]
    const keys = numbered('k', 60)
    for (const key of keys) {
      const i = random.below(3)
      await running[i]?.put(key)
      await sites.pass(random.next())
      if (!random.chance(0.1)) continue
      running[i]?.machine.kill()
      running[i] = await start(i)
    }
    isRough = false
    // A site that was killed does not know that a missing file was its own.
    for (let i = 0; i < 3; i++) await sites.pass(40).then(() => sites.jump(2 * DELIVERY_MS_MAX))
    await sites.pass(40)
    for (const site of running) t.deepEqual(await site.keys(), keys, `seed ${seed}`)
    for (const copy of copies) copy.calls.length = 0
    await sites.pass(10)
    t.deepEqual(copies.flatMap(copy => copy.namesOf('create')), [], 'and all is quiet')
  }
})
