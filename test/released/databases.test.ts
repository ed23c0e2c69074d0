/** Databases that the releases have left, killed in the middle of something. `test/support/make-released.ts` has made them. */
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import type { Test } from 'tape'
import { acquire } from '../../lib/add-ons/lock/index.ts'
import type { ExpiringFacts } from '../support/released-fixtures.ts'
import { LONG_TTL_MS, unpack, whenGone } from '../support/released-fixtures.ts'
import { NEWEST_LEVEL } from '../../lib/core/model/level.ts'
import { viewKey } from '../../lib/store/layout.ts'
import { releases } from '../support/releases.ts'
import type { Scene, SceneNode } from '../support/scene.ts'
import { errorCode } from '../support/toolkit.ts'

const timeout = 120_000

/** All is there that was ever acknowledged, on each of these nodes, and they hold the same. */
async function assertWhole (t: Test, { facts, nodes }: Scene, names: readonly string[]): Promise<Map<string, string>> {
  const all: Array<Array<[string, string]>> = []
  for (const name of names) {
    const node = nodes.get(name) as SceneNode
    await node.sync()
    all.push(await node.db.iterator().all())
    t.equal(node.stats().cluster, facts.cluster, `${name} belongs to the same cluster`)
  }
  const data = new Map(all[0])
  const missing = Object.entries(facts.clients).flatMap(([client, { acknowledged }]) => {
    return Array.from({ length: acknowledged }, (_, i) => `${client}-${i}`).filter((key) => data.get(key) !== key)
  })
  t.deepEqual(missing, [], 'every acknowledged write is there')
  t.ok(all.every((entries) => JSON.stringify(entries) === JSON.stringify(all[0])), `${names.join(', ')} hold the same`)
  return data
}

/** Resolves when the cluster works at the level to which it rises by itself. */
async function whenRisen (node: SceneNode): Promise<void> {
  while (node.stats().level < NEWEST_LEVEL) await new Promise<void>((resolve) => { node.once('view', () => { resolve() }) })
}

/** Opens them, uses them, writes on, and opens them again. `settle`: waits until keys have stopped expiring. */
async function reopen (
  t: Test, scene: Scene, names: readonly string[], use: () => Promise<void>, settle?: () => Promise<void>
): Promise<void> {
  for (const time of ['first', 'second']) {
    await scene.startAll()
    await settle?.()
    await assertWhole(t, scene, names)
    await use()
    const a = scene.nodes.get('a') as SceneNode
    await whenRisen(a)
    for (const name of names) await scene.write(`${time}-${name}`, scene.nodes.get(name) as SceneNode, 10)
    await assertWhole(t, scene, names)
    t.equal(a.stats().level, NEWEST_LEVEL, 'the level has risen by itself')
    await scene.closeAll()
  }
}

/** The members of the cluster, by name. */
function membersOf (node: SceneNode): string[] {
  const { id, name, members, peers } = node.stats()
  return members.map((member) => member === id ? name : peers.find((peer) => peer.id === member)?.name ?? '').sort()
}

