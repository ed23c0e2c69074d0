/** What a release does to leave its fixtures. Each scene ends with SIGKILL, in the middle of something. */
import assert from 'node:assert/strict'
import fs from 'node:fs'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { format } from 'node:util'
import { ClassicLevel } from 'classic-level'
import createDebug from 'debug'
import type { Archive } from '../../lib/add-ons/archive/index.ts'
import { compareVersions } from '../../scripts/release/versions.ts'
import { importEntry } from './entry-points.ts'
import type { Package } from './packages.ts'
import type { ConflictFacts, MirroringFacts } from './released-add-ons.ts'
import {
  adapterKeys, conflictsOf, createAdapters, exchangeOf, flushInTurn, startExchanges, startMirror, typesOf
} from './released-add-ons.ts'
import type { ArchivingFacts, AutopilotFacts, ExpiringFacts, FollowingFacts, Moment } from './released-fixtures.ts'
import { archives, dumpedEntries, feedRanges, LONG_TTL_MS, readFeed, targetOf, userEntries } from './released-fixtures.ts'
import { storeProgram, storeStoppedProgram } from './released-program.ts'
import { storeCrashes, storeLanes } from './released-queues.ts'
import type { TablesFacts } from './released-tables.ts'
import { byTitle, customersOf, storeCustomers, storeDefaults, ticketOf, TICKETS, ticketsOf } from './released-tables.ts'
import type { DownloadingFacts, UploadingFacts } from './released-transfers.ts'
import { countRecords, limitedFolder, LimitedLink, PIECES, startSite, whenStored, writeLarge } from './released-transfers.ts'
import type { Release } from './releases.ts'
import type { Scene, SceneName, SceneNode } from './scene.ts'
import { secrets } from './served.ts'

type Failure = { transaction: string } | undefined

