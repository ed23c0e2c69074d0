/** What a power cut leaves of a restore or a load that has succeeded. */
import fs from 'node:fs'
import { dirname, join } from 'node:path'
import { ClassicLevel } from 'classic-level'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { load, restore } from '../../../../lib/add-ons/archive/index.ts'
import { asRestore } from '../../../../lib/add-ons/archive/restore-turn.ts'
import { SimDisk } from '../../../../lib/tools/sim/disk.ts'
import { SimCluster } from '../../../../lib/tools/sim/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { hasDefaultSeeds, seedsOr } from '../../../support/seeds.ts'
import { defer, tempDirectory } from '../../../support/toolkit.ts'
import { MemoryFolder } from './memory-folder.ts'
import { alone, round } from './one-node.ts'

const timeout = 60_000
const RESTORING = '!quorum-level-archive!restoring'

/** Writes each change to the disk too. As in classic-level, `clear()` cannot sync. */
function storeOn (disk: SimDisk, random: Random): MemoryLevel<string, string> {
  const db = new MemoryLevel<string, string>()
  const write = (changes: Array<{ key: string, value?: unknown }>, options?: { sync?: boolean }): void => {
    if (random.chance(0.3)) disk.changeFile()
    const number = disk.write(changes.map(({ key, value }) => ({
      key: Buffer.from(key).toString(), value: value === undefined ? null : new Uint8Array(1)
    })))
    if (options?.sync === true) disk.sync(number)
  }
  const observers: Record<string, (...args: any[]) => unknown> = {
    _batch: write,
    _put: (key, value, options) => write([{ key, value }], options),
    _del: (key, options) => write([{ key }], options),
    _clear: async range => write((await db.keys(range).all()).map(key => ({ key })))
  }
  for (const [name, observe] of Object.entries(observers)) {
    const method = (db as any)[name].bind(db)
    Object.assign(db, { [name]: async (...args: unknown[]) => { await observe(...args); await method(...args) } })
  }
  return db
}

test('a power cut takes nothing from a restore or a load, and brings nothing back', { timeout }, async (t) => {
  const { db, replicator } = alone(t)
  const folder = new MemoryFolder()
  const entries = ['a', 'b', 'c'].map(key => ({ key, value: 'x'.repeat(270_000) }))
  for (const { key, value } of entries) await db.put(key, value)
  await round(replicator, folder, async () => {})
  const ways: Record<string, (into: MemoryLevel<string, string>) => Promise<unknown>> = {
    load: into => load(into, entries),
    restore: into => restore({ folder, into }),
    'a restore that begins again': async into => {
      const interrupt = (): void => { throw new Error('interrupted') }
      into.once('write', interrupt)
      t.match(await restore({ folder, into }).then(String, String), /interrupted/)
      await into.put('stale', '1', { sync: true } as object)
      await restore({ folder, into })
    }
  }
  for (const seed of seedsOr(1, 8)) {
    for (const [name, fill] of Object.entries(ways)) {
      const disk = new SimDisk()
      await fill(storeOn(disk, new Random(seed)))
      disk.cutPower(0)
      t.deepEqual(disk.range(null, null).map(([key]) => key), ['a', 'b', 'c'], `seed ${seed}, ${name}`)
    }
  }
})

test('each new directory is synced in its parent', { timeout }, async (t) => {
  const root = fs.realpathSync(await tempDirectory(t))
  const source = alone(t)
  const folder = new MemoryFolder()
  await round(source.replicator, folder, () => source.db.put('a', '1'))
  const synced = new Set<unknown>()
  const { open } = fs.promises
  defer(t, () => { fs.promises.open = open })
  fs.promises.open = async (path, ...rest) => {
    const handle = await open(path, ...rest)
    const sync = handle.sync.bind(handle)
    return Object.assign(handle, { sync: async () => { await sync(); synced.add(path) } })
  }
  for (const way of ['restore', 'load']) {
    const into = new ClassicLevel(join(root, way, 'db'))
    synced.clear()
    await (way === 'load' ? load(into.sublevel('part'), [{ key: 'a', value: '1' }]) : restore({ folder, into }))
    t.deepEqual([into.location, dirname(into.location), root].filter(path => !synced.has(path)), [], way)
    await into.close()
  }
})

test('a node refuses reads after a power cut only if the restore has not finished', { timeout }, async (t) => {
  let lostEnds = 0
  for (const seed of seedsOr(1, 8)) {
    for (const isFinished of [true, false]) {
      const cluster = new SimCluster({ seed, names: seed % 2 === 0 ? ['a'] : ['a', 'b', 'c'] })
      const machine = cluster.start().machine('a')
      await cluster.until(machine.db.put(RESTORING, '{}'))
      await cluster.run(() => false, 1000)
      machine.disk.flush()
      await cluster.until(isFinished ? machine.db.del(RESTORING) : asRestore(machine.db, () => machine.db.put('a', '1')))
      machine.cutPower()
      if (isFinished && machine.disk.get(RESTORING) !== undefined) lostEnds++
      await cluster.start().until(machine.replicator.ready())
      await cluster.run(() => false, 1000)
      const outcome = await cluster.until(machine.db.get('a').then(() => 'read', error => error.code))
      t.equal(outcome, isFinished ? 'read' : 'LEVEL_INCOMPLETE', `seed ${seed}`)
    }
  }
  if (hasDefaultSeeds) t.ok(lostEnds > 0, 'some stores have lost the end of a finished restore')
})