for (const release of releases) {
  test(`databases of ${release.name}: all were killed while writing`, { timeout }, async (t) => {
    const { scene } = unpack(t, release, 'writing')
    await reopen(t, scene, ['a', 'b', 'o'], async () => {
      const [a, b, p] = ['a', 'b', 'p'].map((name) => scene.nodes.get(name)) as [SceneNode, SceneNode, SceneNode]
      t.deepEqual([membersOf(a), a.stats().witnesses.length], [['a', 'b', 'w'], 1])
      t.deepEqual([a.stats().logPlace, b.stats().logPlace], ['files', 'store'])
      for (const [transaction, outcome] of Object.entries(scene.facts.outcomes)) t.equal(await b.outcome(transaction), outcome, `${transaction} is ${outcome}`)
      await a.db.put('once', 'first', { idempotencyKey: 'order 1' })
      t.equal(await b.db.get('once'), 'second', 'a write that is called again has no effect')
      await b.db.put('once', 'third', { idempotencyKey: 'order 1' }).then(() => { t.fail('the key was used') }, ({ code }) => { t.equal(code, 'LEVEL_KEY_REUSED') })
      await p.sync()
      t.deepEqual(await p.db.iterator().all(), [['!lists!milk', '2 bottles']], 'an observer holds its sublevel')
    })
  })

  test(`databases of ${release.name}: a member has half a copy`, { timeout }, async (t) => {
    const { scene } = unpack(t, release, 'copying')
    await reopen(t, scene, ['a', 'b', 'c'], async () => {
      const c = scene.nodes.get('c') as SceneNode
      t.deepEqual(membersOf(c), ['a', 'b', 'c'])
      t.equal(await c.db.get('large-299'), '9'.repeat(10_000))
    })
  })

  test(`databases of ${release.name}: the members are changing`, { timeout }, async (t) => {
    const { scene } = unpack(t, release, 'joining')
    await reopen(t, scene, ['a', 'b', 'c', 'd'], async () => {
      t.deepEqual(membersOf(scene.nodes.get('a') as SceneNode), ['a', 'b', 'c', 'd'])
    })
  })

  test(`databases of ${release.name}: a sublevel is replicated`, { timeout }, async (t) => {
    const { scene } = unpack(t, release, 'sublevel')
    await reopen(t, scene, ['a', 'b'], async () => {
      for (const [name, db] of scene.databases) t.deepEqual(await db.getMany(['local', '!shop!b-0']), [name, 'b-0'], `${name} keeps what is outside of it`)
    })
  })
}

for (const release of releases.filter(({ level }) => level >= 2)) {
  test(`databases of ${release.name}: TTL and ephemeral keys, locks and transactions`, { timeout }, async (t) => {
    const { scene, facts } = unpack<ExpiringFacts>(t, release, 'expiring')
    const names = ['a', 'b', 'c']
    const settle = async (): Promise<void> => {
      for (const node of scene.nodes.values()) await whenGone(node, names.flatMap((name) => [`short/${name}`, `ephemeral/${name}`]))
    }
    await reopen(t, scene, names, async () => {
      for (const [name, node] of scene.nodes) {
        t.deepEqual(await node.db.getMany([`long/${name}`, `kept/${name}`]), [name, name], `${name}: keys that are not due are there`)
        const left = await node.timeLeft(`long/${name}`) ?? 0
        t.ok(left > LONG_TTL_MS / 2 && left <= LONG_TTL_MS, 'a TTL goes on')
        t.equal(await node.timeLeft(`kept/${name}`), null, 'a TTL that was overwritten stays off')
        const lock = await acquire(node, name)
        t.ok(lock.token > (facts.tokens[name] as number), 'the lock of the dead process is free, and its fencing token rises')
        await lock.release()
        await node.transaction((tx) => { tx.put('stock', 'first') }, { idempotencyKey: 'order 2' })
        t.equal(await node.db.get('stock'), 'second', 'a transaction that is called again has no effect')
      }
    }, settle)
  })
}

for (const release of releases.filter(({ level }) => level >= 4)) {
  test(`databases of ${release.name}: a scrub compares the members, and finds no damage`, { timeout }, async (t) => {
    const { scene } = unpack(t, release, 'archiving')
    const [a] = await scene.startAll() as [SceneNode]
    const { complete, keys, damagedKeys, disputedKeys } = await a.scrub()
    t.deepEqual([complete, keys > 0, damagedKeys, disputedKeys], [true, true, 0, 0])
  })

  test(`databases of ${release.name}: the watermark shows that the store has lost a record`, { timeout }, async (t) => {
    const { scene } = unpack(t, release, 'adapters')
    const db = new ClassicLevel<Uint8Array, Uint8Array>(join(scene.directory, 'a'), { keyEncoding: 'view' })
    await db.del(viewKey)
    await db.close()
    // Fixtures have no LOCK. One that is newer than the watermark would mean that the store was restored from a copy.
    const watermark = join(scene.directory, 'a/quorum-level/watermark')
    writeFileSync(watermark, readFileSync(watermark))
    const a = scene.start('a')
    a.on('error', () => {})
    t.equal(await errorCode(a.ready()), 'LEVEL_LOG_CORRUPT')
    t.match(String(a.stats().lastError), /its record 'view' is missing/)
  })
}
