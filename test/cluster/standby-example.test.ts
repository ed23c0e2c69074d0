/** The demo, the broker and the adapters of examples/standby. */
import { execFile } from 'node:child_process'
import { createRequire } from 'node:module'
import { join } from 'node:path'
import { mock } from 'node:test'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { freePorts } from '../../examples/cluster/free-ports.ts'
import { Replicator } from '../../index.ts'
import { runActive } from '../../lib/add-ons/lock/index.ts'
import { npmEnvironment } from '../support/from-npm.ts'
import { standbyProject, testedLibraries } from '../support/standby/project.ts'
import { defer, errorCode, eventually, manual, tempDirectory } from '../support/toolkit.ts'

const timeout = 300_000
const project = standbyProject(testedLibraries)
const library = createRequire(join(project, 'package.json'))
const example = (file: string): Promise<any> => import(pathToFileURL(join(project, file)).href)

test('npm run standby shows two takeovers', { timeout }, async t => {
  const { stdout } = await promisify(execFile)(process.execPath, ['--import', 'tsx', 'scripts/standby.ts'], { timeout, env: npmEnvironment() })
  t.equal(stdout.match(/publishing continues/g)?.length, 2)
  t.match(stdout, /has received all \d{2,} acknowledged messages/)
})

test('the broker delivers a QoS 2 message, whichever of its writes ends the term', { timeout }, async t => {
  const { serveMqtt } = await example('broker.js')
  for (const fatal of ['put incoming:', 'put outgoing:', 'del incoming:']) {
    const address = { host: '127.0.0.1', port: (await freePorts(1))[0] }
    const [first, second, db] = [new AbortController(), new AbortController(), new MemoryLevel()]
    const failing = db.sublevel('broker')
    failing.hooks.prewrite.add(({ type, key }: { type: string, key: string }) => {
      if (`${type} ${key}`.startsWith(fatal)) first.abort()
      first.signal.throwIfAborted()
    })
    // The token falls, as it can after a restore.
    const serving = serveMqtt(first.signal, { token: 2, open: () => failing }, address)
      .then(() => serveMqtt(second.signal, { token: 1, open: () => db.sublevel('broker') }, address))
    defer(t, () => { first.abort(); second.abort(); return serving })
    function connect (clientId: string): any {
      const client = library('mqtt').connect({ ...address, clientId, clean: false, reconnectPeriod: 20 })
      defer(t, () => client.end(true))
      // The client reconnects and retransmits by itself.
      return client.on('error', () => {})
    }

    const [subscriber, publisher] = [connect('subscriber'), connect('publisher')]
    await eventually(() => subscriber.connected)
    await subscriber.subscribeAsync('readings', { qos: 2 })
    await subscriber.endAsync()
    for (const text of ['interrupted', 'last']) await publisher.publishAsync('readings', text, { qos: 2 })
    const received = new Set<string>()
    connect('subscriber').on('message', (_: string, payload: Buffer) => received.add(String(payload)))
    await eventually(() => received.has('last'))
    t.same([first.signal.aborted, ...received], [true, 'interrupted', 'last'], fatal)
  }
})

test('the broker keeps its queue in order after a restore lowers the token, and with a clock that is behind', { timeout }, async t => {
  const { serveMqtt } = await example('broker.js')
  const [db, address] = [new MemoryLevel(), { host: '127.0.0.1', port: (await freePorts(1))[0] }]
  const received: string[] = []
  const steps: Array<[token: number, clientId: string, use: (client: any) => Promise<unknown>]> = [
    [8, 'subscriber', client => client.subscribeAsync('readings', { qos: 2 })],
    [9, 'publisher', client => client.publishAsync('readings', 'first', { qos: 2 })],
    [9, 'publisher', client => client.publishAsync('readings', 'second', { qos: 2 })],
    [3, 'publisher', client => client.publishAsync('readings', 'last', { qos: 2 })],
    [4, 'subscriber', () => eventually(() => received.length === 3)]
  ]
  for (const [i, [token, clientId, use]] of steps.entries()) {
    const stop = new AbortController()
    const now = Date.now
    const clock = mock.method(Date, 'now', () => now() - i * 3_600_000)
    const serving = serveMqtt(stop.signal, { token, open: () => db }, address)
    // The client reconnects until the broker listens.
    const client = library('mqtt').connect({ ...address, clientId, clean: false, reconnectPeriod: 20 }).on('error', () => {})
    client.on('message', (_: string, payload: Buffer) => received.push(String(payload)))
    await new Promise(resolve => client.once('connect', resolve))
    clock.mock.restore()
    await use(client).finally(async () => {
      await client.endAsync()
      stop.abort()
      await serving
    })
  }
  t.same(received, ['first', 'second', 'last'])
})

