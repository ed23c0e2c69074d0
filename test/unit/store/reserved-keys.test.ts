/** Keys around the reserved prefix, at the top and in sublevels, down every way to copy, count, list or delete keys. */
import { randomBytes } from 'node:crypto'
import fs from 'node:fs/promises'
import { mock } from 'node:test'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../index.ts'
import { archive, dump, load, restore, restoreRange, verify } from '../../../lib/add-ons/archive/index.ts'
import { exchange } from '../../../lib/add-ons/exchange/index.ts'
import { runActive } from '../../../lib/add-ons/lock/index.ts'
import { monitor } from '../../../lib/add-ons/monitor/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import { deskOf, serve, TOKEN } from '../../support/admin.ts'
import { runCommand } from '../../support/run-command.ts'
import { seedsOr } from '../../support/seeds.ts'
import { secrets, servedCluster } from '../../support/served.ts'
import { searchSeeds } from '../../support/tier.ts'
import { cluster, defer, errorCode, eventually, tempDirectory } from '../../support/toolkit.ts'

const timeout = 120_000
const hex = { keyEncoding: 'hex' } as const
const logger = { debug () {}, info () {}, warn () {}, error () {} }
const ONES = 'ff'.repeat(8)
const hexOf = (text: string): string => Buffer.from(text).toString('hex')
/** Clients of `secrets.sublevel` are confined to `app`. */
const [APP, INNER] = [hexOf('!app!'), hexOf('!app!!inner!')]

/** The ninth byte is mostly that of a record of a node, and the rest often makes it the very key of one. */
function reservedKey (random: Random): string {
  const kind = random.pick([1, 1, 3, 4, 8, 16, 18, 19, 20, 21, 22, 0x2c, 0xff, random.below(23), random.below(256)])
  const rest = random.pick(['', '', '00', 'aa', 'ff75', '0000000000000001', 'ff'.repeat(70)])
  return ONES + (random.chance(0.1) ? '' : Buffer.of(kind).toString('hex') + rest)
}

/** Sorted keys of the whole database, none of which is reserved there. */
function keysOf (random: Random): string[] {
  const near = ['00', 'ff', 'ff'.repeat(7), `${'ff'.repeat(7)}fe`, `${'ff'.repeat(7)}fe${'ff'.repeat(70)}`, `00${ONES}01`]
  const inside = (prefix: string): string[] =>
    [...near, `${ONES}01`, ...Array.from({ length: 8 }, () => reservedKey(random))].map(key => prefix + key)
  return [...new Set([...near, ...inside(APP), ...inside(INNER)])].sort()
}

const within = (keys: string[], prefix: string): string[] =>
  keys.filter(key => key.startsWith(prefix)).map(key => key.slice(prefix.length))
const put = (db: any, keys: string[]): Promise<void> => db.batch(keys.map(key => ({ type: 'put', key, value: 'v' })), hex)
const listed = (db: any, options = {}): Promise<string[]> => db.keys({ ...hex, ...options }).all()

async function all<Item> (items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}

function keysIn (lines: string[]): string[] {
  return lines.filter(line => line !== '').map(line => JSON.parse(line).key)
    .map(key => typeof key === 'string' ? hexOf(key) : Buffer.from(key.base64, 'base64').toString('hex'))
}

const dumped = async (source: any, options = {}): Promise<string[]> => keysIn(await all(dump(source, { ttl: false, ...options })))
const fed = async (source: any, options = {}): Promise<string[]> =>
  (await all<any>(source.changes({ ...hex, live: false, ...options }))).flatMap(({ entries }) => entries).map(([key]) => key)

async function lone (t: Test, keys: string[] = []): Promise<any> {
  const db = new MemoryLevel()
  defer(t, () => db.close())
  await put(db, keys)
  const replicator = Replicator(db, { logger })
  await replicator.ready()
  return replicator
}

