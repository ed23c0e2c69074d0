/** The records and folders of exchanges, and the databases of eventual nodes, as a release left them. */
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../index.ts'
import { exchange } from '../../lib/add-ons/exchange/index.ts'
import type { ConflictFacts } from '../support/released-add-ons.ts'
import { conflictsOf, exchangeOf, flushInTurn, startExchanges, typesOf } from '../support/released-add-ons.ts'
import { archives, LONG_TTL_MS, unpack } from '../support/released-fixtures.ts'
import { releases } from '../support/releases.ts'
import type { Database, SceneNode } from '../support/scene.ts'
import { errorCode } from '../support/toolkit.ts'

const timeout = 120_000
const inFolder = { adopted: 'lisbon', both: 'oslo', lasting: 'lisbon', unread: 'lisbon' }

async function assertHolds (t: Test, node: SceneNode, expected: object, message: string): Promise<void> {
  await node.sync()
  for (const { name } of archives) {
    const db = node.db.sublevel(name)
    t.deepEqual(Object.fromEntries(await db.iterator().all()), expected, `${name}: ${message}`)
    t.ok((await node.timeLeft('lasting', { db }) ?? 0) > LONG_TTL_MS / 2, 'with the TTL')
  }
}

for (const release of releases.filter(({ level }) => level >= 3)) {
  test(`exchange folders of ${release.name}: a new site reads them`, { timeout }, async (t) => {
    const node = Replicator(new MemoryLevel() as unknown as Database)
    t.teardown(() => node.close())
    const { scene: { directory }, facts } = unpack<ConflictFacts>(t, release, 'exchanging')
    const site = startExchanges({ exchange }, node, { site: 'rome', directory, onError: t.error })
    await flushInTurn(site)
    await assertHolds(t, node, inFolder, 'all that was sent')
    t.deepEqual(await Promise.all(site.map(conflictsOf)), facts.conflicts, 'and the conflicts')
  })

  test(`exchanges of ${release.name}: the sites go on where they were killed`, { timeout }, async (t) => {
    const { scene, facts } = unpack<ConflictFacts>(t, release, 'exchanging')
    const [a, b, x] = await scene.startAll() as [SceneNode, SceneNode, SceneNode]
    const options = { directory: scene.directory, onError: t.error }
    const [lisbon, standby] = [a, b].map((node) => startExchanges({ exchange }, node, { site: 'lisbon', ...options }))
    const oslo = startExchanges({ exchange }, x, { site: 'oslo', ...options })
    const converge = (): Promise<void> => flushInTurn(oslo, [...lisbon ?? [], ...standby ?? []], oslo)

    await converge()
    const all = { ...inFolder, 'unsent-lisbon': 'lisbon', 'unsent-oslo': 'oslo' }
    for (const [name, node] of scene.nodes) await assertHolds(t, node, all, `${name} has the writes of both sites`)
    t.deepEqual(await Promise.all(oslo.map(conflictsOf)), facts.conflicts, 'the conflicts keep their sites and times')
    t.deepEqual(oslo.map((one) => one.stats().tombstones), [1, 1], 'the tombstone is kept')

    for (const { name } of archives) await b.db.sublevel(name).put('both', 'resolved')
    await converge()
    await assertHolds(t, x, { ...all, both: 'resolved' }, 'a new write replaces the old versions')
    t.deepEqual(await Promise.all(oslo.map(conflictsOf)), [[], []], 'and ends the conflict')
  })

  test(`eventual nodes of ${release.name}: they go on where they were killed`, { timeout }, async (t) => {
    const { scene, facts } = unpack<ConflictFacts>(t, release, 'eventual')
    const [, f] = await scene.startAll() as [SceneNode, SceneNode]
    await exchangeOf(f).flush()
    const written = ['e', 'f'].flatMap((name) => Array.from({ length: 5 }, (_, i) => [`${name}-${i}`, `${name}-${i}`]))
    for (const [name, node] of scene.nodes) {
      t.deepEqual(await node.db.iterator().all(), [['both', 'f'], ...written], `${name} has the writes of both`)
      t.deepEqual([await conflictsOf(exchangeOf(node))], facts.conflicts, 'and the conflict')
    }
  })
}

for (const release of releases.filter(({ level }) => level >= 4)) {
  test(`counters and sets of ${release.name}: they go on where they were killed`, { timeout }, async (t) => {
    const { scene } = unpack(t, release, 'counting')
    const read = async (node: SceneNode): Promise<unknown> => {
      const { likes, tags } = typesOf(node)
      return [await likes.get('größer'), await tags.values('größer')]
    }
    const [e] = await scene.startAll(['e']) as [SceneNode]
    t.deepEqual(await read(e), [3, ['deleted later', 'kept']], 'what had arrived')

    const [f] = await scene.startAll(['f']) as [SceneNode]
    await typesOf(e).likes.increment('größer', 100)
    await typesOf(e).tags.add('größer', 'new')
    await flushInTurn([exchangeOf(f)], [exchangeOf(e)])
    for (const [name, node] of scene.nodes) t.deepEqual(await read(node), [113, ['kept', 'new', 'unsent']], `${name} has all`)
  })

  test(`eventual nodes of ${release.name}: what was confirmed stays confirmed`, { timeout }, async (t) => {
    const { scene } = unpack(t, release, 'counting')
    const [e] = await scene.startAll(['e']) as [SceneNode]
    await exchangeOf(e).flush()
    await e.db.put('new', 'e')
    t.equal(await errorCode(exchangeOf(e).flush({ timeoutMs: 300 })), 'LEVEL_TIMEOUT', 'only a new write needs another node')
  })
}