/** `root`: the source of the release that runs the scene. */
export const scenes: Record<SceneName, (scene: Scene, root: string) => Promise<void>> = {
  /** All write: members with a log in files and in the store, a witness, an observer, and one that holds a sublevel. */
  async writing (scene) {
    const [a, b] = await scene.startAll(['a', 'b', 'w'], { writeTimeoutMs: 2000 }) as [SceneNode, SceneNode]
    const [o, p] = await scene.startAll(['o', 'p']) as [SceneNode, SceneNode]
    await p.db.sublevel('lists').put('milk', '2 bottles')
    await a.db.put('once', 'first', { idempotencyKey: 'order 1' })
    await a.db.put('once', 'second')
    const differs: Failure = await a.db.put('once', 'third', { idempotencyKey: 'order 1' }).catch((error) => error)
    const leader = a.stats().isCoordinator ? a : b
    scene.wires.hold()
    const doubtful: Failure = await leader.db.put('doubtful', 'written').catch((error) => error)
    scene.wires.release()
    for (const failure of [differs, doubtful]) scene.facts.outcomes[failure?.transaction as string] = await a.outcome(failure?.transaction as string)

    for (const client of ['a', 'b', 'o']) void scene.write(client, scene.nodes.get(client) as SceneNode)
    const { o: counts } = scene.facts.clients
    while ((counts?.acknowledged ?? 0) < 50) await o.db.put('counter', String(counts?.acknowledged))
    scene.die(o)
  },

  /** c has missed more than the others keep, and has half a copy. */
  async copying (scene) {
    const [a, b, c] = await scene.startAll() as [SceneNode, SceneNode, SceneNode]
    await scene.write('c', c, 20)
    await scene.close('c')
    for (let i = 0; i < 300; i++) await a.db.put(`large-${i}`, String(i % 10).repeat(10_000))
    await scene.write('b', b, 20)
    scene.start('c').on('sync', ({ phase, done, total }) => { if (phase === 'copy' && done > 0 && done < total) scene.die(a) })
  },

  /** d joins: some have accepted a view with it, and nobody knows whether it is chosen. */
  async joining (scene) {
    const nodes = await scene.startAll(['a', 'b', 'c'])
    await Promise.all(nodes.map((node, i) => scene.write('abc'.charAt(i), node, 20)))
    let accepted = 0
    // A node says so before its disk has it. With the wires held, the disks finish, and nobody hears of it.
    createDebug.log = (...parts: unknown[]) => {
      if (!/ accepted /.test(format(...parts)) || ++accepted !== 2) return
      scene.wires.hold()
      setTimeout(() => { scene.die(nodes[0] as SceneNode) }, 500)
    }
    createDebug.enable('quorum-level:trace')
    scene.start('d')
  },

  /** Both replicate a sublevel, and have a key of their own outside of it. */
  async sublevel (scene) {
    const [a, b] = await scene.startAll() as [SceneNode, SceneNode]
    for (const [name, db] of scene.databases) await db.put('local', name)
    void scene.write('a', a)
    await scene.write('b', b, 20)
    scene.die(a)
  },

  /** Each node has TTL and ephemeral keys and holds a lock, while writes go on. */
  async expiring (scene, root) {
    const { acquire } = await importEntry<typeof import('../../lib/add-ons/lock/index.ts')>(root, 'quorum-level/lock')
    const [a, b] = await scene.startAll() as [SceneNode, SceneNode]
    const tokens: ExpiringFacts['tokens'] = {}
    await a.transaction((tx) => { tx.put('stock', 'first') }, { idempotencyKey: 'order 2' })
    await b.db.put('stock', 'second')
    for (const [name, node] of scene.nodes) {
      tokens[name] = (await acquire(node, name)).token
      await node.put(`long/${name}`, name, { ttlMs: LONG_TTL_MS })
      await node.put(`ephemeral/${name}`, name, { ephemeral: true })
      await node.put(`kept/${name}`, name, { ttlMs: 3000 })
      await node.put(`kept/${name}`, name)
    }
    for (const [name, node] of scene.nodes) await node.put(`short/${name}`, name, { ttlMs: 3000 })
    void scene.write('a', a)
    await scene.write('b', b, 10)
    assert.equal(await a.db.get('short/a'), 'a', 'the keys have not expired yet')
    scene.die(a, { tokens } satisfies ExpiringFacts)
  },

  /** Feeds have handed out positions: within the snapshot, after it, and after each write, across a view change. */
  async following (scene) {
    const [a, b] = await scene.startAll() as [SceneNode, SceneNode]
    const large = a.db.sublevel('large')
    for (let i = 10; i < 70; i++) await large.put(String(i), String(i % 10).repeat(10_000))
    const [piece] = await readFeed(a, { sublevel: 'large' })
    assert.ok(piece?.entries !== undefined && piece.range.lt !== undefined, 'the snapshot has several pieces')

    const starts = await Promise.all(feedRanges.map(async (range) => (await readFeed(a, range)).at(-1)?.position as string))
    await writeMix(a, 'before')
    await restart(scene, 'c')
    await writeMix(b, 'after')
    const feeds = await Promise.all(feedRanges.map(async (range, i) => {
      const since = starts[i] as string
      return { range, since, items: await readFeed(a, range, since) }
    }))
    scene.die(a, { feeds, piece: { position: piece.position, keys: piece.entries.map(([key]) => key) } } satisfies FollowingFacts)
  },

  /** A plain and an encrypted archive, across a view change and a restart of their writer. The last writes are only in the log. */
  async archiving (scene, root) {
    const { archive, restore, verify } = await importEntry<typeof import('../../lib/add-ons/archive/index.ts')>(root, 'quorum-level/archive')
    const [, b] = await scene.startAll() as [SceneNode, SceneNode]
    const start = (): Archive[] => archives.map(({ name, key }) => {
      return archive(scene.nodes.get('a') as SceneNode, join(scene.directory, name), { ...key && { key }, delayMs: 3_600_000 })
    })
    const moments: Array<Omit<Moment, 'restored'>> = []
    const note = async (to: Moment['to']): Promise<void> => { moments.push({ to, entries: await userEntries(b.db) }) }

    await writeMix(b, 'snapshot')
    await b.put('long', 'in the snapshot', { ttlMs: LONG_TTL_MS })
    let running = start()
    await Promise.all(running.map((one) => one.flush()))
    await writeMix(b, 'first')
    await running[0]?.checkpoint('before the restart')
    await note({ checkpoint: 'before the restart' })
    await Promise.all(running.map((one) => one.close()))

    await restart(scene, 'a')
    running = start()
    await writeMix(b, 'second')
    await note({ position: b.stats().applied })
    await writeMix(b, 'third')
    const time = (await readFeed(b, {})).at(-1)?.time as number
    await note({ time })
    await delay(100)
    await writeMix(b, 'fourth')
    await scene.nodes.get('a')?.sync()
    await Promise.all(running.map((one) => one.flush()))
    await note({})

    const facts: ArchivingFacts = { archives: {} }
    await scene.write('unarchived', b, 5)
    for (const { name, key } of archives) {
      const folder = join(scene.directory, name)
      const checked: Moment[] = []
      for (const moment of moments) {
        // Only a database with a directory takes keys that expire.
        const into = new ClassicLevel(join(scene.directory, 'restored'))
        const restored = await restore({ folder, ...key && { key }, into, to: targetOf(moment) })
        assert.deepEqual(await userEntries(into), moment.entries, 'the release restores what the database held')
        await into.close()
        fs.rmSync(into.location, { recursive: true })
        checked.push({ ...moment, restored })
      }
      facts.archives[name] = { verified: await verify(folder, key ? { key } : {}), moments: checked }
    }
    scene.die(b, facts)
  },

  /**
   * Two sites share a plain and an encrypted folder, with adopted data, a tombstone, a TTL and a conflict. The folders
   * have a write that x has not read, and each site has one that it has not sent.
   */
  async exchanging (scene, root) {
    const released = await importEntry<Package>(root, 'quorum-level/exchange')
    const [a, b, x] = await scene.startAll() as [SceneNode, SceneNode, SceneNode]
    const start = (node: SceneNode, site: string): ReturnType<typeof startExchanges> => {
      return startExchanges(released, node, { site, directory: scene.directory, onError: assert.ifError })
    }
    const put = async (node: SceneNode, key: string, value: string, ttlMs?: number): Promise<void> => {
      for (const { name } of archives) await node.put(key, value, { db: node.db.sublevel(name), ttlMs })
    }

    await put(a, 'adopted', 'lisbon')
    const lisbon = [...start(a, 'lisbon'), ...start(b, 'lisbon')]
    let oslo = start(x, 'oslo')
    await flushInTurn(lisbon, oslo)
    await put(x, 'deleted', 'oslo')
    await put(b, 'lasting', 'lisbon', LONG_TTL_MS)
    await flushInTurn(oslo, lisbon)
    for (const { name } of archives) await a.db.sublevel(name).del('deleted')
    await flushInTurn(lisbon, oslo)

    await Promise.all(oslo.map((one) => one.close()))
    await put(a, 'both', 'lisbon')
    await flushInTurn(lisbon)
    await put(x, 'both', 'oslo')
    oslo = start(x, 'oslo')
    await flushInTurn(oslo, lisbon, oslo)
    const conflicts = await Promise.all(oslo.map(conflictsOf))
    assert.deepEqual(conflicts.map((list) => list.map(({ key }) => key)), [['both'], ['both']])

    await Promise.all(oslo.map((one) => one.close()))
    await put(x, 'unsent-oslo', 'oslo')
    await put(a, 'unread', 'lisbon')
    await flushInTurn(lisbon)
    const type = 'put'
    await a.db.batch(archives.map(({ name }) => {
      return { type, sublevel: a.db.sublevel(name), key: 'unsent-lisbon', value: 'lisbon' }
    }))
    scene.die(a, { conflicts } satisfies ConflictFacts)
  },

  /** Two eventual nodes have a conflict and a tombstone, and each has writes that the other lacks. */
  async eventual (scene) {
    const [e, f] = await scene.startAll() as [SceneNode, SceneNode]
    const exchange = exchangeOf(f)
    await e.db.put('deleted', 'e')
    await exchange.flush()
    scene.wires.hold()
    await e.db.put('both', 'e')
    await delay(1500)
    await f.db.batch([{ type: 'put', key: 'both', value: 'f' }, { type: 'del', key: 'deleted' }])
    scene.wires.release()
    await exchange.flush()
    const conflicts = await conflictsOf(exchange)
    assert.deepEqual(conflicts.map(({ key }) => key), ['both'])
    scene.wires.hold()
    await scene.write('e', e, 5)
    await scene.write('f', f, 5)
    scene.die(e, { conflicts: [conflicts] } satisfies ConflictFacts)
  },

  /** A client has stored a live copy with its position, in `copy`, and has missed the last writes. */
  async mirroring (scene, root) {
    const server = await importEntry<Package>(root, 'quorum-level/live')
    const client = await importEntry<Package>(root, 'quorum-level/live/client')
    const [a] = await scene.startAll() as [SceneNode]
    const todos = a.db.sublevel('todos')
    for (const key of ['bread', 'milk', 'x: out of range']) await todos.put(key, 'in the snapshot')
    const { copy, close } = await startMirror(server, a, client, new ClassicLevel(join(scene.directory, 'copy')))
    await copy.sync()
    await todos.put('größer', 'from the log')
    await copy.sync()
    const entries = await copy.db.iterator().all()
    await close()
    await todos.batch([{ type: 'put', key: 'tea', value: 'missed' }, { type: 'del', key: 'milk' }])
    scene.die(a, { entries } satisfies MirroringFacts)
  },

  /** Sessions, counted hits and cached values. */
  async adapters (scene, root) {
    const modules = ['session', 'rate-limit', 'keyv'].map((name) => importEntry(root, `quorum-level/${name}`))
    const [a] = await scene.startAll() as [SceneNode]
    const { sessions, hits, cache } = createAdapters(Object.assign({}, ...await Promise.all(modules)), a)
    for (const [i, key] of adapterKeys.entries()) {
      await sessions.set(key, { cookie: { path: '/' }, user: i })
      for (let hit = 0; hit <= i; hit++) await hits.increment(key)
      await cache.set(key, { cents: i, bytes: Buffer.from([0xff, i]) }, i % 2 === 0 ? LONG_TTL_MS : undefined)
    }
    await sessions.set('destroyed', { cookie: { path: '/' } })
    await sessions.destroy('destroyed')
    scene.die(a)
  },

  /** An operator has removed d, and c has replaced its damaged data. b is in the middle of moving its own aside. */
  async autopilot (scene) {
    const [a] = await scene.startAll(['a', 'b', 'c']) as [SceneNode]
    const [d] = await scene.startAll(['d']) as [SceneNode]
    const read = (name: string): AutopilotFacts['states'][string] => {
      return JSON.parse(fs.readFileSync(join(scene.directory, name, 'autopilot/state.json'), 'utf8'))
    }
    const damage = async (name: string): Promise<void> => {
      await scene.close(name)
      fs.writeFileSync(join(scene.directory, name, 'CURRENT'), 'damaged')
    }
    await scene.write('d', d, 10)
    await a.removePeer('d')
    while (read('d').expulsions.length === 0) await delay(20)
    await damage('c')
    const [c] = await scene.startAll(['c']) as [SceneNode]
    await scene.write('c', c, 10)
    const ids = Object.fromEntries([...scene.nodes].map(([name, node]) => [name, node.stats().id]))

    await damage('b')
    const { rename } = fs.promises
    fs.promises.rename = async (from, to) => {
      await rename(from, to)
      if (!String(to).includes('damaged.partial')) return
      const states = Object.fromEntries(Object.keys(ids).map((name) => [name, read(name)]))
      scene.die(a, { ids, states } satisfies AutopilotFacts)
    }
    scene.start('b')
  },

  /** Two eventual nodes share a counter and a set. All that e wrote is confirmed; f has changed both since. */
  async counting (scene) {
    const [e, f] = await scene.startAll() as [SceneNode, SceneNode]
    const [one, other] = [typesOf(e), typesOf(f)]
    await one.likes.increment('größer', 5)
    await other.likes.increment('größer', -2)
    for (const element of ['kept', 'deleted', 'deleted later']) await one.tags.add('größer', element)
    await exchangeOf(e).flush()
    await other.tags.delete('größer', 'deleted')
    await flushInTurn([exchangeOf(f)], [exchangeOf(e)])
    await whenStored(e, 'c', 2)
    scene.wires.hold()
    await other.likes.increment('größer', 10)
    await other.tags.delete('größer', 'deleted later')
    await other.tags.add('größer', 'unsent')
    scene.die(e)
  },

  /** The upload of a large delta was interrupted twice, so the second attempt has copied it to the spool. */
  async uploading (scene, root) {
    const released = await importEntry<Package>(root, 'quorum-level/exchange')
    const [x] = await scene.startAll() as [SceneNode]
    const upload = async (): Promise<string[]> => {
      const { folder, created } = limitedFolder(scene, 2)
      const errors: Error[] = []
      const site = startSite(released, x, { folder, intervalMs: 100, onError: (error) => { errors.push(error) } })
      while (errors.length === 0) await delay(20)
      await site.close()
      return created
    }
    await writeLarge(x, 'x')
    await upload()
    const pieces = await upload()
    assert.equal(await countRecords(x, 'u'), PIECES + 1, 'the spool has the pieces and their header')
    scene.die(x, { pieces } satisfies UploadingFacts)
  },

  /** x has parked two pieces of a delta of y. Its inbox has four pieces of a delta of z, in two segments. */
  async downloading (scene, root) {
    const released = await importEntry<Package>(root, 'quorum-level/exchange')
    const [x, y, z] = await scene.startAll() as [SceneNode, SceneNode, SceneNode]
    for (const [name, node] of Object.entries({ y, z })) await writeLarge(node, name)
    // The links fail on purpose.
    const onError = (): void => {}
    for (const [i, node] of [y, z, z].entries()) {
      await node.db.put(`${node.stats().name}-note`, String(i))
      const sender = startSite(released, node, { onError })
      const link = new LimitedLink(sender, 2)
      const receiver = startSite(released, x, { ...link.options, direction: 'pull', failureTimeoutMs: 60_000, onError })
      await whenStored(x, 'p', 2 * (i + 1))
      await Promise.all([sender.close(), receiver.close()])
      // Another delta takes the inbox only after a pause.
      if (node === y) await delay(7000)
    }
    assert.deepEqual([await countRecords(x, 'p'), await countRecords(x, 'g')], [6, 2], 'pieces, and headers of segments')
    scene.die(x, { time: Date.now() } satisfies DownloadingFacts)
  },

  /** Dies during the build of an index. */
  async tables (scene, root) {
    const released = await importEntry<Package>(root, 'quorum-level/table')
    const [a] = await scene.startAll() as [SceneNode]
    const tickets = ticketsOf(released, a)
    await tickets.ready()
    await Promise.all(Array.from({ length: TICKETS }, (_, id) => tickets.insert(ticketOf(id), id === 0 ? { ttlMs: LONG_TTL_MS } : {})))
    const { cursor } = await tickets.find('byNumber', { limit: 10 })
    await ticketsOf(released, a, { byTitle }).ready({
      onProgress ({ rows }) { if (rows > 0 && rows < TICKETS) scene.die(a, { cursor: cursor! } satisfies TablesFacts) }
    })
    throw new Error('The index was built in one step')
  },

  /** Dies with a job in each state, which is also its id. */
  async queues (scene, root) {
    const { queue } = await importEntry<Package>(root, 'quorum-level/queue')
    const [a] = await scene.startAll() as [SceneNode]
    const jobs = queue(a, 'jobs', { attempts: 2, backoffMs: 1, leaseMs: 1000, keepDeadMs: Infinity })
    const add = (id: string, delayMs = 0) => jobs.add({ text: `größer ${id}` }, { id, delayMs })
    await queue(a, 'reports').schedule('nightly', '0 3 * * *', 'summary', { timeZone: 'Europe/Berlin', coalesce: true })
    await add('dead')
    jobs.work(async ({ id }) => {
      if (id === 'dead') throw new Error('bounced')
      await add('waiting')
      await add('delayed', 2 ** 41)
      scene.die(a, { schedules: await queue(a, 'reports').schedules(), dead: await jobs.dead() })
    }, { onError () {} })
    while ((await jobs.counts()).dead === 0) await delay(20)
    await add('running')
    await delay(60_000)
  },

  /** Dies with a table of format 2. */
  async indexes (scene, root) {
    const [a] = await scene.startAll() as [SceneNode]
    await storeCustomers(customersOf(await importEntry<Package>(root, 'quorum-level/table'), a))
    scene.die(a)
  },

  /** Dies with jobs in each kind of lane, behind their group, and as a successor. */
  async lanes (scene, root) {
    const entries = ['queue', 'serve', 'client'].map((name) => importEntry<Package>(root, `quorum-level/${name}`))
    const released: Package = Object.assign({}, ...await Promise.all(entries))
    const [a] = await scene.startAll(['a', 'b'], { secret: secrets.members }) as [SceneNode]
    await storeCrashes(released, a)
    await storeLanes(released, a)
    scene.die(a)
  },

  /** The node is that of `quorum-level run`, in a process of its own. */
  async program (scene, root) {
    scene.dieIn(await storeProgram(root, scene.directory))
  },

  /** The same program also has a replicated file and a pin, and an operator has stopped it. */
  async stopped (scene, root) {
    scene.dieIn(await storeStoppedProgram(root, scene.directory))
  },

  /** A dump, in `dump.jsonl`, with text, bytes and a sublevel, each with and without a TTL. */
  async dumping (scene, root) {
    const { dump } = await importEntry<typeof import('../../lib/add-ons/archive/index.ts')>(root, 'quorum-level/archive')
    const [a] = await scene.startAll() as [SceneNode]
    for (const { key, value, ttlMs } of dumpedEntries) {
      await a.put(key, value, { keyEncoding: 'buffer', valueEncoding: 'buffer', ttlMs })
    }
    await fs.promises.writeFile(join(scene.directory, 'dump.jsonl'), dump(a))
    scene.die(a)
  },

  /** Dies with a table of format 3, and a mark of a row without its default. */
  async defaults (scene, root) {
    const [a] = await scene.startAll() as [SceneNode]
    await storeDefaults(await importEntry<Package>(root, 'quorum-level/table'), a)
    scene.die(a)
  },

  /** A table with a cursor key, and a cursor that it has sealed after ten excluded rows. */
  async sealing (scene, root) {
    const [a] = await scene.startAll() as [SceneNode]
    const tickets = ticketsOf(await importEntry<Package>(root, 'quorum-level/table'), a)
    await tickets.ready()
    await tickets.putMany(Array.from({ length: TICKETS }, (_, id) => ticketOf(id)))
    const { cursor } = await tickets.find('byNumber', { filter: () => false, scanLimit: 10 })
    assert.match(cursor!, /^s/, 'the cursor is sealed')
    scene.die(a, { cursor: cursor! } satisfies TablesFacts)
  }
}

