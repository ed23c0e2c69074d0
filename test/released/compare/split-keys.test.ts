/** 1.0.0 looked for displaced keys with a `get()` of every key. This version must find the same with far fewer. */
import { cp } from 'node:fs/promises'
import test from 'tape'
import { Replicator } from '../../../index.ts'
import { releasedPackage } from '../../support/packages.ts'
import { chosenSeeds } from '../../support/seeds.ts'
import { tempDirectory } from '../../support/toolkit.ts'
import { heal, inspect, writeDisplacedStore } from '../../unit/replicator/split-keys/displaced-stores.ts'

for (const seed of chosenSeeds ?? [3, 4, 5]) {
  test(`the check heals the same keys as that of 1.0.0, seed ${seed}`, { timeout: 600_000 }, async t => {
    const [ours, theirs] = [await tempDirectory(t), await tempDirectory(t)]
    const keys = await writeDisplacedStore(ours, seed)
    await cp(ours, theirs, { recursive: true })
    const healed = await heal(theirs, (await releasedPackage('1.0.0')).Replicator)
    t.ok(healed > 0, `1.0.0 heals ${healed} keys`)
    // The gets of 1.0.0 start compactions, which can end a displacement before it is found.
    t.ok(await heal(ours, Replicator) >= healed, 'this version heals at least as many')
    t.deepEqual(await inspect(ours, keys), await inspect(theirs, keys))
  })
}
