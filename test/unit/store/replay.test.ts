import tape from 'tape'
import type { Group } from '../../../lib/core/model/entry.ts'
import { keyRowOf } from '../../../lib/core/model/idempotency.ts'
import { noLineage } from '../../../lib/core/model/lineage.ts'
import { hashKey } from '../../../lib/core/model/operations.ts'
import { Applier, reapply } from '../../../lib/store/apply.ts'
import { expiryFor, findExpiring, ExpiryTracker } from '../../../lib/store/expiry-tracker.ts'
import { parseExpiryIndexKey, expiryIndexRange } from '../../../lib/store/layout.ts'
import { PackedGroups } from '../../../lib/store/packed-groups.ts'
import type { RecoveredDisk } from '../../../lib/store/recovery.ts'
import { recover, startBatch } from '../../../lib/store/recovery.ts'
import { StoreMedium } from '../../../lib/store/store-medium.ts'
import type { Store } from '../../../lib/store/store.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import type { Lifetime, Operation } from '../../../lib/wire/operations.ts'
import { encodeOperations } from '../../../lib/wire/operations.ts'
import { searchSeeds } from '../../support/tier.ts'
import { bytes, crashes, dataOf, identity, nothingApplied, recordingStore, unexpected } from './store-setup.ts'

const timeout = { timeout: 120_000 }
/** The first two have the same hash. */
const names = ['costarring', 'liquid', 'a', 'b']
const WRITES = 12
const TTL_MAX = 8

const textOf = (data: Uint8Array): string => Buffer.from(data).toString()

function put (key: string, value: number, lasts?: Lifetime): Operation {
  return { type: 'put', key: bytes(key), value: bytes(String(value)), ...lasts === undefined ? {} : { lasts } }
}

/** The age of the log is its position. */
function groupAt (at: number, operations: Operation[], key = ''): Group {
  const entry = { kind: 'write', origin: 1, number: at, body: encodeOperations(operations), key } as const
  return { epoch: 1, first: at, entries: [entry], stamp: { time: at, age: at } }
}

async function start (store: Store): Promise<RecoveredDisk> {
  const found = await recover(store)
  const going = new ExpiryTracker()
  going.invalidate()
  await reapply(store, found.again, found.applied, found.recovered.lineage, null, going)
  return found
}

/** For each name, what a reader gets, and each end at which the search for expired keys finds it. */
async function observe (store: Store): Promise<string[]> {
  const seen = new Map(await dataOf(store))
  for await (const records of store.keys({ gte: expiryIndexRange[0], lt: expiryIndexRange[1] })) {
    for (const { going, userKey } of records.map(parseExpiryIndexKey)) {
      const name = textOf(userKey)
      const due = await findExpiring(store, going, { ...going, at: going.at + 1 }, Infinity, () => false)
      if (due.map(textOf).includes(name)) seen.set(name, `${seen.get(name)} ${JSON.stringify(going)}`)
    }
  }
  return names.map(name => seen.get(name) ?? '')
}

/** What `observe()` has to give after these writes. */
function expectedOf (writes: readonly Operation[][]): string[] {
  const seen = new Map<string, string>()
  for (const [i, operations] of writes.entries()) {
    for (const op of operations) {
      const end = op.type === 'put' && op.lasts !== undefined ? ` ${JSON.stringify(expiryFor(op.lasts, 1, i + 1))}` : ''
      seen.set(textOf(op.key), op.type === 'put' ? textOf(op.value) + end : '')
    }
  }
  return names.map(name => seen.get(name) ?? '')
}

