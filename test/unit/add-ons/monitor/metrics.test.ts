import { mkdtempSync, rmSync } from 'node:fs'
import promises from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import { Registry } from 'prom-client'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../../../index.ts'
import { contentType, exposition } from '../../../../lib/add-ons/monitor/exposition.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'

const timeout = 20_000
const archive = { stats: () => ({ folder: '/backup', position: 1, behindMs: 0, behindEntries: 0, running: true, error: null }) }

async function start (t: Test, name: string, location?: string) {
  const db = (location === undefined ? new MemoryLevel() : new ClassicLevel(location)) as MemoryLevel
  const replicator = Replicator(db, { name })
  t.teardown(async () => { await replicator.close(); await db.close() })
  await replicator.ready()
  return replicator
}

/** The name of the node that each `level_database` shows. */
async function shownIn (registry: Pick<Registry, 'metrics'>): Promise<Record<string, string>> {
  const text = await registry.metrics()
  const series = text.split('\n').filter(line => /^\w/.test(line)).map(line => line.replace(/ \S+$/, ''))
  if (new Set(series).size < series.length) throw new Error(`A series comes twice:\n${text}`)
  const infos = [...text.matchAll(/^quorum_level_info{(?:level_database="(.*?)")?.*name="(.*?)"/gm)]
  return Object.fromEntries(infos.map(([, database = '', name = '']) => [database, name]))
}

test('the text is the same with and without a registry', { timeout }, async (t) => {
  const replicator = await start(t, 'a "strange"\\\nname\n\\')
  await replicator.db.put('key', 'value')
  const stats = replicator.stats()
  const watched = { db: replicator.db, stats: () => stats, trace: () => [], digest: () => replicator.digest(), on: () => {} }
  for (const database of [undefined, 'or"ders']) {
    const registry = new Registry()
    monitor(watched, { registry, archive, database })
    t.equal(await exposition({ replicator: watched, archive, database: database ?? '' }), await registry.metrics())
    t.equal(contentType, registry.contentType)
  }
})

test('rejections are counted from 0', { timeout }, async (t) => {
  const replicator = await start(t, 'a')
  const counts = async (rejectedWrites: object): Promise<unknown> => {
    const watched = { db: replicator.db, stats: () => ({ ...replicator.stats(), rejectedWrites }) } as never
    return (await exposition({ replicator: watched, archive: null, database: '' })).match(/LEVEL_(TIMEOUT|WITNESS).*/g)
  }
  t.deepEqual(await counts({}), ['LEVEL_TIMEOUT"} 0'])
  t.deepEqual(await counts({ LEVEL_WITNESS: 1, LEVEL_TIMEOUT: 2 }), ['LEVEL_TIMEOUT"} 2', 'LEVEL_WITNESS"} 1'])
})

test('free disk space is shown where it is known', { timeout }, async (t) => {
  const { statfs } = promises
  t.teardown(() => { promises.statfs = statfs; syncBuiltinESMExports() })
  const replicator = await start(t, 'a')
  const disk = async (db: object, answer: () => Promise<object>): Promise<unknown> => {
    promises.statfs = answer as never
    syncBuiltinESMExports()
    const watched = { db, stats: () => replicator.stats() } as never
    return (await exposition({ replicator: watched, archive: null, database: '' })).match(/(?<=^quorum_level_disk_)\w+_bytes .*/gm)
  }
  const blocks = { bsize: 4096, bavail: 1, blocks: 10 }
  t.deepEqual(await disk({ location: '.' }, async () => blocks), ['free_bytes 4096', 'size_bytes 40960'])
  t.deepEqual(await disk({ location: '.' }, async () => ({ ...blocks, frsize: 512 })), ['free_bytes 512', 'size_bytes 5120'])
  t.equal(await disk({ location: '.' }, async () => { throw new Error('EIO') }), null)
  const filling = { location: '.' }
  await disk(filling, async () => blocks)
  t.deepEqual(await disk(filling, async () => ({ ...blocks, bavail: 0 })), ['free_bytes 0', 'size_bytes 40960'], 'it is read again')
  t.equal(await disk({}, async () => blocks), null, 'a store in memory')
})

for (const type of [Registry.PROMETHEUS_CONTENT_TYPE, Registry.OPENMETRICS_CONTENT_TYPE]) {
  test(`several databases share a registry: ${type}`, { timeout }, async (t) => {
    const registry = new Registry()
    registry.setContentType(type as never)
    const [a, b, c, d] = [await start(t, 'a'), await start(t, 'b'), await start(t, 'c'), await start(t, 'd')]
    monitor(a, { registry })
    t.deepEqual(await shownIn(registry), { '': 'a' })
    monitor(b, { registry, archive })
    monitor(c, { registry, database: 'orders' })
    monitor(b, { registry })
    t.deepEqual(await shownIn(registry), { '': 'a', 2: 'b', orders: 'c' }, 'a second monitor adds nothing')
    t.deepEqual((await registry.metrics()).match(/^quorum_level_archive_running.*/gm), ['quorum_level_archive_running{level_database="2"} 1'])
    t.throws(() => monitor(d, { registry, database: 'orders' }), /^TypeError: .*'orders' is in use/)
    await c.close()
    monitor(d, { registry, database: 'orders' })
    t.deepEqual(await shownIn(registry), { '': 'a', 2: 'b', orders: 'd' }, 'the name of a closed one is free')
    registry.clear()
    monitor(b, { registry })
    t.deepEqual(await shownIn(registry), { '': 'b' }, 'a cleared registry starts anew')
  })
}

test('a database keeps its series when it reopens', { timeout }, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'quorum-level-metrics-'))
  const registry = new Registry()
  const [a, b] = [await start(t, 'a', join(folder, 'a')), await start(t, 'b', join(folder, 'b'))]
  for (const replicator of [a, b]) monitor(replicator, { registry })
  await a.db.close()
  t.match(await registry.metrics(), /^quorum_level_status{status="closed"} 1$/m)
  await a.db.open()
  await a.ready()
  t.match(await registry.metrics(), /^quorum_level_status{status="ready"} 1$/m, 'with the same replicator')

  for (const replicator of [a, b]) await replicator.db.close()
  const [newB, newA] = [await start(t, 'b', join(folder, 'b')), await start(t, 'a', join(folder, 'a'))]
  for (const replicator of [newB, newA]) monitor(replicator, { registry })
  t.deepEqual(await shownIn(registry), { '': 'a', 2: 'b' }, 'with new ones, in another order')
  t.doesNotMatch(await registry.metrics(), /status="closed"} 1/)

  await newA.db.close()
  monitor(await start(t, 'c'), { registry })
  t.deepEqual(await shownIn(registry), { '': 'c', 2: 'b' }, 'another store follows a closed one')
  await newA.db.open()
  await newA.ready()
  t.deepEqual(await shownIn(registry), { '': 'c', 2: 'b', 3: 'a' }, 'which is not lost if it comes back')
  t.teardown(() => { rmSync(folder, { recursive: true }) })
})

test('a registry needs no more than the three members of its type', { timeout }, async (t) => {
  const inner = new Registry()
  const names: string[] = []
  const registry = { contentType, metrics: () => inner.metrics(), registerMetric: (metric: any) => { names.push(metric.name); inner.registerMetric(metric) } }
  for (const name of ['a', 'b']) monitor(await start(t, name), { registry })
  t.deepEqual(await shownIn(registry), { '': 'a', 2: 'b' })
  t.equal(new Set(names).size, names.length, 'each metric is registered once')
})
