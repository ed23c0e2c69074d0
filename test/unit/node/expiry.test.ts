import tape from 'tape'
import type { Core } from '../../../lib/core/core.ts'
import type { Effect, Input } from '../../../lib/core/model/effects.ts'
import { Expiry } from '../../../lib/node/expiry.ts'
import { Applier } from '../../../lib/store/apply.ts'
import { GoingKeys, goingOperations } from '../../../lib/store/going.ts'
import { encodeOperations } from '../../../lib/wire/operations.ts'
import { bytes, nothingApplied, recordingStore, unexpected } from '../store/store-setup.ts'

tape('a key goes at its time, also if others are looked for while it is being stored', { timeout: 30_000 }, async (t) => {
  const store = await recordingStore()
  const going = new GoingKeys()
  const due: string[] = []
  const onInput = (input: Input): void => {
    if (input.type === 'due') due.push(...input.keys.map(key => Buffer.from(key).toString()))
  }
  const expiry = new Expiry(store, going, onInput)
  const applier = new Applier(store, true, 1e6, nothingApplied, unexpected, null, going)
  await going.learn(store, () => false)
  // As at each start.
  going.soonest = 0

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
  await expiry.look(core as unknown as Core)
  goOn()
  await applying
  core.clock.age = 111
  await expiry.look(core as unknown as Core)
  t.deepEqual(due, ['a'])
})

tape('a key goes at its time, also if the log was thought to be older for a while', { timeout: 30_000 }, async (t) => {
  const store = await recordingStore()
  const going = new GoingKeys()
  const due: string[] = []
  const expiry = new Expiry(store, going, input => {
    if (input.type === 'due') due.push(...input.keys.map(key => Buffer.from(key).toString()))
  })
  await store.batch(goingOperations(bytes('a'), { by: 'time', at: 1000 }), { sync: true })
  await going.learn(store, () => false)
  going.soonest = 0
  const core = { clock: { age: 3_600_000 }, leads: false, complete: true, applied: 0, table: new Map() }
  await expiry.look(core as unknown as Core)
  due.length = 0
  core.clock.age = 900
  core.leads = true
  await expiry.look(core as unknown as Core)
  t.deepEqual(due, [])
  core.clock.age = 1100
  await expiry.look(core as unknown as Core)
  t.deepEqual(due, ['a'])
})
