/** A database that holds a part of a restore answers no call, until the restore is finished. */
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { setTimeout as delay } from 'node:timers/promises'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { archive, dump, load, restore, restoreIfEmpty } from '../../../../lib/add-ons/archive/index.ts'
import { kernelParts } from '../../../../lib/replicator/kernel/kernel-parts.ts'
import { captureContext } from '../../../../lib/base/context.ts'
import { hiddenRange } from '../../../../lib/replicator/kernel/hidden.ts'
import { requireKernel } from '../../../../lib/replicator/kernel/kernel.ts'
import { RESTORING } from '../../../../lib/store/own-keys.ts'
import { servedCluster } from '../../../support/served.ts'
import { cluster, defer, errorCode, eventually, tempDirectory } from '../../../support/toolkit.ts'
import { Wires } from '../../../support/wires.ts'
import { MemoryFolder } from './memory-folder.ts'
import { alone } from './one-node.ts'

const timeout = 60_000
const INCOMPLETE = 'LEVEL_INCOMPLETE'
const OBSERVER = { role: 'observer', minConsensus: undefined } as const

const calls: Record<string, (replicator: any) => unknown> = {
  get: ({ db }) => db.get('c'),
  getMany: ({ db }) => db.getMany(['c']),
  has: ({ db }) => db.has('c'),
  iterator: ({ db }) => db.iterator().all(),
  'a sublevel': ({ db }) => db.sublevel('s').keys().all(),
  put: ({ db }) => db.put('d', '1'),
  'a conditional put': ({ db }) => db.put('e', '1', { ifAbsent: true }),
  clear: ({ db }) => db.clear({ gte: 'x' }),
  transaction: replicator => replicator.transaction((tx: any) => tx.get('c')),
  timeLeft: replicator => replicator.timeLeft('c'),
  consistentSnapshot: async replicator => await (await replicator.consistentSnapshot()).close(),
  changes: async replicator => {
    const feed = replicator.changes()
    await feed.next().finally(() => feed.return())
  },
  dump: replicator => text(dump(replicator)),
  getSync: ({ db }) => db.getSync('c'),
  snapshot: ({ db }) => db.snapshot().close()
}

async function outcomesOf (replicator: any): Promise<string[]> {
  const outcomes = []
  for (const [name, call] of Object.entries(calls)) {
    outcomes.push(`${name}: ${await Promise.resolve(replicator).then(call).then(() => 'ok', error => error.code)}`)
  }
  return outcomes
}

const all = (outcome: string): string[] => Object.keys(calls).map(name => `${name}: ${outcome}`)

async function backUp (t: test.Test): Promise<MemoryFolder> {
  const [{ db, replicator }, folder] = [alone(t), new MemoryFolder()]
  const backup = archive(replicator, folder)
  for (const key of 'abc') await db.put(key, '1').then(() => backup.flush())
  await backup.close()
  return folder
}

async function interrupt (t: test.Test, folder: MemoryFolder, into: any): Promise<void> {
  const onProgress = ({ files, of }: { files: number, of: number }): void => { if (files > of / 2) throw new Error('cut') }
  t.equal(await restore({ folder, into, onProgress }).catch(({ message }) => message), 'cut')
}

/** The folder, with a pause before each read. */
function slowed (folder: MemoryFolder, pauseMs: number): any {
  return {
    list: () => folder.list(),
    read: (name: string) => delay(pauseMs).then(() => folder.read(name)),
    create: (name: string, bytes: Uint8Array) => folder.create(name, bytes),
    delete: (name: string) => folder.delete(name)
  }
}

test('each call rejects: in the same process, after a restart, and after a failed attempt', { timeout }, async (t) => {
  const [root, folder] = await Promise.all([tempDirectory(t), backUp(t)])
  for (const when of ['same process', 'restart', 'opened before', 'local reads']) {
    let db = new ClassicLevel(join(root, when))
    defer(t, () => db.close())
    let replicator = Replicator(db)
    await interrupt(t, folder, replicator)
    if (when !== 'same process') {
      await db.close()
      db = new ClassicLevel(join(root, when))
      if (when === 'opened before') await db.open()
      replicator = Replicator(db, when === 'local reads' ? { reads: 'local' } : {})
    }
    t.deepEqual(await outcomesOf(replicator), all(INCOMPLETE), when)
    await restore({ folder: new MemoryFolder(), into: replicator }).then(() => { t.fail() }, () => {})
    t.deepEqual(await outcomesOf(replicator), all(INCOMPLETE), 'a restore that fails opens nothing')
    await restoreIfEmpty({ folder, into: replicator })
    t.deepEqual([db.getSync('c'), await db.keys().all()], ['1', ['a', 'b', 'c']])
    t.deepEqual(await outcomesOf(replicator), all('ok'))
  }
})