test('levelup gives the same results on the adapter as level 6 gave on that directory', { timeout }, async t => {
  // PouchDB brings these packages.
  const [level, levelup, encode] = ['level', 'levelup', 'encoding-down'].map(name => createRequire(library.resolve('pouchdb'))(name))
  const lower = [{}, { gt: 'b' }, { gte: 'b' }, { gte: '' }, { start: 'b' }, { start: 'dd' }]
  const upper = [{}, { lt: 'e' }, { lte: 'e' }, { lt: '' }, { end: 'b' }, { end: 'dd' }]
  const ranges = lower.flatMap(from => upper.flatMap(to => [{}, { reverse: true }, { limit: 2 }].map(rest => ({ ...from, ...to, ...rest }))))

  async function observe (db: any): Promise<unknown[]> {
    await db.batch([...'abcdefgxyz'].map(key => ({ type: 'put', key, value: { key } })))
    await db.batch().del('c').put('é', 1).write()
    await db.del('g')
    await db.clear({ gt: 'x', lte: 'z' })
    const seen = [await db.get('old'), await db.get('é', { valueEncoding: 'binary' }), await errorCode(db.get('c'))]
    for (const range of ranges) {
      const entries = []
      for await (const { key, value } of db.createReadStream(range)) entries.push([key, value])
      seen.push(JSON.stringify([range, entries]))
    }
    const iterator = db.iterator()
    iterator.seek('c')
    seen.push(await promisify(iterator.next).call(iterator))
    await db.close()
    return seen
  }

  const directory = await tempDirectory(t)
  const before = level(directory, { valueEncoding: 'json' })
  await before.put('old', ['from before'])
  const expected = await observe(before)
  t.throws(() => Replicator(before), /levelup.*classic-level.*existing-programs/, 'Replicator() advises a user of levelup')

  const replicator = Replicator(new ClassicLevel(directory))
  defer(t, () => replicator.db.close())
  await replicator.db.clear({ lt: 'old' })
  await runActive(replicator, 'test', async (_, term) => {
    const scope = { term, levelup, encode, ...await example('leveldown.js') }
    const seen = await observe(await manual('examples/standby/README.md').run('levelup', scope, 'db'))
    for (const [i, result] of expected.entries()) t.same(seen[i], result)
  })
})

test("PouchDB's views work in a later term, and destroy() deletes only its own database", { timeout }, async t => {
  const { pouchOf } = await example('pouch.js')
  const replicator = Replicator(new MemoryLevel())
  defer(t, () => replicator.db.close())
  const inTerm = (name: string, use: (db: any) => Promise<unknown>): Promise<unknown> =>
    runActive(replicator, 'test', (_, term) => use(new (pouchOf(term, 'shop'))(name)))
  const add = (name: string, _id: string): Promise<unknown> => inTerm(name, async db => {
    await db.bulkDocs([
      { _id, _attachments: { file: { content_type: 'text/plain', data: btoa(_id) } } },
      { _id: '_design/ids', views: { ids: { map: 'function (doc) { emit(doc._id) }' } } }
    ])
    const { rows } = await db.query('ids', { descending: true })
    const texts = await Promise.all(rows.map(async ({ key }: { key: string }) => String(await db.getAttachment(key, 'file'))))
    await db.close()
    return texts
  })

  const other = 'mes cafés!'
  t.same([await add('shop', 'a'), await add(other, 'x'), await add('shop', 'b')], [['a'], ['x'], ['b', 'a']])
  await inTerm('shop', db => db.destroy())
  t.same([await add('shop', 'c'), await add(other, 'y')], [['c'], ['y', 'x']])
  for (const name of [other, 'shop']) await inTerm(name, db => db.destroy())
  t.same(await replicator.db.keys().all(), [], 'no key of a document, attachment or view remains')
})
