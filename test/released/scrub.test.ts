/** The records and notices of the scrubber, as 0.4.0 meets them. */
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { codes, ReplicatorError } from '../../lib/base/errors.ts'
import { isReserved } from '../../lib/store/keys.ts'
import { progressKey, repairedKey, repairKey } from '../../lib/store/layout.ts'
import {
  encodeOverwritten, encodeProgress, encodeRepair, encodeRepaired, overwrittenKey
} from '../../lib/store/scrub-records.ts'
import { nodeOf } from '../support/hidden.ts'
import { currentPackage, releasedPackage } from '../support/packages.ts'
import type { SceneReplicator } from '../support/scene.ts'
import { casts, Scene } from '../support/scene.ts'
import { defer, eventually, tempDirectory } from '../support/toolkit.ts'

test('0.4.0 starts beside the records of the scrubber, expires keys, and purges them', { timeout: 120_000 }, async t => {
  const { Replicator } = await releasedPackage('0.4.0')
  const directory = await tempDirectory(t)
  const openRaw = (): ClassicLevel<Uint8Array, Uint8Array> =>
    new ClassicLevel(directory, { keyEncoding: 'view', valueEncoding: 'view' })
  const start = async () => {
    const db = new ClassicLevel(directory)
    const replicator = Replicator(db, { consistency: 'strong', minConsensus: 0 })
    replicator.on('error', t.error)
    await replicator.ready()
    return { db, replicator }
  }
  const first = await start()
  await first.db.put('owned', 'x', { ephemeral: true })
  await first.db.put('kept', 'x')
  await first.db.close()

  const raw = openRaw()
  await raw.put(repairKey, encodeRepair(Uint8Array.of(1)))
  await raw.put(repairedKey, encodeRepaired({ at: 1, keys: 1 }))
  await raw.put(progressKey, encodeProgress({ since: 1, tablesAt: 2, comparedAt: 3, pass: null }))
  await raw.put(overwrittenKey(0), encodeOverwritten({ at: 1, entries: [[Uint8Array.of(1), Uint8Array.of(2)]] }))
  await raw.close()

  const { db, replicator } = await start()
  await db.put('ttl', 'x', { ttlMs: 100 })
  t.ok(await eventually(async () => (await db.keys().all()).join() === 'kept'))
  t.equal((await replicator.scrub()).complete, true)
  await replicator.release({ purge: true })
  await db.close()
  const purged = openRaw()
  t.same((await purged.keys().all()).filter(isReserved), [])
  await purged.close()
})

test('a member of 0.4.0 ignores the notices of damage', { timeout: 120_000 }, async t => {
  const { Replicator } = await releasedPackage('0.4.0')
  const scene = new Scene(currentPackage.Replicator as SceneReplicator, casts.autopilot, await tempDirectory(t))
  defer(t, () => scene.closeAll())
  const [a, b, old] = [scene.start('a'), scene.start('b'), scene.start('c', {}, Replicator as SceneReplicator)]
  const errors: unknown[] = []
  // It dials nodes that are starting.
  old.on('error', error => { if ((error as ReplicatorError).code !== codes.connectionLost) errors.push(error) })
  await Promise.all([a, b, old].map(node => node.ready()))
  const damage = (): string => b.stats().scrub.damage.map(({ name, state }) => `${name} ${state}`).join()

  nodeOf(a).fail(new ReplicatorError(codes.corruption, 'Damaged by a test'))
  await eventually(() => damage() === 'a set-aside' && [a, b, old].every(node => node.stats().live.length === 3))
  await a.ready()
  const sessions = (): number => old.trace().filter(({ event }) => event === 'up').length
  const before = sessions()
  t.equal(await a.acknowledgeDamage(), 1)
  await eventually(() => damage() === '')
  await a.db.put('after', 'the notices')
  t.equal(await old.db.get('after'), 'the notices')
  await eventually(async () => (await old.scrub()).complete)
  t.same([errors, sessions()], [[], before], 'it has no error, and keeps its sessions')
})