test('so do clients, and a node that joins meanwhile, until any node has finished it', { timeout }, async (t) => {
  const [{ a, start, client, transport }, folder] = await Promise.all([servedCluster(t), backUp(t)])
  await interrupt(t, folder, a.replicator)
  const late = start('o', OBSERVER)
  await late.replicator.ready()
  await late.replicator.sync()
  const readOnA = (options = {}): Promise<unknown> =>
    client({ transport: (_, host) => transport(a.port, host), ...options }).get('c')
  t.equal(await errorCode(late.db.get('c')), INCOMPLETE)
  // A client tries other nodes until its timeout.
  t.notEqual(await errorCode(readOnA({ timeoutMs: 500 })), 'resolved')
  await restore({ folder, into: a.replicator })
  await late.replicator.sync()
  await eventually(() => kernelParts.get(late.db)!.runner.interception.store.peek(RESTORING) === undefined)
  t.equal(late.db.getSync('c'), '1', 'also for a call that cannot wait')
  t.deepEqual([await late.db.get('c'), await readOnA()], ['1', '1'])
})

test('so do the other running members, and the restoring one', { timeout }, async (t) => {
  const [{ a, b, client }, folder] = await Promise.all([servedCluster(t), backUp(t)])
  t.equal(await b.db.get('c'), undefined)
  const remote = client({ timeoutMs: 500 })
  await interrupt(t, folder, a.replicator)
  await b.replicator.sync()
  t.deepEqual(await outcomesOf(b.replicator), all(INCOMPLETE))
  t.notEqual(await errorCode(remote.put('d', '1')), 'resolved', "a client's write")
  let during: Promise<string> | undefined
  const { promise: paused, resolve: onPaused } = Promise.withResolvers<void>()
  const outcomes = paused.then(() => outcomesOf(a.replicator))
  const read = async (name: string): Promise<Uint8Array> => {
    onPaused()
    await outcomes
    return await folder.read(name)
  }
  const onProgress = (): void => { during ??= errorCode(a.db.put('d', '1')) }
  await restore({ folder: { ...slowed(folder, 0), read }, into: a.replicator, onProgress })
  t.deepEqual([await outcomes, await during], [all(INCOMPLETE), INCOMPLETE], 'while restore() runs')
  t.deepEqual(await b.db.keys().all(), ['a', 'b', 'c'])
})

test('so does an observer of one sublevel: one that runs, restarts or joins', { timeout }, async (t) => {
  const [{ a, start }, folder] = await Promise.all([cluster(t, { store: 'disk' }), backUp(t)])
  // These sublevels sort before and after the key of the restore's progress.
  for (const sublevel of ['part', 'rest']) {
    const observe = (name: string) => start(`${name}-${sublevel}`, { ...OBSERVER, sublevel })
    const [running, stopped] = [observe('running'), observe('restarted')]
    await Promise.all([running.replicator.ready(), stopped.replicator.ready()])
    await interrupt(t, folder, a.replicator)
    await stopped.replicator.sync()
    await stopped.db.close()
    const observers = { running, restarted: observe('restarted'), joined: observe('joined') }
    for (const [name, { db, replicator }] of Object.entries(observers)) {
      const part = db.sublevel(sublevel)
      await replicator.sync()
      const outcomes = [await errorCode(part.get('c')), await errorCode(part.put('c', 'new'))]
      t.deepEqual(outcomes, [INCOMPLETE, INCOMPLETE], `${name}, ${sublevel}`)
    }
    await observers.joined.db.close()
    await restore({ folder, into: a.replicator })
    observers.joined = observe('joined')
    for (const { db, replicator } of Object.values(observers)) {
      await replicator.sync()
      await db.sublevel(sublevel).put('d', 'later')
      t.deepEqual(await db.keys().all(), [`!${sublevel}!d`])
      await db.close()
    }
    await a.db.clear()
  }
})

