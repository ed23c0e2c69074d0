/** The parts of `quorum-level run` that need no process. `cluster/run` has the tests with real programs. */
import { existsSync, mkdirSync, readdirSync, renameSync } from 'node:fs'
import { join } from 'node:path'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { FencedDatabase } from '../../../lib/add-ons/lock/fenced-database.ts'
import { WRITE_ENCODED } from '../../../lib/add-ons/lock/fenced-database.ts'
import type { AnyLevel } from '../../../lib/base/any-level.ts'
import { BYTES, catalogKeys, componentsOf, nameIn } from '../../../lib/run/catalog.ts'
import { boundsOf, Cursors } from '../../../lib/run/iterator.ts'
import { completePlaceholders, contentsOf, retireDatabase } from '../../../lib/run/placeholder.ts'
import { classicRange } from '../../../lib/run/preload/ranges.ts'
import type { Item } from '../../../lib/run/protocol.ts'
import { calls, decodeFrame, encodeFrame, forms, frameSplitter } from '../../../lib/run/protocol.ts'
import { Snapshots } from '../../../lib/run/snapshots.ts'
import { encodeOperations } from '../../../lib/wire/operations.ts'
import { Random } from '../../support/check/random.ts'
import { fill } from '../../support/program/machines.ts'
import { adopted, DB, ID, openSession } from '../../support/program/session.ts'
import { runCommand } from '../../support/run-command.ts'
import { searchSeeds } from '../../support/tier.ts'
import { defer, eventually, tempDirectory } from '../../support/toolkit.ts'

const timeout = 60_000

test('frames survive any cuts of the stream', { timeout }, async t => {
  const sent: Item[][] = [[], [undefined, 1.5, true, '€', new Uint8Array(0)], [Buffer.alloc(300, 1), -1]]
  const stream = Buffer.concat(sent.map((items, id) => encodeFrame(calls.get, id, items)))
  for (const size of [1, 2, 8, 9, 10, 100, stream.length]) {
    const received: unknown[] = []
    const receive = frameSplitter(frame => received.push(decodeFrame(frame).items))
    for (let at = 0; at < stream.length; at += size) receive(stream.subarray(at, at + size))
    t.same(received, [[], [undefined, 1.5, 1, Buffer.from('€'), Buffer.alloc(0)], [Buffer.alloc(300, 1), -1]])
  }
})

test('calls that nobody awaits give the results of calls in turn', { timeout }, async t => {
  const { call, scan, shared } = await openSession(t)
  const [model, keys] = [new Map<string, string>(), [...'abcdef']]
  for (const seed of searchSeeds(30, 3)) {
    const random = new Random(seed)
    const [results, expected] = [[] as Array<Promise<unknown>>, [] as unknown[]]
    for (let step = 0; step < 60; step++) {
      const [key, kind] = [random.pick(keys), random.pick(['put', 'put', 'put', 'del', 'get', 'getMany', 'clear', 'iterate', 'turn'])]
      const range = { gte: key, lte: random.pick([key, key, 'd', 'z']) }
      const covers = (one: string): boolean => one >= range.gte && one <= range.lte
      if (kind === 'put' || kind === 'del') {
        const value = kind === 'put' ? `${seed}.${step}` : undefined
        void call(calls.write, DB, key, value)
        if (value === undefined) model.delete(key)
        else model.set(key, value)
      } else if (kind === 'get' || kind === 'getMany') {
        const wanted = kind === 'get' ? [key] : Array.from({ length: 40 }, () => random.pick(keys))
        results.push(call(calls.get, DB, undefined, ...wanted))
        expected.push(wanted.map(one => String(model.get(one))))
      } else if (kind === 'clear') {
        void call(calls.clear, DB, undefined, ...classicRange(range).items)
        for (const one of keys.filter(covers)) model.delete(one)
      } else if (kind === 'iterate') {
        results.push(scan(range))
        expected.push([...model].filter(([one]) => covers(one)).sort().flat().join(''))
      } else {
        await nextTurn()
      }
    }
    t.same(await Promise.all(results), expected, `seed ${seed}`)
  }
  t.equal(shared.failure, null)
})

