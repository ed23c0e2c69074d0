import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { codes, ReplicatorError } from '../../../../lib/base/errors.ts'
import { exchange } from '../../../../lib/add-ons/exchange/index.ts'
import { RawSnapshot } from '../../../../lib/replicator/kernel/raw-snapshot.ts'
import { defer, errorCode } from '../../../support/toolkit.ts'

for (const explicitSnapshots of [true, false]) {
  const store = `${explicitSnapshots ? 'with' : 'without'} snapshots`
  test(`an increment whose commit times out is not repeated, ${store}`, { timeout: 60_000 }, async t => {
    const db = new MemoryLevel()
    Object.assign(db.supports, { explicitSnapshots })
    const sync = exchange(Replicator(db), { db })
    defer(t, () => db.close())
    const counters = sync.counters(db)
    await counters.increment('n')

    const { commit } = RawSnapshot.prototype
    defer(t, () => { RawSnapshot.prototype.commit = commit })
    RawSnapshot.prototype.commit = async function (...args) {
      await commit.apply(this, args)
      if (!Buffer.from(args[0]).includes('"n"')) return
      RawSnapshot.prototype.commit = commit
      this.hasCommitted = false
      throw new ReplicatorError(codes.timeout, 'The store has answered too late', { outcome: 'unknown' })
    }
    t.same([await errorCode(counters.increment('n')), await counters.get('n')], [codes.timeout, 2])
    await counters.increment('n')
    t.equal(await counters.get('n'), 3)
  })
}
