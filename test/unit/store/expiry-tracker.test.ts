import tape from 'tape'
import { HashTable } from '../../../lib/core/model/hash-table.ts'
import { findExpiring, ExpiryTracker } from '../../../lib/store/expiry-tracker.ts'
import { encodeExpiry, expiryKey, expiryIndexKey } from '../../../lib/store/layout.ts'
import type { Store } from '../../../lib/store/store.ts'
import type { Operation } from '../../../lib/wire/operations.ts'

tape('a search for long keys that go ends early', { timeout: 30_000 }, async (t) => {
  let read = 0
  const store = {
    async * keys () {
      for (; read < 100; read++) yield [expiryIndexKey({ by: 'time', at: read }, new Uint8Array(2 ** 20))]
    },
    getMany: async () => [encodeExpiry({ by: 'time', at: read })]
  } as unknown as Store
  const keys = await findExpiring(store, { by: 'time', at: 0 }, { by: 'time', at: 100 }, 5000, () => true)
  t.equal(keys.length, 9, 'with the first beyond 8 MiB')
})

tape('keys that have gone slow down other writes for a while only', { timeout: 120_000 }, async (t) => {
  const going = new ExpiryTracker()
  const expiring = (key: string): Operation => ({ type: 'put', key: Buffer.from(key), value: Buffer.from('1'), lasts: 1000 })
  /** Of a thousand writes to other keys, so many delete a record that is not there. */
  const useless = (): number => Array.from({ length: 1000 }, (_, i) => going.track({ type: 'del', key: Buffer.from(`other ${i}`) }, 1, 1, new HashTable()).length).reduce((a, b) => a + b)
  for (let i = 0; !going.needsRebuild; i++) going.track(expiring(`${i}`), 1, 1, new HashTable())
  for (let i = 0; i < 1_000_000; i++) going.track(expiring(`later ${i}`), 1, 1, new HashTable())
  t.ok(useless() > 50, `${useless()} of 1000`)
  const store = {
    async * keys () {
      yield [expiryKey(Buffer.from('stored'))]
      going.track(expiring('meanwhile'), 1, 1, new HashTable())
    }
  } as unknown as Store
  await going.rebuild(store, () => false)
  t.ok(useless() < 10 && !going.needsRebuild, `${useless()} of 1000`)
  for (const key of ['stored', 'meanwhile']) t.equal(going.track({ type: 'del', key: Buffer.from(key) }, 1, 1, new HashTable()).length, 1, `a deletion of '${key}' deletes its TTL`)
})

tape('the next sweep is due at the earliest deadline of a batch', { timeout: 30_000 }, async (t) => {
  const going = new ExpiryTracker()
  for (const lasts of [5000, 100, 9000]) going.track({ type: 'put', key: Buffer.from(`${lasts}`), value: Buffer.from('1'), lasts }, 1, 0, new HashTable())
  going.onStored(0)
  t.equal(going.nextSweepAge, 100)
})