test('reads of other keys pass a clear(), and the writes that wait for it', { timeout }, async t => {
  const { call, scan, db } = await openSession(t)
  await call(calls.write, DB, 'a', '1', 'c1', '2', 'w', '3')
  const fenced = db as FencedDatabase<unknown, unknown>
  const [write, gate] = [fenced[WRITE_ENCODED].bind(db), { isOpen: false }]
  fenced[WRITE_ENCODED] = operations => eventually(() => gate.isOpen).then(() => write(operations))
  const answered: string[] = []
  const waiting = Object.entries({
    clear: call(calls.clear, DB, undefined, ...classicRange({ gte: 'c', lt: 'd' }).items),
    cleared: call(calls.get, DB, undefined, 'c1'),
    write: call(calls.write, DB, 'w', '4', 'c2', '5'),
    written: call(calls.get, DB, undefined, 'w'),
    all: scan({})
  }).map(([name, reply]) => reply.finally(() => answered.push(name)))
  t.same(await Promise.all([call(calls.get, DB, undefined, 'a'), scan({ lt: 'b' })]), [['1'], 'a1'])
  t.same(answered, [])
  gate.isOpen = true
  t.same(await Promise.all(waiting), [[], ['undefined'], [], ['4'], 'a1c25w4'])
})

test('a clear() of several writes deletes what LevelDB deletes', { timeout }, async t => {
  const { call, root, shared } = await openSession(t)
  const [plain, stored] = [new ClassicLevel<Buffer, Buffer>(await tempDirectory(t), BYTES), root.sublevel('dbs/a', BYTES)]
  defer(t, () => plain.close())
  for (const seed of searchSeeds(20, 4)) {
    const random = new Random(seed)
    // About 130 keys fill a write. Some seeds have only text, and others also bytes that are not UTF-8.
    const endings = [Buffer.from('a'), Buffer.from('€'), Buffer.from('\ufffd'), Buffer.of(0xff)].slice(0, 1 + seed % 4)
    const anyKey = (): Buffer => Buffer.concat([Buffer.from(String(random.integer(0, 999)).padStart(1000)), random.pick(endings)])
    const puts = Array.from({ length: 600 }, () => ({ type: 'put' as const, key: anyKey(), value: Buffer.alloc(0) }))
    await Promise.all([plain.batch(puts), call(calls.write, DB, ...puts.flatMap(({ key }) => [key, '']))])
    const [lower, upper] = [anyKey(), anyKey()].sort(Buffer.compare)
    const range = {
      ...random.pick([{}, { gt: lower }, { gte: lower }]),
      ...random.pick([{}, { lt: upper }, { lte: upper }]),
      reverse: random.pick([true, false]),
      limit: random.pick([-1, random.integer(100, 500)])
    }
    await Promise.all([plain.clear(range), call(calls.clear, DB, undefined, ...classicRange(range).items)])
    const [found, expected] = await Promise.all([stored.keys().all(), plain.keys().all()])
    t.ok(Buffer.concat(found as unknown as Buffer[]).equals(Buffer.concat(expected)), `seed ${seed}: ${found.length} keys of ${expected.length}`)
  }
  t.equal(shared.failure, null)
})

test('a write that the node refuses gets an error, and has no effect', { timeout }, async t => {
  const { call, shared, root } = await openSession(t, { writeBytesMax: 1000 })
  const codes: unknown[] = []
  for (const items of [['before', ''], ['a', '', 'b', 'v'.repeat(1000)], ['after', '']]) {
    void call(calls.write, DB, ...items).then(([, code]) => codes.push(code))
  }
  await eventually(() => codes.length === 3 || shared.failure !== null)
  t.equal(shared.failure, null, 'the program goes on')
  t.same(codes.filter(Boolean), ['LEVEL_TOO_LARGE'])
  t.same(await root.sublevel('dbs/a').keys().all(), ['after', 'before'])
})

test('a machine that is cut off answers no read', { timeout }, async t => {
  const { call, shared, cutOff } = await openSession(t, { readTimeoutMs: 200 })
  const { items } = classicRange({})
  await call(calls.snapshot, DB, 2, undefined, ...items)
  await cutOff()
  const answered: string[] = []
  for (const name of ['get', 'another get']) void call(calls.get, DB, undefined, 'k').then(() => answered.push(name))
  void call(calls.page, DB, 2, ...items, forms.bytes, forms.bytes, 0).then(() => answered.push('page'))
  void call(calls.get, DB, 2, 'k').then(() => answered.push('a get from a snapshot'))
  await eventually(() => shared.failure)
  t.same(answered, [])
})