/** Checks the ways to list the keys of one database or sublevel. */
async function checkLists (t: Test, what: string, db: any, keys: string[], random: Random): Promise<void> {
  const bound = random.pick([ONES, reservedKey(random)])
  t.same(await listed(db), keys, `${what}: keys()`)
  t.same(await listed(db, { reverse: true }), [...keys].reverse(), `${what}: in reverse`)
  t.same(await listed(db, { gte: bound }), keys.filter(key => key >= bound), `${what}: from ${bound}`)
  t.same(await listed(db, { lt: bound }), keys.filter(key => key < bound), `${what}: below ${bound}`)
  t.same(await listed(db, { lte: bound }), keys.filter(key => key <= bound), `${what}: up to ${bound}`)
  t.same(await dumped(db), keys, `${what}: dump()`)
  t.same(await dumped(db, { reverse: true }), [...keys].reverse(), `${what}: dump() in reverse`)
}

async function checkTree (t: Test, what: string, db: any, keys: string[], random: Random): Promise<void> {
  await checkLists(t, what, db, keys, random)
  await checkLists(t, `${what}, sublevel`, db.sublevel('app'), within(keys, APP), random)
  await checkLists(t, `${what}, nested sublevel`, db.sublevel(['app', 'inner']), within(keys, INNER), random)
}

async function checkCommands (t: Test, node: string, keys: string[], random: Random): Promise<void> {
  const { run } = await deskOf(t)
  const lines = async (line: string): Promise<string[]> => keysIn((await run(line)).stdout.split('\n'))
  t.same(await lines(`dump ${node} --ttl`), keys, 'the command dump')
  t.same(await lines(`dump ${node} --sublevel app`), within(keys, APP), 'the command dump --sublevel')
  t.same(await lines(`scan ${node} --json --limit 1000 --reverse`), [...keys].reverse(), 'the command scan')
  for (const key of [keys.at(-1)!, APP + ONES + '01', random.pick(keys)]) {
    t.equal((await run(`get ${node} ${key} --key-encoding hex`)).stdout.trim(), 'v', `the command get ${key}`)
  }
}

