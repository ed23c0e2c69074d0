/** Autopilot on real stores: what the simulator does not have. */
import { once } from 'node:events'
import fs, { existsSync } from 'node:fs'
import { mkdir, readdir, readFile, rename, rm, writeFile } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { Worker } from 'node:worker_threads'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import type { Test } from 'tape'
import test from 'tape'
import type { AutopilotEvent, ReplicatorOptions } from '../../../../index.ts'
import { Replicator } from '../../../../index.ts'
import { archive, restore } from '../../../../lib/add-ons/archive/index.ts'
import { codes, ReplicatorError } from '../../../../lib/base/errors.ts'
import { exchange } from '../../../../lib/add-ons/exchange/index.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { corruptionError, storeError } from '../../../../lib/store/store-error.ts'
import { nodeOf } from '../../../support/hidden.ts'
import type { TestCluster, TestNode } from '../../../support/toolkit.ts'
import { cluster, defer, errorCode, eventually, tempDirectory } from '../../../support/toolkit.ts'

const timeout = 180_000

function pilot (lines: string[] = []): ReplicatorOptions {
  const log = (text: string): void => { if (text.includes('autopilot: ')) lines.push(text) }
  return { autopilot: { members: 3 }, writeTimeoutMs: 60_000, logger: { debug: log, info: log, warn: log, error: log } }
}

function eventsOf ({ replicator }: TestNode): AutopilotEvent[] {
  const events: AutopilotEvent[] = []
  replicator.on('autopilot', event => events.push(event))
  return events
}

/** As when a check of the tables finds a bad block. */
function failAsDamaged ({ replicator }: TestNode): void {
  nodeOf(replicator).fail(new ReplicatorError(codes.corruption, 'Damaged by a test'))
}

/** A cluster on disks, with one key, whose node a is closed. */
async function withClosedNode (t: Test): Promise<TestCluster & { directory: string }> {
  const nodes = await cluster(t, { store: 'disk', ...pilot() })
  await nodes.a.db.put('key', 'value')
  await nodes.a.db.close()
  return { ...nodes, directory: nodes.a.directory as string }
}

test('the option is checked', async t => {
  const refuses = (options: object, message: RegExp): void => {
    t.throws(() => Replicator(new MemoryLevel(), { name: 'a', autopilot: { members: 3 }, ...options }), message)
  }
  refuses({ autopilot: true }, /must be an object, like/)
  refuses({ autopilot: {} }, /'members' must be an integer from 3 to 63/)
  refuses({ autopilot: { members: 2 } }, /from 3 to 63/)
  refuses({ autopilot: { members: 3, deadAfter: 1 } }, /did you mean 'deadAfterMs'/)
  refuses({ name: undefined }, /needs the option 'name'/)
  for (const [option, value] of Object.entries({ founders: 3, replaces: 'a', overwrite: true, minConsensus: 1 })) {
    refuses({ [option]: value }, new RegExp(`Leave the option '${option}' out`))
  }
  for (const role of ['witness', 'observer']) refuses({ role }, /is for members/)
  refuses({ consistency: 'eventual' }, /autopilot/)
  refuses({ level: 3 }, /at least 4/)
  const sublevel = new MemoryLevel().sublevel('part')
  t.equal(await errorCode(() => Replicator(sublevel, { name: 'a', autopilot: { members: 3 } })), 'LEVEL_NOT_SUPPORTED')
})