test('a get from a snapshot waits, since getSync() can fail there', { timeout }, async t => {
  const { call, root } = await openSession(t)
  await call(calls.write, DB, 'k', 'old')
  await call(calls.snapshot, DB, 2, undefined, ...classicRange({}).items)
  await call(calls.write, DB, 'k', 'new')
  root.getSync = () => { throw Object.assign(new Error('a split key'), { code: 'LEVEL_INCOMPLETE' }) }
  t.same(await call(calls.get, DB, 2, 'k'), ['old'])
})

test('a read outlasts the closing of its snapshot', { timeout }, async t => {
  const { call, shared } = await openSession(t)
  await call(calls.write, DB, 'k', 'v')
  for (const [type, found] of [[calls.get, 'v'], [calls.has, '1']] as const) {
    void call(calls.snapshot, DB, 2, undefined, ...classicRange({}).items)
    const [read] = await Promise.all([call(type, DB, 2, ...Array(400).fill('k')), call(calls.close, DB, 2)])
    t.same(read, Array(400).fill(found))
  }
  t.equal(shared.failure, null)
})

test('snapshots are shared until the next write, and count the unapplied writes that they retain', { timeout }, async t => {
  const db: AnyLevel = new MemoryLevel(BYTES)
  await db.open()
  const body = encodeOperations([{ type: 'put', key: Buffer.from('k'), value: Buffer.alloc(150_000) }])
  const unapplied = [{ entries: [{ kind: 'write', body }] }] as never
  for (const [isApplied, expected] of [[true, 50], [false, 2]] as const) {
    const node = { visibleLog: { position: 0, unapplied } }
    const snapshots = new Snapshots(db, node, 300_000)
    let position = 0
    try {
      for (; position < 50; position++) {
        node.visibleLog = { position, unapplied }
        const shared = snapshots.hold()
        if (position === 0) t.equal(snapshots.hold(), shared)
        if (isApplied) node.visibleLog = { position, unapplied: [] as never }
        snapshots.beforeWrite()
      }
    } catch (error) {
      t.match(String(error), /open iterators and snapshots take/)
    }
    t.equal(position, expected)
  }
  const snapshots = new Snapshots(db, { visibleLog: { position: 1, unapplied } })
  const [below, above, around] = ['aj', 'lz', 'az'].map(([gte = '', lt = '']) => snapshots.hold(undefined, { gte: Buffer.from(gte), lt: Buffer.from(lt) }))
  t.same([below === above, below === around, Number(below?.bytes) < 10_000, Number(around?.bytes) > 150_000], [true, false, true, true])
})

test('a scan continues after a write has replaced its snapshot', { timeout }, async t => {
  const db: AnyLevel = new MemoryLevel(BYTES)
  await db.batch(['!a', '!b', '!c'].map(key => ({ type: 'put', key, value: '' })))
  const body = encodeOperations([{ type: 'put', key: Buffer.from('!c'), value: Buffer.alloc(0) }])
  const node = { visibleLog: { position: 1, unapplied: [{ entries: [{ kind: 'write', body }] }] as never } }
  const [snapshots, cursors, whole] = [new Snapshots(db, node), new Cursors(db), { gte: Buffer.from('!'), lt: Buffer.from('"') }]
  const shared = snapshots.hold()
  const keysAfter = async (gt: string, limit: number): Promise<string> => {
    const bounds = boundsOf(whole, [Buffer.from(gt), 0, undefined, 0, 0, limit, undefined])
    const request = { id: 'scan', prefix: whole.gte, bounds, keys: forms.text, values: forms.none, bytes: 1000 }
    return String((await snapshots.read(shared, snapshot => cursors.page(request, snapshot)))[2])
  }
  t.equal(await keysAfter('', 1), 'a')
  node.visibleLog = { position: 1, unapplied: [] as never }
  snapshots.beforeWrite()
  await db.put('!d', '')
  t.equal(await keysAfter('a', 10), 'bc')
})

