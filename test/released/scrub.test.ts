/** The records of the scrubber after a downgrade. */
import { ClassicLevel } from 'classic-level'
import test from 'tape'
import { isReserved } from '../../lib/store/keys.ts'
import { progressKey, repairKey } from '../../lib/store/layout.ts'
import { encodeOverwritten, encodeProgress, encodeRepair, overwrittenKey } from '../../lib/store/scrub-records.ts'
import { releasedPackage } from '../support/packages.ts'
import { eventually, tempDirectory } from '../support/toolkit.ts'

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
