/** A node that is held at a release's level writes only what that release can open, its background jobs included. */
import test from 'tape'
import { Replicator } from '../../../index.ts'
import { currentPackage, releasedPackage } from '../../support/packages.ts'
import { assertLanesGoOn, storeLanes } from '../../support/released-queues.ts'
import { assertCustomersHold, customersOf, storeCustomers } from '../../support/released-tables.ts'
import { mixedReleases } from '../../support/left-out.ts'
import type { SceneReplicator } from '../../support/scene.ts'
import { casts, Scene } from '../../support/scene.ts'
import { defer, eventually, tempDirectory } from '../../support/toolkit.ts'

for (const { name, level } of mixedReleases) {
  test(`${name} opens a cluster that has copied and scrubbed at its level`, { timeout: 120_000 }, async t => {
    const released = await releasedPackage(name)
    const scene = new Scene(Replicator, casts.copying, await tempDirectory(t))
    defer(t, () => scene.closeAll())
    const [a, b] = await scene.startAll(['a', 'b', 'c'], { level })
    await scene.close('c')
    await a!.db.put('key 0', 'x')
    const missed = a!.stats().applied + 1
    // The logs are truncated in the background. Until both are, c could catch up without a copy.
    for (let i = 0; i < 100 || [a!, b!].some(node => node.stats().logStart <= missed); i++) {
      await a!.db.put(`key ${i % 100}`, 'x'.repeat(4096))
    }

    const phases = new Set<string>()
    const c = scene.start('c', { level }).on('sync', ({ phase }) => { phases.add(phase) })
    await c.ready()
    t.ok(phases.has('copy'), 'a member gets a copy')
    for (const node of [a!, b!, c]) await node.scrub()
    await eventually(() => [a!, b!, c].every(node => node.stats().scrub.checkedAt !== null))
    await scene.closeAll()

    const old = ['a', 'b', 'c'].map(node => scene.start(node, {}, released.Replicator as SceneReplicator))
    await Promise.all(old.map(node => node.ready()))
    await old[0]!.db.put('after', 'the downgrade')
    for (const { db } of old) t.equal((await db.keys().all()).length, 101)
  })
}

for (const { name } of mixedReleases) {
  test(`${name} goes on with the indexes and the jobs that this version has stored`, { timeout: 120_000 }, async t => {
    const released = await releasedPackage(name)
    const scene = new Scene(Replicator, casts.lanes, await tempDirectory(t))
    defer(t, () => scene.closeAll())
    const [a] = await scene.startAll()
    await storeCustomers(customersOf(currentPackage, a!))
    await storeLanes(currentPackage, a!)
    await scene.closeAll()

    const [, b] = ['a', 'b'].map(node => scene.start(node, {}, released.Replicator as SceneReplicator))
    await b!.ready()
    await assertCustomersHold(t, customersOf(released, b!))
    await assertLanesGoOn(t, released, b!)
  })
}
