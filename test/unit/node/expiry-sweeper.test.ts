import tape from 'tape'
import type { Core } from '../../../lib/core/core.ts'
import type { Effect, Input } from '../../../lib/core/model/effects.ts'
import { ExpirySweeper } from '../../../lib/node/expiry-sweeper.ts'
import { Applier } from '../../../lib/store/apply.ts'
import { ExpiryTracker, expiryOperations } from '../../../lib/store/expiry-tracker.ts'
import { SimCluster } from '../../../lib/tools/sim/index.ts'
import { encodeOperations } from '../../../lib/wire/operations.ts'
import { bytes, nothingApplied, recordingStore, unexpected } from '../store/store-setup.ts'
import { seedsOr } from '../../support/seeds.ts'

tape('a key goes at its time, also if others are looked for while it is being stored', { timeout: 30_000 }, async (t) => {
  const store = await recordingStore()
  const going = new ExpiryTracker()
  const due: string[] = []
  const onInput = (input: Input): void => {
    if (input.type === 'due') due.push(...input.keys.map(key => Buffer.from(key).toString()))
  }
  const expiry = new ExpirySweeper(store, going, onInput)
  const applier = new Applier(store, true, 1e6, nothingApplied, unexpected, null, going)
  await going.load(store, () => false)
  // As at each start.
  going.nextSweepAge = 0

  const core = { clock: { age: 12 }, leads: true, complete: true, applied: 0, table: new Map() }
  let goOn = (): void => {}
  const begun = new Promise<void>(resolve => {
    store.before = () => {
      resolve()
      return new Promise(resolve => { goOn = resolve })
    }
  })
  const entry = { kind: 'write', origin: 1, number: 1, body: encodeOperations([{ type: 'put', key: bytes('a'), value: bytes('1'), lasts: 100 }]) } as const
  const stamp = { time: 10, age: 10 }
  const applying = applier.apply({
    type: 'apply', through: 1, epoch: 1, seeded: true, rows: new Map(), gone: [], lineage: { stamp, lines: [] }, groups: [{ epoch: 1, first: 1, entries: [entry], stamp }]
  } as unknown as Effect & { type: 'apply' })
  await begun
  await expiry.sweepIfDue(core as unknown as Core)
  goOn()
  await applying
  core.clock.age = 111
  await expiry.sweepIfDue(core as unknown as Core)
  t.deepEqual(due, ['a'])
})

tape('a key goes at its time, also if the log was thought to be older for a while', { timeout: 30_000 }, async (t) => {
  const store = await recordingStore()
  const going = new ExpiryTracker()
  const due: string[] = []
  const expiry = new ExpirySweeper(store, going, input => {
    if (input.type === 'due') due.push(...input.keys.map(key => Buffer.from(key).toString()))
  })
  await store.batch(expiryOperations(bytes('a'), { by: 'time', at: 1000 }), { sync: true })
  await going.load(store, () => false)
  going.nextSweepAge = 0
  const core = { clock: { age: 3_600_000 }, leads: false, complete: true, applied: 0, table: new Map() }
  await expiry.sweepIfDue(core as unknown as Core)
  due.length = 0
  core.clock.age = 900
  core.leads = true
  await expiry.sweepIfDue(core as unknown as Core)
  t.deepEqual(due, [])
  core.clock.age = 1100
  await expiry.sweepIfDue(core as unknown as Core)
  t.deepEqual(due, ['a'])
})

// The slow apply has a key that lasts 1 ms, and later writes. Meanwhile, an older key with a later end starts a search.
tape('a key expires also if a slow disk stores it after its end', { timeout: 30_000 }, async (t) => {
  for (const seed of seedsOr(1, 12)) {
    const cluster = new SimCluster({ seed, names: ['a'] }).start()
    await cluster.run(() => cluster.ready)
    const { db, behaviour } = cluster.machine('a')
    const wait = (ms: number) => cluster.until(new Promise<void>(resolve => { cluster.world.schedule(ms, 'wait', resolve) }))
    await cluster.until(db.put('older', '', { ttlMs: 500 } as object))
    const { writeMs } = behaviour
    behaviour.writeMs = 2000
    const writes: Array<Promise<void>> = []
    for (let i = 0; i < 10; i++) {
      writes.push(i === 3 ? db.put('brief', '', { ttlMs: 1 } as object) : db.put('lasting', ''))
      await wait(50)
    }
    await cluster.until(Promise.all(writes))
    behaviour.writeMs = writeMs
    await wait(10_000)
    t.deepEqual(await cluster.until(db.keys().all()), ['lasting'], `no expired key is left, with seed ${seed}`)
  }
})