test('a sublevel of a replicated database is refused, and can be loaded instead', { timeout }, async (t) => {
  const [{ a, client }, folder] = await Promise.all([servedCluster(t), backUp(t)])
  await a.db.sublevel('used').put('c', 'new')
  for (const db of [a.db, client()] as any[]) {
    for (const into of [db.sublevel('part'), db.sublevel('part').sublevel('inner'), db.sublevel('used')]) {
      for (const way of [restore, restoreIfEmpty]) t.equal(await errorCode(way({ folder, into })), 'LEVEL_NOT_SUPPORTED')
    }
  }
  t.deepEqual(await a.db.keys().all(), ['!used!c'])

  const { replicator } = alone(t)
  await restore({ folder, into: replicator })
  await load(a.db.sublevel('part'), dump(replicator))
  t.deepEqual(await a.db.sublevel('part').keys().all(), ['a', 'b', 'c'])

  const replicated = new MemoryLevel().sublevel('replicated')
  defer(t, () => replicated.parent.close())
  Replicator(replicated)
  await restore({ folder, into: replicated })
  t.deepEqual(await replicated.keys().all(), ['a', 'b', 'c'], 'a sublevel with its own replicator is a whole database')
})

test('calls before ready() reject too, with their own timeout, signal and outcome', { timeout }, async (t) => {
  const [{ a, c, start, board }, folder] = await Promise.all([cluster(t, { store: 'disk', minConsensus: 1 }), backUp(t)])
  await c.db.close()
  await interrupt(t, folder, a.replicator)
  const { replicator, port } = start('c', { readTimeoutMs: timeout, writeTimeoutMs: timeout })
  board.unplug(port)
  const failureOf = (call: unknown): Promise<string> =>
    Promise.resolve(call).then(() => 'ok', ({ code, outcome }) => `${code} ${outcome}`)
  const waiting = Object.entries(calls).filter(([name]) => name !== 'getSync' && name !== 'snapshot')
  const early = waiting.map(async ([name, call]) => `${name}: ${await errorCode(() => call(replicator))}`)
  const put = failureOf(replicator.db.put('c', 'new'))
  const write = (tx: any): unknown => tx.put('c', 'new')
  t.equal(await failureOf(replicator.transaction(write, { timeoutMs: 50 })), 'LEVEL_TIMEOUT aborted')
  t.equal(await errorCode(replicator.transaction(write, { signal: AbortSignal.timeout(50) })), 'LEVEL_ABORTED')
  board.plug(port)
  t.deepEqual(await Promise.all(early), waiting.map(([name]) => `${name}: ${INCOMPLETE}`))
  t.equal(await put, `${INCOMPLETE} aborted`)
  await restore({ folder, into: a.replicator })
  await replicator.db.put('c', 'later')
  t.deepEqual(await replicator.db.values().all(), ['1', '1', 'later'], 'no refused write has taken effect')
})

test('a client cannot restore, and its restoreIfEmpty() waits for a node that does', { timeout }, async (t) => {
  const [{ a, client }, folder] = await Promise.all([servedCluster(t), backUp(t)])
  for (const way of [restore, restoreIfEmpty]) t.equal(await errorCode(way({ folder, into: client() })), 'LEVEL_NOT_SUPPORTED')
  t.deepEqual(await a.db.keys().all(), [])
  await interrupt(t, folder, a.replicator)
  const warnings: string[] = []
  const logger = { debug () {}, info () {}, warn (text: string) { warnings.push(text) }, error () {} }
  const waiting = restoreIfEmpty({ folder, into: client({ timeoutMs: 300, logger }) })
  await eventually(() => warnings.some(text => text.includes('waits for a node to finish its restore')))
  await restore({ folder, into: a.replicator })
  t.equal(await waiting, null)
  t.equal(await restoreIfEmpty({ folder, into: client() }), null)
})

test('a write during the check of the files is not overwritten', { timeout }, async (t) => {
  const folder = await backUp(t)
  for (const db of [alone(t).db, alone(t, { level: 1 }).db, new MemoryLevel()]) {
    let written: Promise<void> | undefined
    const read = (name: string): Promise<Uint8Array> => (written ??= db.put('c', 'new')).then(() => folder.read(name))
    t.equal(await errorCode(restore({ folder: { ...slowed(folder, 0), read }, into: db })), 'LEVEL_HAS_DATA')
    t.deepEqual(await db.iterator().all(), [['c', 'new']])
  }
})

test('the fence leaves room for the largest value that could be written', { timeout }, async (t) => {
  const { start } = await cluster(t)
  const cases: any[] = [[alone(t, { writeBytesMax: 2000 }), 2000], [start('o', OBSERVER), 2 ** 20]]
  for (const [{ db, replicator }, bytesMax] of cases) {
    const [source, folder] = [alone(t, { writeBytesMax: bytesMax }), new MemoryFolder()]
    let length = bytesMax
    while (await errorCode(source.db.put('k', 'x'.repeat(length))) !== 'resolved') length--
    await archive(source.replicator, folder).close()
    await restore({ folder, into: replicator })
    t.equal((await db.get('k')).length, length)
  }
})

