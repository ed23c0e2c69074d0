/** Archives that a release wrote, plain and encrypted, with the databases of their cluster. */
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { Replicator } from '../../index.ts'
import { archive, restore, verify } from '../../lib/add-ons/archive/index.ts'
import type { ArchivingFacts, Moment } from '../support/released-fixtures.ts'
import { archives, LONG_TTL_MS, targetOf, unpack, userEntries } from '../support/released-fixtures.ts'
import { releases } from '../support/releases.ts'
import type { SceneNode } from '../support/scene.ts'

const timeout = 120_000

/** As JSON, with only the fields that `pinned` has: new ones may come. */
function fieldsLike (pinned: unknown, value: unknown): unknown {
  const names = new Set<string>()
  JSON.stringify(pinned, (name, field: unknown) => { names.add(name); return field })
  return JSON.parse(JSON.stringify(value, [...names]))
}

async function assertRestores (t: Test, folder: string, key: string | undefined, moments: readonly Moment[]): Promise<void> {
  for (const moment of moments) {
    const into = new MemoryLevel()
    const restored = await restore({ folder, ...key && { key }, into, ttl: false, to: targetOf(moment) })
    t.deepEqual(await into.iterator().all(), moment.entries, `the data at ${JSON.stringify(moment.to)}`)
    t.deepEqual([restored.position, restored.time], [moment.restored.position, new Date(moment.restored.time)], 'its position and time')
  }
}

for (const release of releases.filter(({ level }) => level >= 2)) {
  for (const { name, key } of archives) {
    test(`${name} archive of ${release.name}: it is whole, and restores exactly`, { timeout }, async (t) => {
      const { scene, facts } = unpack<ArchivingFacts>(t, release, 'archiving')
      const { verified, moments } = facts.archives[name] as ArchivingFacts['archives'][string]
      const folder = join(scene.directory, name)
      const found = await verify(folder, key ? { key } : {})
      t.ok(found.whole, 'it is whole')
      t.deepEqual(fieldsLike(verified, found), verified, 'verify() finds what the release found')
      await assertRestores(t, folder, key, moments)

      const into = Replicator(new MemoryLevel())
      t.teardown(() => into.close())
      await restore({ folder, ...key && { key }, into })
      for (const lasting of ['long', '!texts!ttl/fourth']) t.ok((await into.timeLeft(lasting) ?? 0) > LONG_TTL_MS / 2, `a replicator gets back the TTL of ${lasting}`)
      await into.put('once/fourth', 'changed')
      await into.put('once/fourth', 'fourth', { idempotencyKey: 'fourth' })
      t.equal(await into.db.get('once/fourth'), 'changed', 'and the idempotency keys')
    })

    test(`${name} archive of ${release.name}: this version continues it`, { timeout }, async (t) => {
      const { scene, facts } = unpack<ArchivingFacts>(t, release, 'archiving')
      const { moments } = facts.archives[name] as ArchivingFacts['archives'][string]
      const folder = join(scene.directory, name)
      const snapshots = (): string[] => readdirSync(folder).filter((file) => file.includes('.state.'))
      const before = snapshots()
      const [, b] = await scene.startAll() as [SceneNode, SceneNode]

      const onError = (error: Error): void => {
        t.error(error)
        // It would retry for ever.
        void backup.close()
      }
      // However old the fixture is, no snapshot is due.
      const backup = archive(b, folder, { ...key && { key }, stateEveryMs: LONG_TTL_MS, onError })
      await scene.write('continued', b, 5)
      await backup.flush()
      await backup.close()

      const { whole, branches } = await verify(folder, key ? { key } : {})
      t.deepEqual([whole, branches.length], [true, 1], 'it is one history without a gap')
      t.deepEqual(snapshots(), before, 'it goes on from the log, without a new snapshot')
      const into = new MemoryLevel()
      await restore({ folder, ...key && { key }, into, ttl: false })
      t.deepEqual(await into.iterator().all(), await userEntries(b.db), 'the newest state is that of the cluster')
      t.deepEqual(await into.hasMany(['unarchived-4', 'continued-4']), [true, true], 'with the writes that the release had not archived yet')
      await assertRestores(t, folder, key, moments.filter((moment) => targetOf(moment) !== undefined))
    })
  }
}
