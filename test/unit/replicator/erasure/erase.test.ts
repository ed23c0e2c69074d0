import { randomBytes } from 'node:crypto'
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import fs from 'node:fs/promises'
import { join } from 'node:path'
import { mock } from 'node:test'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { archive, restore } from '../../../../lib/add-ons/archive/index.ts'
import { exchange } from '../../../../lib/add-ons/exchange/index.ts'
import { kernelParts } from '../../../../lib/replicator/kernel/kernel-parts.ts'
import { encodeOverwritten, overwrittenKey } from '../../../../lib/store/scrub-records.ts'
import { deskOf, startNode } from '../../../support/admin.ts'
import { casts, Scene } from '../../../support/scene.ts'
import { cluster, defer, errorCode, eventually, manual, tempDirectory } from '../../../support/toolkit.ts'

const timeout = 60_000
const range = { gte: 'tenant/', lt: 'tenant0' }

/** Random text, which Snappy leaves as it is. */
const newSecret = () => randomBytes(18).toString('base64url')

function filesWith (directory: string | null, text: string) {
  return readdirSync(directory as string, { recursive: true, encoding: 'utf8' }).filter(name => {
    try {
      return readFileSync(join(directory as string, name)).includes(text)
    } catch (error: any) {
      if (error.code === 'EISDIR' || error.code === 'ENOENT') return false
      throw error
    }
  })
}

async function fill (db: any, secret: string, count = 300) {
  for (let i = 0; i < count; i += 10) {
    await db.batch(Array.from({ length: 10 }, (_, j) =>
      ({ type: 'put', key: `tenant/${i + j}`, value: randomBytes(600).toString('base64') + secret })))
  }
}

async function single (t: test.Test, options = {}) {
  const directory = await tempDirectory(t)
  const db = new ClassicLevel(directory, { compression: false })
  const replicator = Replicator(db, { minConsensus: 0, ...options })
  defer(t, () => db.close())
  await replicator.ready()
  return { directory, db, replicator }
}

for (const options of [{}, { logBytesMax: 2 ** 19 }, { log: 'store' }, { durability: 'memory' }] as const) {
  test(`a tenant is erased from every file while the cluster takes writes: ${JSON.stringify(options)}`, { timeout }, async t => {
    const { a, b, c, nodes, start } = await cluster(t, { store: 'disk', ...options })
    const [secret, kept] = [newSecret(), newSecret()]
    await fill(a.db, secret, 600)
    await (b.db as any).compactRange('a', 'z')
    await a.db.clear(range)
    await a.db.put('tenant/kept', kept)
    for (const { name, directory } of nodes) t.notDeepEqual(filesWith(directory, secret), [], `${name} has the text`)

    const load = { isOn: true, count: 0 }
    const writing = (async () => {
      for (; load.isOn; load.count++) await b.db.batch([`other/${load.count}`, 'tenant/hot'].map(key => ({ type: 'put', key, value: 'x' })))
    })()
    const report = await a.replicator.erase(range)
    load.isOn = false
    await writing
    t.deepEqual(report.nodes.map(({ name, done, why }) => [name, done, why]), nodes.map(({ name }) => [name, true, '']))
    t.deepEqual([report.complete, report.remaining], [true, []])
    for (const { name, directory } of nodes) t.deepEqual(filesWith(directory, secret), [], `${name} has lost the text`)

    await c.db.close()
    const again = start('c')
    await again.replicator.ready()
    t.equal(await again.db.get('tenant/kept'), kept)
    t.equal((await again.db.keys({ gte: 'other/', lt: 'other0' }).all()).length, load.count, 'no write is lost')
    t.ok((await again.replicator.erase(range)).complete, 'it can be repeated')
  })
}

test('an absent member is reported, returns by a snapshot transfer, and is erased by the next call', { timeout }, async t => {
  const { a, c, start } = await cluster(t, { store: 'disk', minConsensus: 1, failureTimeoutMs: 400 })
  const secret = newSecret()
  await fill(a.db, secret)
  await c.db.close()
  await a.db.clear(range)
  const report = await a.replicator.erase(range)
  t.deepEqual([report.complete, ...report.nodes.map(({ why }) => why)], [false, '', '', 'It is not connected'])

  const [back, observer] = [start('c'), start('o', { role: 'observer', minConsensus: undefined })]
  await Promise.all([back.replicator.ready(), observer.replicator.ready()])
  t.deepEqual(await back.db.keys(range).all(), [])
  const { nodes } = await a.replicator.erase(range)
  t.deepEqual(nodes.map(({ role, why }) => role + why), ['member', 'member', 'member', 'observer'])
  for (const { directory } of [back, observer]) t.deepEqual(filesWith(directory, secret), [])
  t.equal(await errorCode(observer.replicator.erase(range)), 'LEVEL_NOT_SUPPORTED')
})