for (const seed of searchSeeds(3, 3)) {
  test(`a cluster and its clients have all keys, seed ${seed}`, { timeout }, async t => {
    const random = new Random(seed)
    const keys = keysOf(random)
    const { a, b, client } = await servedCluster(t, { store: 'disk', logger })
    const [whole, confined] = [client(), client({ secret: secrets.sublevel })]
    await put(a.db, keys)
    await checkTree(t, 'a node', b.db, keys, random)
    await checkTree(t, 'a client', whole, keys, random)
    await checkLists(t, 'a confined client', confined, within(keys, APP), random)
    await checkLists(t, 'its sublevel', confined.sublevel('inner'), within(keys, INNER), random)
    for (const [what, source, own] of [
      ['a node', a.replicator, keys], ['a client', whole, keys], ['a confined client', confined, within(keys, APP)]
    ] as Array<[string, any, string[]]>) {
      t.same(await fed(source), own, `a feed of ${what}`)
      t.same(await source.transaction((tx: any) => listed(tx)), own, `a transaction of ${what}`)
      t.same(await source.transaction((tx: any) => listed(tx, { reverse: true })), [...own].reverse(), 'in reverse')
      const bound = reservedKey(random)
      t.same(await source.transaction((tx: any) => listed(tx, { lt: bound })), own.filter(key => key < bound), 'below a bound')
      const stop = new AbortController()
      await runActive(source, 'term', async (_, term) => {
        t.same(await listed(term.open()), own, `a term of ${what}`)
        stop.abort()
      }, { signal: stop.signal }).catch((error: Error) => { if (!stop.signal.aborted) throw error })
    }
    t.same(await fed(a.replicator, { db: a.db.sublevel('app') }), within(keys, APP), 'a feed of a sublevel')
    t.same(await dumped(a.replicator), keys, 'dump() of a replicator')
    t.same(await dumped(a.replicator, { db: a.db.sublevel('app') }), within(keys, APP), 'with the option db')
    t.equal((await a.replicator.digest()).entries, keys.length, 'digest()')
    const address = await serve(t, monitor(a.replicator, { adminToken: TOKEN }))
    await checkCommands(t, address, keys, random)

    await eventually(async () => (await b.replicator.digest()).entries === keys.length)
    await b.db.close()
    await checkCommands(t, b.directory!, keys, random)
    const stopped = new ClassicLevel(b.directory!)
    t.same(await dumped(stopped), keys, "dump() of a stopped node's database")
    t.same(await dumped(stopped.sublevel('app')), within(keys, APP), 'and of its sublevel')
    await stopped.close()

    t.equal(await errorCode(confined.clear()), 'LEVEL_UNAUTHORIZED', 'a confined client cannot delete them, and says so')
    const { run } = await deskOf(t)
    const deletions: Record<string, () => Promise<unknown>> = {
      'clear()': () => a.db.sublevel('app').clear(),
      "a client's clear()": () => whole.sublevel('app').clear(),
      "a transaction's clear()": () => a.replicator.transaction((tx: any) => tx.clear({ db: a.db.sublevel('app') })),
      'the command del': () => run(`del ${address} --sublevel app --all --yes`)
    }
    for (const [what, remove] of Object.entries(deletions)) {
      await put(a.db, keys)
      await remove()
      t.same(await listed(a.db), keys.filter(key => !key.startsWith(APP)), what)
    }
  })

  test(`archives, exchanges and purges have all keys, seed ${seed}`, { timeout }, async t => {
    const random = new Random(seed)
    const keys = keysOf(random)
    const early = keys.filter(() => random.chance(0.5))
    const [source, folder] = [await lone(t, early), await tempDirectory(t)]
    const backup = archive(source, folder)
    await backup.flush()
    await put(source.db, keys.filter(key => !early.includes(key)))
    await backup.flush()
    await backup.close()
    t.same((await verify(folder)).problems, [])
    const [bare, node, range, loaded] = [new MemoryLevel(), await lone(t), await lone(t), await lone(t)]
    await restore({ folder, into: bare })
    await restore({ folder, into: node })
    await restoreRange({ folder, into: range, db: range.db.sublevel('app') })
    await load(loaded.db, dump(source, { ttl: false }))
    for (const [what, db] of Object.entries({ 'restore()': bare, 'into a node': node.db, 'load()': loaded.db })) {
      t.same(await listed(db), keys, what)
    }
    t.same(await listed(range.db.sublevel('app')), within(keys, APP), 'restoreRange()')

    const [other, shared] = [await lone(t), await tempDirectory(t)]
    const syncs = [source, other].map((site, i) => exchange(site, { site: `s${i}`, db: site.db.sublevel('app'), folder: shared }))
    await eventually(async () => {
      for (const sync of syncs) await sync.flush()
      return (await listed(other.db)).length > 0
    })
    t.same(await listed(other.db.sublevel('app')), within(keys, APP), 'an exchange')
    for (const sync of syncs) await sync.close()

    await loaded.release({ purge: true, force: random.chance(0.5) })
    t.same(await listed(loaded.db), keys, 'a purge')
  })

  test(`a plain database keeps its reserved keys, seed ${seed}`, { timeout }, async t => {
    const random = new Random(seed)
    const keys = [...new Set([...keysOf(random), ...Array.from({ length: 12 }, () => reservedKey(random))])].sort()
    const db = new ClassicLevel(await tempDirectory(t))
    await put(db, keys)
    await checkTree(t, 'plain', db, keys, random)
    t.same(await dumped(db, { ttl: true }), keys, 'dump() with TTLs')
    const node = await lone(t)
    t.equal(await errorCode(load(node.db, dump(db))), 'LEVEL_RESERVED_KEY', 'load() refuses them at the top')
    await load(node.db.sublevel('old'), dump(db))
    t.same(await listed(node.db.sublevel('old')), keys, 'and takes them in a sublevel')
    await db.close()
    await checkCommands(t, db.location, keys, random)
  })
}