test('a conversion that is interrupted after any move is finished by the next', { timeout }, async t => {
  const placeholder = { id: ID, name: 'db' }
  for (let moved = 0; moved <= 3; moved++) {
    const path = await tempDirectory(t)
    const folder = join(path, 'tables-before-adoption')
    await fill(path, { k: 'v' })
    await retireDatabase(path, placeholder)
    const files = readdirSync(path).filter(name => /^\d|^MANIFEST/.test(name))
    mkdirSync(folder)
    for (const name of files.slice(0, moved)) renameSync(join(path, name), join(folder, name))
    await completePlaceholders([{ name: 'db', path, contents: contentsOf(path) as typeof placeholder }])
    t.same(readdirSync(folder).sort(), [...files, 'CURRENT', 'CURRENT.before-adoption'].sort())
    await ClassicLevel.repair(path).catch(() => {})
    t.same(contentsOf(path), placeholder)
  }
})

test('in classic-level, gte takes precedence over gt', { timeout }, async t => {
  const db = new ClassicLevel(await tempDirectory(t))
  defer(t, () => db.close())
  await db.batch([...'abc'].map(key => ({ type: 'put', key, value: '' })))
  for (const options of [{ gt: 'b', gte: 'a' }, { gt: 'a', gte: 'c' }, { lt: 'b', lte: 'c' }, { lt: '' }]) {
    t.same([...'abc'].filter(classicRange(options).admits), await db.keys(options).all())
  }
})

test('if the process dies in destroy(), the directory is whole or gone, and adopted tables stay', { timeout }, async t => {
  const opening = { location: 'a', pid: 1, createIfMissing: true, errorIfExists: false, multithreading: false }
  for (const [diesIn, entries] of [['put', ['k']], ['clear', []], ['del', []]] as const) {
    const db: AnyLevel = new MemoryLevel(BYTES)
    const { folder, prepare } = await adopted(t, db)
    mkdirSync(folder)
    const original = new ClassicLevel(join(folder, 'a'))
    await original.put('k', 'v').then(() => original.close())
    await retireDatabase(join(folder, 'a'), { id: ID, name: 'dbs/a' })
    await db.put(catalogKeys.directory('dbs/a'), 'present')
    await db.sublevel('dbs/a').put('k', 'v')
    const files = readdirSync(join(folder, 'a'))
    const dying = new Proxy(db, {
      get: (target: any, name) => name === diesIn ? () => Promise.reject(new Error('dies')) : target[name].bind(target)
    })
    t.equal(await (await prepare(dying)).destroy('dbs/a', 'a', 1).catch(({ message }) => message), 'dies')
    const next = await prepare(db)
    t.same(readdirSync(join(folder, 'a')), files)
    await next.open('dbs/a', opening)
    t.same(await db.sublevel('dbs/a').keys().all(), entries, `it dies in ${diesIn}()`)
    t.same(contentsOf(join(folder, 'a')), { id: ID, name: 'dbs/a' })
  }
})

test('any path in a folder has a name that a sublevel can have, and no name leaves the folder', { timeout }, async t => {
  for (const path of ['a', 'a b/"c"!', '100%/%41', 'größe/😀']) {
    t.match(nameIn('dbs', path), /^[#-~]+$/)
    t.same(componentsOf(nameIn('dbs', path)), ['dbs', ...path.split('/')])
  }
  for (const name of ['dbs/..', 'dbs/%2E%2E/a', 'dbs//a', 'dbs/..%2Fa']) t.throws(() => componentsOf(name), /no directory's name/)
})

test('mistakes on the command line are refused, and change nothing', { timeout }, async t => {
  const home = await tempDirectory(t)
  for (const [line, message] of [
    ['adopt @node', /Declare the program's directories/],
    ['adopt @node --level @a/db --level @b/db', /Two paths have the name 'db'/],
    ['adopt @node --level x=@db --local @db', /declared twice/],
    ['adopt @node --level @größe', /cannot be the name of a directory.*NAME=PATH/],
    ['adopt @node --level quorum-level.run=@db', /cannot be the name/],
    ['adopt @node --level db=', /is a variable not set/],
    ['adopt @dbs/node --level-folder @dbs', /needs a directory of its own/],
    ['export @node @plain', /address of a running node/]
  ] as const) {
    const { code, stderr } = await runCommand(line.split(' ').map(word => word.replace('@', `${home}/`)))
    t.equal(code, 2, line)
    t.match(stderr, message)
  }
  t.notOk(existsSync(join(home, 'node')))
  t.same(readdirSync(home), [])
})