test('a store is replaced under open iterators, snapshots, transactions, an archive and a monitor', { timeout }, async t => {
  const lines: string[] = []
  const { a, b } = await cluster(t, { store: 'disk', ...pilot(lines) })
  const [directory, folder, events] = [a.directory as string, await tempDirectory(t), eventsOf(a)]
  const backup = archive(a.replicator, folder, { delayMs: 20, onError: () => {} })
  const server = createServer(monitor(a.replicator)).listen(0, '127.0.0.1')
  defer(t, () => { server.close().closeAllConnections() })
  await writeFile(join(directory, 'notes.txt'), 'of the user')
  const sublevel = a.db.sublevel('sub')
  await sublevel.put('key', 'value')
  await backup.flush()

  const [snapshot, iterator, keys] = [a.db.snapshot(), a.db.iterator(), sublevel.keys()]
  await keys.next()
  let goOn = (): void => {}
  let hasRead = false
  const transaction = errorCode(a.replicator.transaction(async tx => {
    await tx.get('first')
    hasRead = true
    await new Promise<void>(resolve => { goOn = resolve })
    await tx.iterator({ limit: 1 }).all().catch(() => tx.get('second'))
  }))
  await eventually(() => hasRead)

  failAsDamaged(a)
  t.equal(a.replicator.status, 'notready')
  const write = sublevel.put('during', 'the restart')
  const compactions = (async () => {
    const db = a.db as unknown as ClassicLevel
    while (events.length === 0) await db.compactRange('a', 'b').catch(() => new Promise(resolve => setImmediate(resolve)))
  })()
  await Promise.all([a.replicator.ready(), write, compactions])
  goOn()
  t.equal(await transaction, 'LEVEL_CONSENSUS_UNREACHABLE', 'a transaction of the old store')
  t.equal(await errorCode(iterator.next()), 'LEVEL_ITERATOR_NOT_OPEN')
  t.equal(await errorCode(a.db.get('key', { snapshot })), 'LEVEL_SNAPSHOT_NOT_OPEN')
  t.deepEqual(await sublevel.iterator().all(), [['during', 'the restart'], ['key', 'value']])

  const path = join(directory, 'autopilot', 'damaged')
  t.deepEqual(events.map(event => [event.action, event.error?.code, event.path]), [
    ['set-aside', 'LEVEL_CORRUPTION', path], ['replace', undefined, undefined]
  ])
  t.deepEqual(lines, events.map(({ message }) => `quorum-level (a): autopilot: ${message}`))
  const metrics = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/metrics`)
  t.match(await metrics.text(), /^quorum_level_autopilot_actions_total\{action="set-aside"\} 1$/m)
  t.ok(existsSync(join(directory, 'notes.txt')), 'other files stay')
  const kept = new ClassicLevel(path)
  t.equal(await kept.get('!sub!key'), 'value', 'the old data open as a database')
  await kept.close()

  await b.db.put('after', 'the restart')
  await a.db.get('after')
  await eventually(() => backup.flush().then(() => true, () => false))
  const restored = new MemoryLevel()
  await restore({ folder, into: restored })
  t.deepEqual(await restored.keys().all(), ['!sub!during', '!sub!key', 'after'], 'the archive has gone on')
})

test('a store that LevelDB cannot open is replaced', { timeout }, async t => {
  const { directory, start } = await withClosedNode(t)
  const manifest = (await readdir(directory)).find(name => name.startsWith('MANIFEST')) as string
  await writeFile(join(directory, manifest), Buffer.alloc(100, 0x55))
  await writeFile(join(directory, 'autopilot', 'lock', 'CURRENT'), 'damaged, too')
  const a = start('a')
  const events = eventsOf(a)
  t.equal(await a.db.get('key'), 'value')
  t.deepEqual(events.map(({ action }) => action), ['set-aside', 'replace'])
  t.equal((await readFile(join(directory, 'autopilot', 'damaged', manifest)))[0], 0x55)
})

test('a damaged store is replaced when autopilot is first switched on', { timeout }, async t => {
  const { a, start } = await cluster(t, { store: 'disk', minConsensus: 1 })
  await a.db.put('key', 'value')
  await a.db.close()
  await writeFile(join(a.directory as string, 'CURRENT'), 'damaged')
  t.equal(await start('a', { ...pilot(), minConsensus: undefined }).db.get('key'), 'value')
})

test('a node that waits without a store can be closed', { timeout }, async t => {
  const { directory, start, b, c } = await withClosedNode(t)
  await Promise.all([b.db.close(), c.db.close()])
  await writeFile(join(directory, 'CURRENT'), 'damaged')
  for (const close of ['db', 'replicator'] as const) {
    const a = start('a')
    await eventually(() => a.replicator.stats().waitingFor.includes('until a majority'))
    const waiting = [a.db.get('key'), a.db.put('k', 'v'), a.replicator.ready(), a.replicator.changes().next()].map(errorCode)
    await (close === 'db' ? a.db.close() : a.replicator.release())
    t.notOk((await Promise.all(waiting)).includes('resolved'), `callers are rejected when the ${close} closes`)
    t.equal(await errorCode(a.db.get('key')), 'LEVEL_DATABASE_NOT_OPEN')
    await a.db.close()
  }
  t.equal(await readFile(join(directory, 'CURRENT'), 'utf8'), 'damaged', 'nothing has changed')
})

test('a move that a crash has interrupted is finished at the next start', { timeout }, async t => {
  const { directory, start } = await withClosedNode(t)
  const partial = join(directory, 'autopilot', 'removed.partial')
  await mkdir(partial)
  for (const name of await readdir(directory)) {
    if (name.startsWith('MANIFEST')) await rename(join(directory, name), join(partial, name))
  }
  const a = start('a')
  t.equal(await a.db.get('key'), 'value')
  t.deepEqual((await readdir(join(directory, 'autopilot'))).sort(), ['lock', 'removed', 'state.json'])
  const kept = new ClassicLevel(join(directory, 'autopilot', 'removed'), { createIfMissing: false })
  t.equal(await kept.get('key'), 'value')
  await kept.close()
})

test('a damaged state file is written again, and a purge deletes it', { timeout }, async t => {
  const { directory, start, b } = await withClosedNode(t)
  const file = join(directory, 'autopilot', 'state.json')
  await writeFile(file, '{"cluster":')
  const a = start('a')
  await a.replicator.ready()
  await eventually(async () => (await readFile(file, 'utf8')).includes(b.replicator.stats().cluster))
  await a.replicator.release({ purge: true, force: true })
  t.notOk(existsSync(file))
})

test('a node that cannot move its data fails, and keeps them', { timeout }, async t => {
  const { a } = await cluster(t, { store: 'disk', ...pilot() })
  const obstacle = join(a.directory as string, 'autopilot', 'damaged.partial')
  await writeFile(obstacle, '')
  defer(t, () => rm(obstacle))
  failAsDamaged(a)
  t.equal(await errorCode(a.replicator.ready()), 'LEVEL_STORE_FAILED')
  t.match(a.replicator.stats().waitingFor, /could not set the data of this node aside/)
  t.equal(await errorCode(a.db.get('key')), 'LEVEL_STORE_FAILED')
  t.ok(existsSync(join(a.directory as string, 'CURRENT')))
})

test('a set-aside moves and deletes only the files of the node', { timeout }, async t => {
  const { a } = await cluster(t, { store: 'disk', ...pilot() })
  const at = (path: string): string => join(a.directory as string, path)
  await mkdir(at('autopilot/damaged/quorum-level'), { recursive: true })
  const foreign = ['quorum-level/notes.log', 'autopilot/damaged/report.txt', 'autopilot/damaged/quorum-level/notes']
  const older = ['autopilot/damaged/999999.ldb', 'autopilot/damaged/quorum-level/00000000000000ff.log']
  for (const path of [...foreign, ...older]) await writeFile(at(path), '')
  failAsDamaged(a)
  await a.replicator.ready()
  t.deepEqual([...foreign, ...older].filter(path => existsSync(at(path))), foreign)
  t.ok(existsSync(at('autopilot/damaged/quorum-level/damaged')), 'the marker goes with its data')
})

test('the files of a shared LevelDB stay until nobody has it open', { timeout }, async t => {
  const { directory, start } = await withClosedNode(t)
  const reader = new ClassicLevel(directory, { multithreading: true })
  defer(t, () => reader.close())
  await reader.open()
  // The first node is damaged while it shares the database. The second finds the marker, and does not open it.
  for (const isFirst of [true, false]) {
    const a = start('a', {}, { multithreading: true })
    const { db, replicator } = a
    replicator.on('error', () => {})
    if (isFirst) {
      await replicator.ready()
      failAsDamaged(a)
    }
    await eventually(() => replicator.status === 'failed')
    t.match(replicator.stats().waitingFor, /multithreading, so its files cannot be moved/)
    t.equal(await errorCode(() => db.getSync('key')), 'LEVEL_STORE_FAILED', 'the damaged data are not served')
    t.equal(await reader.get('key'), 'value')
    await db.close()
  }
  await reader.close()
  t.equal(await start('a').db.get('key'), 'value')
})

/** A thread that runs each command on its own instance of a shared LevelDB. */
function threadWith (t: Test, directory: string): (command: 'open' | 'scan' | 'close') => Promise<unknown> {
  const worker = new Worker(`
    const { parentPort, workerData } = require('node:worker_threads')
    const { ClassicLevel } = require('classic-level')
    let db
    const commands = {
      open: () => (db = new ClassicLevel(workerData, { multithreading: true })).open(),
      scan: async () => (await db.keys({ gte: 'key', lt: 'kez', fillCache: true }).all()).length,
      close: () => db.close()
    }
    parentPort.on('message', async command => parentPort.postMessage(await commands[command]()))
  `, { eval: true, workerData: directory, execArgv: [] })
  defer(t, () => worker.terminate())
  return async command => {
    worker.postMessage(command)
    return (await once(worker, 'message'))[0]
  }
}

test('with multithreading, data are set aside once the other threads have closed them', { timeout }, async t => {
  const { directory, start } = await withClosedNode(t)
  const a = start('a', {}, { multithreading: true })
  await a.replicator.ready()
  const thread = threadWith(t, directory)
  await thread('open')
  await thread('close')
  failAsDamaged(a)
  await a.replicator.ready()
  t.equal(await a.db.get('key'), 'value')
  t.ok(existsSync(join(directory, 'autopilot/damaged/CURRENT')))
  await thread('open')
  t.equal(await thread('scan'), 1, 'the new store is shared')
  await thread('close')

  await a.replicator.release()
  await a.db.close()
  const alone = new ClassicLevel(directory)
  await alone.open()
  await alone.close()
  t.pass('the close has released the lock')
})

test('a thread that has opened the database after the node keeps its files and its cache', { timeout }, async t => {
  const { directory, start } = await withClosedNode(t)
  const a = start('a', {}, { multithreading: true })
  a.replicator.on('error', () => {})
  await a.db.batch(Array.from({ length: 999 }, (_, i) => ({ type: 'put', key: `key${i}`, value: 'x'.repeat(1000) })))
  await (a.db as unknown as ClassicLevel).compactRange('key', 'kez')
  const thread = threadWith(t, directory)
  await thread('open')
  t.equal(await thread('scan'), 1000)
  failAsDamaged(a)
  await eventually(() => a.replicator.status === 'failed')
  t.match(a.replicator.stats().waitingFor, /multithreading, so its files cannot be moved/)
  await a.db.close()
  t.equal(await thread('scan'), 1000)
  t.notOk(existsSync(join(directory, 'autopilot/damaged.partial')) || existsSync(join(directory, 'autopilot/damaged')))
  await thread('close')
  t.equal(await start('a', {}, { multithreading: true }).db.get('key'), 'value', 'a later start sets them aside')
})

test('a database in memory is emptied', { timeout }, async t => {
  const { a, b } = await cluster(t, pilot())
  const events = eventsOf(a)
  await a.db.put('old', 'value')
  failAsDamaged(a)
  await b.db.batch([{ type: 'del', key: 'old' }, { type: 'put', key: 'new', value: 'value' }])
  t.deepEqual(await a.db.keys().all(), ['new'])
  t.match(events[0]?.message ?? '', /its old data are deleted/)
})

test('an exchange goes on after a restart', { timeout }, async t => {
  const [{ a }, folder, db] = [await cluster(t, pilot()), await tempDirectory(t), new MemoryLevel()]
  defer(t, () => db.close())
  const sites = [a.replicator, Replicator(db)].map((replicator, i) =>
    exchange(replicator, { db: replicator.db, name: 'test', site: `site${i}`, folder, intervalMs: 50, onError: () => {} }))
  defer(t, () => Promise.all(sites.map(site => site.close())))
  await a.db.put('before', 'value')
  await eventually(() => db.has('before'))
  failAsDamaged(a)
  await Promise.all([a.db.put('out', 'value'), db.put('in', 'value')])
  await eventually(async () => await db.has('out') && await a.db.has('in'))
  t.equal(a.replicator.stats().autopilot?.actions['set-aside'], 1)
})

function failAsFull ({ replicator }: TestNode, syscall = 'write'): void {
  nodeOf(replicator).fail(storeError('A write has failed', Object.assign(new Error('ENOSPC'), { code: 'ENOSPC', syscall })))
}

async function setAsideAs (node: TestNode, code: typeof codes.removed | typeof codes.corruption): Promise<void> {
  nodeOf(node.replicator).fail(new ReplicatorError(code, 'By a test'))
  await node.replicator.ready()
}

test('on a full disk, removed data go while a majority works, and damaged data are named', { timeout }, async t => {
  const { a, b, start } = await cluster(t, { store: 'disk', ...pilot() })
  const at = (path: string): string => join(a.directory as string, 'autopilot', path)
  await a.db.put('key', 'value')
  await setAsideAs(a, codes.corruption)
  await setAsideAs(a, codes.removed)
  await writeFile(at('removed/notes.txt'), 'of the user')
  const { id } = a.replicator.stats()

  await b.db.close()
  failAsFull(a)
  await eventually(() => a.replicator.stats().autopilot?.actions.wait === 1)
  t.ok(existsSync(at('removed/CURRENT')), 'not without a majority')
  start('b')
  t.equal(await eventually(() => a.db.get('key').catch(() => null)), 'value')
  t.deepEqual([await readdir(at('removed')), a.replicator.stats().id], [['notes.txt'], id], 'the same node goes on')

  failAsFull(a)
  t.ok(a.replicator.stats().waitingFor.includes(`The damaged data in ${at('damaged')} take room`))
  t.ok(existsSync(at('damaged/CURRENT')))
})

test('on full disks, removed data stay if room returns before a majority does', { timeout }, async t => {
  const { a, nodes } = await cluster(t, { store: 'disk', ...pilot() })
  await a.db.put('key', 'value')
  for (const node of nodes) await setAsideAs(node, codes.removed)
  const { statfs } = fs.promises
  defer(t, () => { fs.promises.statfs = statfs })
  fs.promises.statfs = (async (path: string) => ({ ...await statfs(path), bavail: 0 })) as typeof statfs
  for (const node of nodes) failAsFull(node)
  await eventually(() => a.replicator.stats().autopilot?.actions.wait === 1)
  fs.promises.statfs = statfs
  await Promise.all(nodes.map(({ replicator }) => replicator.ready()))
  t.equal(await a.db.get('key'), 'value')
  t.ok(nodes.some(({ directory }) => existsSync(join(directory as string, 'autopilot/removed/CURRENT'))))
})

test('a start on a disk that is too full for the lock deletes removed data, while a majority works', { timeout }, async t => {
  const { a, b, start } = await cluster(t, { store: 'disk', ...pilot() })
  const at = (path: string): string => join(a.directory as string, 'autopilot', path)
  await a.db.put('key', 'value')
  await setAsideAs(a, codes.removed)
  await Promise.all([a.db.close(), b.db.close()])
  const prototype = ClassicLevel.prototype as unknown as { _open (this: ClassicLevel, options: object): Promise<void> }
  const { _open } = prototype
  defer(t, () => { prototype._open = _open })
  prototype._open = async function (options) {
    const isFull = this.location === at('lock') && existsSync(at('removed/CURRENT'))
    if (isFull) throw new Error(`IO error: ${at('lock/MANIFEST-000001')}: No space left on device`)
    await _open.call(this, options)
  }
  const first = start('a')
  await eventually(() => first.replicator.stats().waitingFor.includes('until a majority'))
  await first.db.close()
  t.ok(existsSync(at('removed/CURRENT')), 'not without a majority')

  // The full disk also hides damage, which is repaired next.
  await writeFile(join(a.directory as string, 'CURRENT'), 'damaged')
  start('b')
  const second = start('a')
  await second.replicator.ready()
  t.equal(await second.db.get('key'), 'value')
  t.deepEqual((await readdir(at(''))).filter(name => !name.startsWith('state')).sort(), ['damaged', 'lock'])
  t.equal(await errorCode(new ClassicLevel(at('lock')).open()), 'LEVEL_DATABASE_NOT_OPEN', 'it has the lock by now')
})

test('removed data go at once if a copy would not fit beside them; a failed fsync stays final', { timeout }, async t => {
  const { a, b } = await cluster(t, { store: 'disk', ...pilot() })
  await setAsideAs(b, codes.removed)
  const { statfs } = fs.promises
  defer(t, () => { fs.promises.statfs = statfs })
  fs.promises.statfs = (async (path: string) => ({ ...await statfs(path), bavail: 0 })) as typeof statfs
  const events = eventsOf(a)
  await setAsideAs(a, codes.removed)
  t.match(events[0]?.message ?? '', /its old data are deleted/)
  t.notOk(existsSync(join(a.directory as string, 'autopilot', 'removed')))
  failAsFull(b, 'fdatasync')
  t.equal(b.replicator.status, 'failed')
})

test('an observer sets a damaged store aside when a live member answers, and members report it', { timeout }, async t => {
  const { a, nodes, board, start } = await cluster(t, { store: 'disk', minConsensus: 1 })
  const observe = (): TestNode => start('web', { ...pilot(), autopilot: undefined, minConsensus: undefined, role: 'observer' })
  await a.db.put('key', 'value')
  const first = observe()
  const directory = first.directory as string
  await first.replicator.ready()
  await first.db.close()
  t.notOk(existsSync(join(directory, 'autopilot')), 'a sound one has no files of autopilot')

  await writeFile(join(directory, 'CURRENT'), 'damaged')
  for (const { port } of nodes) board.refuse(first.port, port)
  const web = observe()
  await eventually(() => web.replicator.stats().waitingFor.includes('until a live member answers'))
  t.equal(await readFile(join(directory, 'CURRENT'), 'utf8'), 'damaged')
  for (const { port } of nodes) board.allow(first.port, port)
  const seen = new Set<unknown>()
  while (!seen.has('value')) {
    try {
      seen.add(web.db.getSync('key'))
    } catch (error) {
      seen.add((error as ReplicatorError).code)
    }
    await new Promise(resolve => setImmediate(resolve))
  }
  t.deepEqual([...seen], ['LEVEL_INCOMPLETE', 'value'], 'no read sees the empty store')
  t.equal(await readFile(join(directory, 'autopilot', 'damaged', 'CURRENT'), 'utf8'), 'damaged')
  t.equal(web.replicator.stats().autopilot, null)
  await eventually(() => a.replicator.stats().scrub.damage.some(({ name, state }) => name === 'web' && state === 'set-aside'))

  await web.db.close()
  const again = observe()
  await again.replicator.ready()
  t.equal(again.replicator.stats().scrub.damage.length, 1, 'a restart keeps the report')
  failAsDamaged(again)
  await eventually(() => again.replicator.stats().waitingFor.includes('until an hour after the last damage'))
})

test('the remedy for damage names only options that the node takes', { timeout }, async t => {
  const kinds: Array<[ReplicatorOptions, RegExp]> = [
    [{}, /as the option 'replaces': then it gets a copy/],
    [{ role: 'witness' }, /as the option 'replaces': then it votes again/],
    [{ role: 'observer' }, /this node, and start it again: then it gets a copy/],
    [{ name: 'a', autopilot: { members: 3 } }, /this node, and start it again: then it gets a copy/],
    [{ consistency: 'eventual' }, /start it again: .*without the writes that it had not sent/]
  ]
  for (const [options, remedy] of kinds) {
    const db = new MemoryLevel()
    const replicator = Replicator(db, options).on('error', () => {})
    await db.open()
    const error = corruptionError(new Error('bad block'))
    nodeOf(replicator).fail(error)
    // Autopilot restarts the node, and reports this error in its events.
    t.match((options.autopilot === undefined ? replicator.stats().failure : error)?.message ?? '', remedy)
    await db.close()
  }
})