test('a first start names each reserved key, and a purge keeps it', { timeout }, async t => {
  const random = new Random(seedsOr(1, 1)[0]!)
  const kinds = Array.from({ length: 24 }, (_, kind) => ONES + Buffer.of(kind).toString('hex'))
  for (const key of [ONES, `${ONES}14ff75`, ...kinds, ...Array.from({ length: 30 }, () => reservedKey(random))]) {
    const root = new MemoryLevel()
    const db: any = random.chance(0.5) ? root : root.sublevel('app')
    await put(db, ['00', key])
    const replicator = Replicator(db, { logger }).on('error', () => {})
    const outcome = await replicator.ready().then(() => 'ready', ({ code, message }) => `${code}: ${message}`)
    t.match(outcome, new RegExp(`^LEVEL_RESERVED_KEY: .*0x${key.slice(0, 128)}[,…].*sublevel`))
    await replicator.release({ purge: true, force: random.chance(0.5) })
    t.same(await listed(db), ['00', key])
  }
})

test('the records of a node are left out wherever it was, but a copy of them in its data is not', { timeout }, async t => {
  const db = new ClassicLevel(await tempDirectory(t))
  const part = db.sublevel('app')
  const replicator = Replicator(part, { logger })
  await part.put('a', 'v')
  await replicator.release()
  await put(part, [`${ONES}2c`])
  const own = ['61', `${ONES}2c`]
  t.same(await dumped(part), own, 'a key that was written after release() belongs to the user')
  const everything = await listed(db)
  const outer = new ClassicLevel(await tempDirectory(t))
  const outerReplicator = Replicator(outer, { logger })
  await load(outer, dump(db))
  await outerReplicator.release()
  t.same(await dumped(outer.sublevel('app')), within(everything, APP))
  await Promise.all([db.close(), outer.close()])
  const command = async (location: string): Promise<string[]> => keysIn((await runCommand(['dump', location])).stdout.split('\n'))
  t.same(await command(db.location), own.map(key => APP + key))
  t.same(await command(outer.location), everything)

  await db.open()
  const again = db.sublevel('app')
  await Replicator(again, { logger }).on('error', () => {}).release({ purge: true })
  t.same(await listed(again), own, 'a purge keeps it too')
  await db.close()
})

test('snapshot transfers by entries and by images have all keys', { timeout }, async t => {
  const keys = keysOf(new Random(seedsOr(1, 1)[0]!))
  const { a, nodes, start } = await cluster(t, { store: 'disk', minConsensus: 1, logBytesMax: 256 * 1024, logger })
  await put(a.db, keys)
  const { applied } = a.replicator.stats()
  const filler = a.db.sublevel('filler')
  for (let i = 0; i < 20 || nodes.some(({ replicator }) => replicator.stats().logStart <= applied); i++) {
    await filler.put(`${i}`, randomBytes(300_000).toString('base64'))
  }
  const renames = mock.method(fs, 'rename')
  defer(t, () => { renames.mock.restore() })
  const installs = (): number => renames.mock.calls.filter(call => String(call.arguments[0]).endsWith('next-current')).length
  // A store with `multithreading` cannot be reopened, so it gets entries.
  for (const [name, multithreading, images] of [['d', true, 0], ['e', false, 1]] as const) {
    const { db, replicator } = start(name, { role: 'observer', minConsensus: undefined }, { multithreading })
    await replicator.ready()
    t.equal(installs(), images, `${images} images`)
    t.same((await listed(db)).filter(key => !key.startsWith(hexOf('!filler!'))), keys)
  }
})