export function scenesOf (release: Release): SceneName[] {
  const byLevel: SceneName[][] = [
    ['writing', 'copying', 'joining', 'sublevel'],
    ['expiring', 'following', 'archiving'],
    ['exchanging', 'eventual', 'mirroring', 'adapters'],
    ['autopilot', 'counting', 'uploading', 'downloading']
  ]
  const since: Record<string, SceneName[]> = {
    '0.6.0': ['tables', 'queues'],
    '0.7.0': ['indexes', 'lanes'],
    '1.2.0': ['program'],
    '2.0.0': ['stopped', 'dumping'],
    '3.0.0': ['sealing'],
    '3.1.0': ['defaults']
  }
  const addOns = Object.entries(since).flatMap(([first, names]) => compareVersions(release.name, first) >= 0 ? names : [])
  return [...byLevel.slice(0, release.level).flat(), ...addOns]
}

/** One write of each kind. The concurrent ones share a group of the log. */
async function writeMix (node: SceneNode, tag: string): Promise<void> {
  const { db } = node
  await Promise.all([1, 2, 3].map((i) => db.put(`k${i}`, tag)))
  await db.batch([{ type: 'del', key: 'k2' }, { type: 'put', key: tag, value: 'größer' }, { type: 'put', sublevel: db.sublevel('texts'), key: 'last', value: tag }])
  await node.put(`once/${tag}`, tag, { idempotencyKey: tag })
  await node.put(`ttl/${tag}`, tag, { db: db.sublevel('texts'), ttlMs: LONG_TTL_MS })
}

/** The others go on without the node for a moment, so the log gets a new line. */
async function restart (scene: Scene, name: string): Promise<void> {
  const other = scene.nodes.get('b') as SceneNode
  const lines = other.lineage().length
  await scene.close(name)
  await other.db.put('away', name)
  await scene.startAll([name])
  await other.sync()
  assert.ok(other.lineage().length > lines, 'the view has changed')
}
