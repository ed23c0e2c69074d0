/** What a release does to leave its fixtures. Each scene ends with SIGKILL, in the middle of something. */
import assert from 'node:assert/strict'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { format } from 'node:util'
import createDebug from 'debug'
import { MemoryLevel } from 'memory-level'
import type { Archive } from '../../lib/archive/index.ts'
import { importEntry } from './entry-points.ts'
import type { ArchivingFacts, ExpiringFacts, FollowingFacts, Moment } from './released-fixtures.ts'
import { archives, feedRanges, LONG_TTL_MS, readFeed, targetOf, userEntries } from './released-fixtures.ts'
import type { Release } from './releases.ts'
import type { Scene, SceneName, SceneNode } from './scene.ts'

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
    // The first to say so is the proposer, before its disk has it.
    createDebug.log = (...parts: unknown[]) => { if (/ accepted /.test(format(...parts)) && ++accepted === 2) scene.die(nodes[0] as SceneNode) }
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
    const { acquire } = await importEntry<typeof import('../../lib/lock/index.ts')>(root, 'quorum-level/lock')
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
    const { archive, restore, verify } = await importEntry<typeof import('../../lib/archive/index.ts')>(root, 'quorum-level/archive')
    const [, b] = await scene.startAll() as [SceneNode, SceneNode]
    const start = (): Archive[] => archives.map(({ name, key }) => {
      return archive(scene.nodes.get('a') as SceneNode, join(scene.directory, name), { key, delayMs: 3_600_000 })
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
        const into = new MemoryLevel()
        const restored = await restore({ folder, key, into, to: targetOf(moment) })
        assert.deepEqual(await userEntries(into), moment.entries, 'the release restores what the database held')
        checked.push({ ...moment, restored })
      }
      facts.archives[name] = { verified: await verify(folder, { key }), moments: checked }
    }
    scene.die(b, facts)
  }
}

export function scenesOf ({ level }: Release): SceneName[] {
  return ['writing', 'copying', 'joining', 'sublevel', ...level < 2 ? [] : ['expiring', 'following', 'archiving'] as const]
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
