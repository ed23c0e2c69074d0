/** The warnings about options and calls that would otherwise lose data, or expose it, without a word. */
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import test from 'tape'
import type { ReplicatorOptions } from '../../../index.ts'
import { Replicator } from '../../../index.ts'
import { connect } from '../../../lib/add-ons/client/index.ts'
import type { StreamOptions } from '../../../lib/add-ons/live/index.ts'
import { live } from '../../../lib/add-ons/live/index.ts'
import { versioned } from '../../../lib/add-ons/schema.ts'
import { serve } from '../../../lib/add-ons/serve/index.ts'
import { cluster, defer, manual } from '../../support/toolkit.ts'

const timeout = 60_000
const secret = 'the secret of this test'

/** Keeps the warnings that are no events of the protocol. */
function record () {
  const warnings: string[] = []
  const warn = (text: string): void => { if (!text.endsWith('}')) warnings.push(text.replace(/^quorum-level.*?: /, '')) }
  return { warnings, logger: { debug () {}, info () {}, warn, error: warn } }
}

function start (t: Test, options: ReplicatorOptions = {}) {
  const { warnings, logger } = record()
  const db = new MemoryLevel()
  const replicator = Replicator(db, { ...options, logger })
  defer(t, () => db.close())
  return { db, replicator, warnings }
}

test('a node refuses to store an older version only because it has not joined', { timeout }, async (t) => {
  const versions = { 1: {}, 2: { up: (old: object) => ({ ...old, phone: null }), down: ({ phone, ...old }: any) => old } }
  async function refusalsOf (nodes: Awaited<ReturnType<typeof cluster>>, name: string, options: ReplicatorOptions, isAwaited: boolean, given: object = versions) {
    const { db, replicator } = nodes.start(name, { role: 'observer', ...options })
    const people = db.sublevel<string, object>('people', { valueEncoding: versioned(replicator, given as typeof versions) })
    if (isAwaited) await replicator.ready()
    const error = await people.put(name, { phone: '555' }).catch((error: Error) => error)
    await replicator.ready()
    t.equal(await people.get(name) === undefined, error !== undefined, `${name} stores its value, or rejects`)
    return error === undefined ? [] : [/has not joined yet.*await ready\(\)/.test(error.message)]
  }
  const [risen, upgrading] = [await cluster(t, { schema: 2 }), await cluster(t)]
  t.deepEqual(await refusalsOf(risen, 'observer', {}, false), [true])
  t.deepEqual(await refusalsOf(risen, 'member', { role: 'member' }, false), [true])
  t.deepEqual(await refusalsOf(risen, 'ready', {}, true), [])
  t.deepEqual(await refusalsOf(risen, 'oldest', { schema: { newest: 2, oldest: 2 } }, false), [])
  t.deepEqual(await refusalsOf(risen, 'unchanged', {}, false, { 1: {} }), [])
  t.deepEqual(await refusalsOf(upgrading, 'upgraded', { schema: 2 }, true), [], 'the members hold the schema back')
  t.deepEqual(await refusalsOf(upgrading, 'prepared', {}, false), [], 'its own option does')

  const { db, replicator: r, warnings } = start(t, { schema: 2 })
  const people = await manual('docs/table-changes.md').run<any>('versions', { db, r, versioned }, 'people')
  await r.ready()
  await people.put('ada', { first: 'Ada', last: 'Lovelace' })
  t.deepEqual(warnings, [], 'the manual')
})

test("sync: true gets one warning with durability: 'memory', in each way to write", { timeout }, async (t) => {
  type Node = ReturnType<typeof start>
  const writes: Array<(node: Node, options: object) => Promise<unknown>> = [
    ({ db }, options) => db.put('a', '1', options),
    ({ db }, options) => db.del('a', options),
    ({ db }, options) => db.sublevel('s').batch([{ type: 'put', key: 'a', value: '1' }], options),
    ({ db }, options) => db.batch().put('a', '1').write(options),
    ({ db }, options) => db.put('a', '1').then(() => db.clear(options)),
    ({ db }, options) => db.put('a', '1', { ...options, keepTtl: true }),
    ({ replicator }, options) => replicator.put('a', '1', options),
    ({ replicator }, options) => replicator.transaction(async tx => { void tx.put('a', '1', options) })
  ]
  const warning = "The option 'sync' of a write has no effect: to fsync writes, set durability: 'disk'"
  for (const write of writes) {
    const [memory, disk] = [start(t, { durability: 'memory' }), start(t)]
    await Promise.all([memory.db.open(), disk.db.open()])
    for (const options of [{}, { sync: false }]) await write(memory, options)
    t.deepEqual(memory.warnings, [])
    for (const node of [memory, memory, disk]) await write(node, { sync: true })
    t.deepEqual([memory.warnings, disk.warnings], [[warning], []], String(write))
  }
  const { warnings, logger } = record()
  await (await cluster(t)).start('d', { role: 'observer', durability: 'memory', logger }).db.put('a', '1', { sync: true } as object)
  t.deepEqual(warnings, [], 'the members sync the write of an observer')
})

test('a hook gets no sync from a conditional write', { timeout }, async (t) => {
  const { db, replicator, warnings } = start(t, { durability: 'memory' })
  const seen: boolean[] = []
  db.hooks.prewrite.add(operation => { seen.push('sync' in operation) })
  await replicator.batch([{ type: 'put', key: 'a', value: '1' }], { sync: true } as object)
  await replicator.del('a', { sync: true } as object)
  t.deepEqual([seen, warnings.length], [[false, false], 1])
})

test('a live copy whose range has its session is refused, on a node and on a client', { timeout }, async (t) => {
  const node = start(t, { secret: 'the secret of the members' })
  serve(node.replicator, { clients: [{ secret }] })
  const { warnings, logger } = record()
  const client = connect({ secret, transport: () => node.replicator.createServer(), logger, timeoutMs: timeout })
  defer(t, () => client.close())
  for (const [source, db, logged] of [[node.replicator, node.db, node.warnings], [client, client, warnings]] as Array<[any, any, string[]]>) {
    const [sessions, nested] = [db.sublevel('sessions'), db.sublevel(['app', 'sessions'])]
    for (const each of [db, sessions, nested]) await each.put('id', '{}')
    const ask = async (streams: ReturnType<typeof live>, options: Omit<StreamOptions, 'user'>): Promise<void> => {
      t.equal((await streams.response(new Request('http://127.0.0.1/', { method: 'HEAD' }), { user: 'ann', ...options })).status, 200)
    }
    const streams = live(source, { secret })
    await ask(streams, { db })
    await ask(streams, { db: db.sublevel('todos'), session: { db: sessions, key: 'id' } })
    await ask(streams, { db: db.sublevel('session'), session: { db: sessions, key: 'id' } })
    await ask(streams, { db, gte: 'todos/', lt: 'todos0', session: { db, key: 'id' } })
    await ask(streams, { db, gte: 'a', session: { db: sessions, key: 'id' } })
    for (const options of [{ db, session: { db: sessions, key: 'id' } }, { db: db.sublevel('app'), session: { db: nested, key: 'id' } }, { db, session: { db, key: 'id' } }]) {
      t.match(await ask(streams, options).then(String, String), /^TypeError: .*include its 'session'.*stream a sublevel/)
    }
    t.deepEqual(logged, [])
  }
})