for (const [reader, why] of [['snapshot', /open snapshot/], ['iterator', /open iterator/]] as const) {
  test(`a node is not done while an old ${reader} is open`, { timeout }, async t => {
    const { db, replicator, directory } = await single(t)
    const secret = newSecret()
    await fill(db, secret)
    await db.compactRange('a', 'z')
    const open = db[reader]()
    if ('next' in open) await open.next()
    await db.clear(range)
    t.match((await replicator.erase({ ...range, waitMs: 100 })).nodes[0]?.why ?? '', why)
    t.notDeepEqual(filesWith(directory, secret), [])
    await open.close()
    t.ok((await replicator.erase(range)).complete)
    t.deepEqual(filesWith(directory, secret), [], 'the deepest level is rewritten too')
  })
}

for (const others of [[], ['tenant/0', 'tenant/2']]) {
  test(`an overwritten value is erased from a deepest table with ${others.length} other keys`, { timeout }, async t => {
    const directory = await tempDirectory(t)
    const db = new ClassicLevel(directory, { compression: false })
    const secret = newSecret()
    await db.put('tenant/1', secret)
    await db.put('tenant/1', 'new')
    for (const key of others) await db.put(key, 'v')
    await db.compactRange('zz', 'zz')
    const replicator = Replicator(db, { minConsensus: 0 })
    defer(t, () => db.close())
    t.ok((await replicator.erase({ ...range, waitMs: 2000 })).complete)
    t.deepEqual([filesWith(directory, secret), await db.get('tenant/1')], [[], 'new'])
  })
}

test('a node whose disk is nearly full is reported, and goes on', { timeout }, async t => {
  const { a, b } = await cluster(t, { store: 'disk' })
  await a.db.put('key', 'value')
  await a.db.del('key')
  const statfs = mock.method(fs, 'statfs', async (path: string) =>
    ({ bavail: path === b.directory ? 10 * 2 ** 20 : 2 ** 30, blocks: 2 ** 30, bsize: 1 }))
  defer(t, () => { statfs.mock.restore() })
  const { complete, nodes } = await a.replicator.erase({ waitMs: 1000 })
  t.deepEqual([complete, nodes[1]?.why, b.replicator.status], [false, 'Its disk has less than 64 MiB free', 'ready'])
  statfs.mock.restore()
  t.ok((await a.replicator.erase()).complete)
})

test('the records of repairs are erased, and set-aside data are reported', { timeout }, async t => {
  const { db, replicator, directory } = await single(t, { name: 'a' })
  const [secret, other] = [newSecret(), newSecret()]
  const entries = Object.entries({ 'tenant/1': secret, other }).map(([key, value]) => [Buffer.from(key), Buffer.from(value)] as const)
  const value = encodeOverwritten({ at: 1, entries })
  await kernelParts.get(db)?.runner.interception.store.batch([{ type: 'put', key: overwrittenKey(0), value }], { sync: true })
  const where = join(directory, 'autopilot', 'damaged')
  mkdirSync(where, { recursive: true })
  writeFileSync(join(where, '000005.ldb'), '')
  t.deepEqual((await replicator.erase(range)).remaining, [{ kind: 'set-aside', where, node: 'a' }])
  t.deepEqual([filesWith(directory, secret).length, filesWith(directory, other).length], [0, 1])
})

test('an archive gets its writes first, and a feed that is behind gets the state again', { timeout }, async t => {
  const { db, replicator } = await single(t)
  const folder = await tempDirectory(t)
  const errors: Error[] = []
  const backup = archive(replicator, folder, { delayMs: 600_000, onError: error => { errors.push(error) } })
  defer(t, () => backup.close())
  await db.put('first', '1')
  await backup.flush()
  const feed = replicator.changes()
  const { position: since } = (await feed.next()).value
  await feed.return?.()
  await fill(db, newSecret(), 10)
  await backup.checkpoint('before')
  await db.clear(range)
  const { complete, remaining } = await replicator.erase(range)
  t.deepEqual([complete, remaining.map(({ kind }) => kind)], [true, ['archive']])
  await db.put('last', '1')
  await backup.flush()
  const target = new MemoryLevel()
  await restore({ folder, into: target, to: 'before' })
  t.deepEqual([(await target.keys(range).all()).length, errors], [10, []], 'the archive has no gap')
  const resumed = replicator.changes({ since })
  t.ok('entries' in (await resumed.next()).value, 'the feed gives the state')
  await resumed.return?.()
})

test('the records of an exchange lose a value whose deletion it has seen', { timeout }, async t => {
  const { db, replicator, directory } = await single(t)
  const site = exchange(replicator, { db: replicator.db, name: 'sites', folder: await tempDirectory(t) })
  defer(t, () => site.close())
  const secret = newSecret()
  await fill(db, secret, 20)
  await site.flush()
  await db.clear(range)
  await site.flush()
  const { complete, remaining } = await replicator.erase(range)
  t.deepEqual([complete, remaining.map(({ kind, where }) => `${kind} ${where}`)], [true, ['exchange sites']])
  t.deepEqual(filesWith(directory, secret), [])
})

