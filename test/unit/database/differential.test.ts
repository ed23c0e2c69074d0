import { randomBytes } from 'node:crypto'
import { AbstractLevel } from 'abstract-level'
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import type { Test } from 'tape'
import { demote } from '../../support/demote.ts'
import { nodeOf } from '../../support/hidden.ts'
import { hasDefaultSeeds } from '../../support/seeds.ts'
import { searchSeeds } from '../../support/tier.ts'
import type { TestNode } from '../../support/toolkit.ts'
import { cluster, defer, errorCode, eventually, tempDirectory } from '../../support/toolkit.ts'
import { noise, RandomCalls, show } from './random-calls.ts'

// No call can tell a wrapped database from a plain one, while other nodes write.

const timeout = 300_000

const roles = ['coordinator', 'follower', 'learner'] as const

async function setUp (t: Test, role: typeof roles[number]) {
  const plain = new ClassicLevel(await tempDirectory(t))
  defer(t, () => plain.close())
  // A busy machine must not change the roles.
  const steady = { failureTimeoutMs: 60_000, coordinator: 'fixed', demotion: role === 'learner' ? 'auto' : 'off' } as const
  const { nodes } = await cluster(t, { store: 'disk', minConsensus: 1, ...steady })
  const node = nodes.find(({ replicator }) => replicator.stats().isCoordinator === (role === 'coordinator'))!
  if (role === 'learner') await demote(node, nodes)
  for (const db of [plain, node.db]) await db.put(noise.key, noise.value)

  const state = { isOver: false }
  const writers = nodes.filter(other => other !== node).map(async ({ db }) => {
    while (!state.isOver) await db.put(noise.key, noise.value)
  })
  defer(t, async () => {
    state.isOver = true
    await Promise.all(writers)
  })
  return { plain, node, wrapped: node.db as unknown as ClassicLevel }
}

/** Some acknowledged writes are not in the store yet. */
function defers ({ replicator }: TestNode): boolean {
  const core = nodeOf(replicator).core!
  return core.visible > core.applied
}

/** Snapshots stop deferral for a second. Without that pause, they have an overlay far more often. */
function keepDeferring (node: TestNode): void {
  nodeOf(node.replicator).requests.reads.onRead = () => {}
}

for (const role of roles) {
  test(`random calls give the same results on a ${role} as on a plain database`, { timeout }, async (t) => {
    const { plain, node, wrapped } = await setUp(t, role)
    keepDeferring(node)
    const used = new Set<string>()
    let deferred = 0
    const [plainEvents, events] = [plain, wrapped].map(db => {
      const seen: string[] = []
      db.on('write', operations => { seen.push(show(operations.map(({ type, key }: any) => [type, key]))) })
      db.on('clear', () => { seen.push('clear') })
      db.hooks.prewrite.add(({ type, key }) => { seen.push(`hook ${type} ${String(key)}`) })
      return seen
    }) as [string[], string[]]

    for (const seed of searchSeeds(10, 3)) {
      const [expected, actual] = [new RandomCalls(plain, seed), new RandomCalls(wrapped, seed)]
      for (let round = 0; round < 60; round++) {
        await Promise.all([expected.round(), actual.round()])
        if (defers(node)) deferred++
      }
      await Promise.all([expected.end(), actual.end()])
      const at = expected.transcript.findIndex((line, i) => line !== actual.transcript[i])
      t.equal(actual.transcript[at], expected.transcript[at], `seed ${seed}: ${actual.transcript.length} results`)
      for (const name of actual.used) used.add(name)
    }
    t.same(events.sort(), plainEvents.sort(), 'hooks and events')
    if (role === 'learner' || hasDefaultSeeds) t.ok(role === 'learner' ? deferred === 0 : deferred > 0, `${deferred} rounds ended with deferred writes`)

    if (!hasDefaultSeeds) return
    const methods = [AbstractLevel, ClassicLevel].flatMap(({ prototype }) => Object.getOwnPropertyNames(prototype))
    t.same(methods.filter(name => !used.has(name) && !/^_|^constructor$/.test(name)).sort(), [
      // Tested below.
      'approximateSize', 'compactRange', 'getProperty',
      // These touch no data, and the suites in test/level have them.
      'attachResource', 'close', 'defer', 'deferAsync', 'detachResource', 'location', 'open', 'parent', 'prefixKey', 'status'
    ].sort(), 'the methods that no random call uses')
    const options = 'gt gte lt lte reverse limit keys values keyEncoding valueEncoding snapshot signal fillCache sync'
    t.same([...options.split(' '), 'highWaterMarkBytes'].filter(name => !used.has(name)), [], 'no option is unused')
  })

  test(`compaction frees the same on a ${role}`, { timeout }, async (t) => {
    const { plain, node, wrapped } = await setUp(t, role)
    const results = []
    for (const db of [plain, wrapped]) {
      const size = async () => Math.round(await db.approximateSize('a', 'z') / 1e5)
      for (let i = 0; i < 10; i++) await db.put(`k${i}`, randomBytes(1e4).toString('hex'))
      await db.compactRange('a', 'z')
      const full = await size()
      await db.clear({ gte: 'a', lt: 'z' })
      await db.compactRange('a', 'z')
      results.push([full > 0, await size(), typeof db.getProperty('leveldb.stats'), await errorCode((db as any).compactRange())])
    }
    t.same(results, Array(2).fill([true, 0, 'string', 'TypeError']))
    if (role !== 'learner') await eventually(() => defers(node))
  })
}

test('an abort ends all() of a snapshot that has an overlay', { timeout }, async (t) => {
  const { node, wrapped } = await setUp(t, 'follower')
  keepDeferring(node)
  await wrapped.batch(Array.from({ length: 5000 }, (_, i) => ({ type: 'put', key: String(i), value: 'v' })))
  const snapshot = await eventually(() => defers(node) && wrapped.snapshot())
  const controller = new AbortController()
  const all = wrapped.iterator({ snapshot, signal: controller.signal }).all()
  controller.abort()
  t.equal(await errorCode(all), 'LEVEL_ABORTED')
  await snapshot.close()
})

test('a loop that polls an unapplied key does not block the event loop', { timeout }, async (t) => {
  const { node, wrapped } = await setUp(t, 'coordinator')
  await eventually(async () => {
    await wrapped.put('k', 'v')
    return defers(node)
  })
  const state = { hasTurned: false }
  setImmediate(() => { state.hasTurned = true })
  let reads = 0
  while (!state.hasTurned && reads++ < 1000) await wrapped.get('k')
  t.ok(state.hasTurned)
})