test('a lone member that loses its lock continues, unless another restore has', { timeout }, async (t) => {
  const [{ db, replicator }, folder] = [alone(t), await backUp(t)]
  const outside = captureContext()
  const { hidden } = requireKernel(replicator)
  const batch: any = db.batch.bind(db)
  const meanwhile: Array<() => Promise<unknown>> = []
  db.batch = (async (...args: unknown[]) => {
    await outside(() => hidden.clear(hiddenRange('locks')).then(() => meanwhile.shift()?.()))
    await batch(...args)
  }) as any
  await restore({ folder, into: replicator })
  t.deepEqual(await db.keys().all(), ['a', 'b', 'c'])
  await db.clear()
  meanwhile.push(() => restore({ folder, into: replicator }).then(() => db.put('c', 'new')))
  t.equal(await errorCode(restore({ folder, into: replicator })), 'LEVEL_ABORTED')
  t.deepEqual(await db.values().all(), ['1', '1', 'new'])
})

test('of several processes that start together, one restores, and none undoes a later write', { timeout }, async (t) => {
  const folder = await backUp(t)
  for (const way of ['members', 'observers']) {
    const { nodes, client, start } = await servedCluster(t)
    const outcomes = await Promise.all(nodes.map(async (member, i) => {
      const { db, replicator } = way === 'observers' ? start(`o${i}`, OBSERVER) : member
      const restored = await restoreIfEmpty({ folder: slowed(folder, 10 * i), into: replicator })
      const before = await db.getMany(['a', 'b'])
      await replicator.increment('c', 1)
      return [restored !== null, before.join()]
    }))
    t.deepEqual(outcomes.sort(), [[false, '1,1'], [false, '1,1'], [true, '1,1']], way)
    t.equal(await client().get('c'), '4')
  }
})

test('an observer that lacks the first writes does not restore over them', { timeout }, async (t) => {
  const [{ a, start, board }, folder] = await Promise.all([cluster(t), backUp(t)])
  const { db, replicator, port } = start('o', OBSERVER)
  await replicator.ready()
  await replicator.sync()
  board.unplug(port)
  await a.db.put('a', 'new')
  t.deepEqual(await db.keys().all(), [])
  const restoring = restoreIfEmpty({ folder, into: replicator })
  await delay(100)
  board.plug(port)
  t.deepEqual([await restoring, await a.db.iterator().all()], [null, [['a', 'new']]])

  const partial = start('p', { ...OBSERVER, sublevel: 'part' })
  const refusal = await errorCode(restore({ folder, into: partial.replicator }))
  t.deepEqual([refusal, await a.db.keys().all()], ['LEVEL_NOT_SUPPORTED', ['a']], 'one of a sublevel cannot take the lock')
})

test('restores also take turns without failover, into wrapped databases, and with a node that joins', { timeout }, async (t) => {
  const folder = await backUp(t)
  /** Restores with pauses, and then increments a restored key. */
  async function restoreSlowly (replicator: any, into: any, pauseMs: number): Promise<boolean> {
    const restored = await restoreIfEmpty({ folder: slowed(folder, pauseMs), into })
    await replicator.increment('c', 1)
    return restored !== null
  }
  for (const way of ['replicator', 'db'] as const) {
    const { nodes, a } = await cluster(t)
    const outcomes = await Promise.all(nodes.map((node, i) => restoreSlowly(node.replicator, node[way], 10 * i)))
    t.deepEqual([outcomes.sort(), await a.db.get('c')], [[false, false, true], '4'], way)
  }

  const wires = new Wires()
  const [founder, joiner] = [[], ['a:1']].map((peers, i) => {
    const host = 'ab'[i] as string
    const node = Replicator(new MemoryLevel(), { host, port: 1, peers, transport: wires.transport }).on('error', () => {})
    defer(t, () => node.db.close())
    return node
  })
  await founder!.ready()
  const db: any = founder!.db
  const batch = db.batch.bind(db)
  db.batch = async (...args: unknown[]) => {
    if (await db.has('a')) await joiner!.ready().then(() => delay(150))
    await batch(...args)
  }
  const first = restoreSlowly(founder, founder, 0)
  await eventually(async () => await errorCode(founder!.db.has('a')) === INCOMPLETE)
  wires.set('a', founder!)
  wires.set('b', joiner!)
  const outcomes = await Promise.all([first, restoreSlowly(joiner, joiner, 0)])
  t.deepEqual([outcomes, await founder!.db.get('c')], [[true, false], '3'], 'a node that joins')
})