test('each member lists the exchanges that it stores, until they are purged', { timeout }, async t => {
  const { a, b } = await cluster(t)
  const names = ['büro', 'x'.repeat(256)]
  const start = (name: string, i: number) => exchange(a.replicator, { name, db: a.db.sublevel(`part${i}`) })
  for (const site of names.map(start)) {
    await site.flush()
    await site.close()
  }
  const listed = async () => (await b.replicator.erase(range)).remaining.map(({ kind, node, where }) => `${kind} ${node} ${where}`)
  t.deepEqual((await listed()).sort(), ['a', 'b', 'c'].flatMap(node => names.map(name => `exchange ${node} ${name}`)))
  for (const site of names.map(start)) await site.purge()
  t.deepEqual(await listed(), [])
})

test('a replicated sublevel is erased, and a store in memory is done', { timeout }, async t => {
  const directory = await tempDirectory(t)
  const secret = newSecret()
  for (const root of [new ClassicLevel(directory, { compression: false }), new MemoryLevel()] as any[]) {
    const db = root.sublevel('replicated')
    const replicator = Replicator(db, { minConsensus: 0 })
    defer(t, () => replicator.close().then(() => root.close()))
    await fill(db, secret, 20)
    await db.clear(range)
    t.ok((await replicator.erase()).complete)
  }
  t.deepEqual(filesWith(directory, secret), [])
})

test("the manual's procedure, and wrong options", { timeout }, async t => {
  const { db, replicator, directory } = await single(t)
  const secret = newSecret()
  await db.sublevel('acme').put('note', secret)
  t.ok(await manual('docs/erasure.md').run('erase', { db, replicator }, 'complete'))
  t.deepEqual(filesWith(directory, secret), [])
  t.equal(await errorCode(replicator.erase({ gte: 'b', lt: 'a' })), 'RangeError')
  t.equal(await errorCode(replicator.erase({ prefix: 'a' } as object)), 'TypeError')
  t.equal(await errorCode(replicator.erase({ signal: AbortSignal.abort() })), 'LEVEL_ABORTED')
  await replicator.close()
  t.equal(await errorCode(replicator.erase(range)), 'LEVEL_REPLICATOR_CLOSED')
})

test('the command asks, reports, and refuses an unclear range', { timeout }, async t => {
  const [{ db, replicator, node }, desk] = [await startNode(t, { minConsensus: 0 }), await deskOf(t)]
  await db.put('tenant/1', 'v')
  for (const wrong of ['--yes', '--all --prefix a --yes', '--prefix tenant/']) {
    t.equal((await desk.run(`erase ${node} ${wrong}`)).code, 2, wrong)
  }
  t.equal(replicator.stats().logStart, 1, 'nothing is truncated yet')
  const { code, stdout } = await desk.run(`erase ${node} --prefix tenant/ --yes`)
  t.match(stdout, /a +member +yes[^]*All nodes are done/)
  t.deepEqual([code, replicator.stats().logStart > 1, await db.get('tenant/1')], [0, true, 'v'])
})

test('a witness and an observer of a part are done too', { timeout }, async t => {
  const scene = new Scene(Replicator as any, casts.writing, await tempDirectory(t))
  defer(t, () => scene.closeAll())
  const [a] = await scene.startAll() as any[]
  const secret = newSecret()
  const lists = a.db.sublevel('lists')
  await fill(lists, secret, 20)
  await lists.clear()
  const { nodes } = await a.erase({ sublevel: lists })
  t.deepEqual(nodes.map(({ role, why }: any) => role + why), ['member', 'member', 'observer', 'observer', 'witness'])
  t.deepEqual(filesWith(scene.directory, secret), [])
})

test('the report lists an observer that only another member knows', { timeout }, async t => {
  const { a, b, c, board, start } = await cluster(t)
  for (const { port } of [a, c]) {
    board.refuse(4, port)
    board.refuse(port, 4)
  }
  const observer = start('o', { role: 'observer' })
  await observer.replicator.ready()
  const remaining = [{ kind: 'observer', where: '', node: 'b' }]
  t.deepEqual((await a.replicator.erase(range)).remaining, remaining, 'while it is connected to that member')
  t.deepEqual((await b.replicator.erase(range)).remaining, [], 'not if the erasure reaches it')
  await observer.db.close()
  for (const { replicator } of [c, b]) t.deepEqual((await replicator.erase(range)).remaining, remaining, 'once gone')
})

test('a connected observer without a name does not hide an absent one', { timeout }, async t => {
  const { a, start } = await cluster(t)
  const observers = [start('', { role: 'observer' }), start('', { role: 'observer' })]
  for (const { replicator } of observers) await replicator.ready()
  await observers[1]!.db.close()
  await eventually(() => a.replicator.stats().peers.filter(({ observer, connected }) => observer && connected).length === 1)
  const { nodes, remaining } = await a.replicator.erase(range)
  t.deepEqual(nodes.filter(({ role }) => role === 'observer').map(({ done }) => done), [true])
  t.ok(remaining.some(({ kind }) => kind === 'observer'))
})