tape('no key goes back or expires by an earlier deadline, also after a crash in the replay', timeout, async (t) => {
  t.equal(new Set(names.map(name => hashKey(bytes(name)))).size, names.length - 1, 'two keys share a hash')
  for (const seed of searchSeeds(90, 3)) {
    const random = new Random(seed)
    const writes = Array.from({ length: WRITES }, (_, i) => Array.from({ length: 1 + random.below(3) }, (): Operation => {
      const name = names[random.below(names.length)] as string
      const lasts = random.chance(0.6) ? 1 + random.below(TTL_MAX) : random.chance(0.5) ? 'owned' : undefined
      return random.chance(0.2) ? { type: 'del', key: bytes(name) } : put(name, i + 1, lasts)
    }))
    const groups = writes.map((operations, i) => groupAt(i + 1, operations, random.chance(0.4) ? `write ${i}` : ''))
    const store = await recordingStore()
    store.flushes = true
    const log = new StoreMedium(store)
    await log.write({ begin: null, cut: null, truncate: null, groups, operations: startBatch(identity, true), sync: true })
    const applier = new Applier(store, true, Infinity, nothingApplied, unexpected)
    for (const group of groups) {
      await applier.apply({ type: 'apply', groups: [group], through: group.first, epoch: 1, seeded: true, rows: new Map(), gone: [], lineage: noLineage })
      if (random.chance(0.1)) await applier.flush()
    }

    // A power cut may take any batch that is not durable. A kill and a shutdown take none.
    const ending = ['power cut', 'kill', 'shutdown'][random.below(3)]
    const flushed = Math.max(0, ...store.flushed)
    const kept = store.batches.splice(0).filter(({ sync }, i) => ending !== 'power cut' || sync || i < flushed || random.chance(0.5))
    const disk = ending === 'shutdown' ? store : await recordingStore(kept)
    const { position } = (await recover(disk)).applied
    const expected = expectedOf(writes.slice(0, position))
    const rows = groups.slice(0, position).flatMap(({ first, entries }) => entries.map(keyRowOf).flatMap(row => row === null ? [] : [[first, row]]))
    let before = await observe(disk)
    await (ending === 'shutdown' ? applier.stop(log) : start(disk))

    // These are also all the states that a reader can see.
    for (const crashed of await crashes(kept, disk.batches)) {
      const now = await observe(crashed)
      if (now.some((seen, i) => seen !== before[i] && seen !== expected[i])) return t.fail(`seed ${seed}, ${ending}: ${before} became ${now}`)
      before = now
      const { recovered } = await start(crashed)
      const [ours, theirs] = [[await observe(crashed), [...recovered.keys]], [expected, rows]].map(state => JSON.stringify(state))
      if (ours !== theirs) return t.fail(`seed ${seed}, ${ending}: the next start has ${ours}, not ${theirs}`)
    }
  }
  t.pass('no seed fails')
})

tape('a replay hands the store the operations of each group before it takes the next', timeout, async (t) => {
  const store = await recordingStore()
  let taken = 0
  function * groups (): Generator<Group> {
    while (taken < 3) yield groupAt(++taken, [put(`k${taken}`, 1)])
  }
  const seen: number[] = []
  store.batch = async operations => { seen.push(...Array.from(operations, () => taken)) }
  await reapply(store, groups(), { ...nothingApplied, position: 3 })
  t.deepEqual(seen, [1, 2, 3, 3])
})

tape('a replay of many renewed keys leaves each one entry in the expiry index', timeout, async (t) => {
  const store = await recordingStore()
  const groups = new PackedGroups()
  for (let at = 1; at <= 3; at++) groups.push(groupAt(at, Array.from({ length: 1500 }, (_, i) => put(`session ${i}`.padEnd(30), at, 100))))
  await reapply(store, groups, { ...nothingApplied, position: 3 })
  const ends: number[] = []
  for await (const keys of store.keys({ gte: expiryIndexRange[0], lt: expiryIndexRange[1] })) ends.push(...keys.map(key => parseExpiryIndexKey(key).going.at))
  t.deepEqual([ends.length, [...new Set(ends)]], [1500, [103]])
  t.deepEqual([...groups].map(({ first }) => first), [1, 2, 3], 'the groups can be read again')
})
