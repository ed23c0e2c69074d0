/**
 * Checks docs/reference/database.md#which-reads-show-one-state. A transaction moves a mark between the first and the
 * last item of a collection, so a read that mixes states finds no mark, or two.
 */
import { setTimeout as sleep } from 'node:timers/promises'
import test from 'tape'
import type { Test } from 'tape'
import { Random } from '../../../lib/tools/sim/random.ts'
import type { Read } from '../../support/marked-reads.ts'
import { collections, marksIn } from '../../support/marked-reads.ts'
import { sampler, searchSeeds } from '../../support/tier.ts'
import { defer } from '../../support/toolkit.ts'
import type { Case } from './one-state-cases.ts'
import { nameOf, startCase } from './one-state-cases.ts'

const timeout = 600_000
/** The mark moves after each of the first database calls of a read, up to this many. */
const CALLS_MAX = 3
/**
 * Without snapshots, a transaction that reads can claim its keys for twice the time of its last run. A pause that
 * waited for the blocked writer would double that time with each read.
 */
const PAUSE_MS_MAX = 250
/** Such items take long, so they are only for the reads that have a limit of bytes. */
const LARGE_ITEM_BYTES = 230_000

/** Delays the result of each read by key, and the closing of each iterator, until `pause` has resolved. */
function pauseAfterReads (db: any, pause: () => Promise<void>): void {
  function delay (object: any, method: string): object {
    const original = object[method].bind(object)
    return Object.assign(object, { [method]: (...args: unknown[]) => original(...args).finally(pause) })
  }
  for (const method of ['get', 'getMany', 'has', 'hasMany']) delay(db, method)
  for (const method of ['iterator', 'keys', 'values']) {
    const original = db[method].bind(db)
    db[method] = (options: object) => delay(original(options), 'close')
  }
}

function isPromised (read: Read, { count, itemBytes, hasSnapshots }: Case): boolean {
  const limit = count * itemBytes >= 4 * 2 ** 20 ? read.ifLarge : undefined
  const needsSnapshots = read.needsSnapshots === true || limit === 'needs snapshots'
  return count <= (read.itemsMax ?? Infinity) && limit !== 'mixes states' && (hasSnapshots || !needsSnapshots)
}

async function checkReads (t: Test, given: Case): Promise<void> {
  const { member, observer, client, collection, move } = await startCase(t, given)
  let callsLeft = 0
  let moved = Promise.resolve()
  for (const db of [member.db, observer.db, client]) {
    pauseAfterReads(db, async () => {
      if (--callsLeft !== 0) return
      moved = move()
      await (given.hasSnapshots ? moved : Promise.race([moved, sleep(PAUSE_MS_MAX)]))
    })
  }
  const mixed = new Set<string>()
  const owners = collection.needsMember === true ? { member } : { member, observer, client }
  const checks = Object.entries(owners).flatMap(([place, owner]) => {
    const kept = collection.open(owner)
    return collection.reads
      .filter(read => isPromised(read, given) && (owner === member || !read.name.startsWith('HTTP')))
      .filter(read => owner !== client || read.needsReplicator !== true)
      .filter(read => given.itemBytes < LARGE_ITEM_BYTES || read.ifLarge !== undefined)
      .filter(read => given.isAtLimit !== true || read.itemsMax !== undefined)
      .flatMap(read => ['new', 'kept'].map(age => async () => {
        const marks = marksIn(await read.run(age === 'new' ? collection.open(owner) : kept, owner))
        if (marks !== 1) mixed.add(`${read.name}, ${place}, ${age} object`)
      }))
  })

  for (const check of checks) {
    for (let calls = 1; calls <= CALLS_MAX; calls++) {
      callsLeft = calls
      await check()
      await moved
      if (callsLeft >= 0) break
    }
  }
  callsLeft = 0
  t.deepEqual([...mixed], [], 'with a transaction between two database calls of the read')

  // Only a concurrent writer reaches the steps within one database call.
  mixed.clear()
  for (const check of checks) await Promise.all([move().then(move), check()])
  t.deepEqual([...mixed], [], 'beside concurrent transactions')
}

// Reads take steps of 16, 64, 100, 128, 1,000 and 1,024 items, and of 4 MiB.
const kinds = (Object.keys(collections) as Array<Case['kind']>).filter(kind => kind !== 'startedJobs' && kind !== 'indexes')
const large = { kind: 'rows', count: 20, itemBytes: LARGE_ITEM_BYTES, hasSnapshots: true } as const
const small = (kind: Case['kind'], count: number, hasSnapshots: boolean): Case =>
  ({ kind, count, itemBytes: 0, hasSnapshots })
const cases = [
  ...kinds.flatMap(kind => [small(kind, 129, false), small(kind, kind === 'jobs' ? 1000 : 1025, true)]),
  small('rows', 17, true),
  { ...small('rows', 100, false), isAtLimit: true },
  { ...small('rows', 1000, true), isAtLimit: true },
  small('startedJobs', 129, false),
  small('startedJobs', 129, true),
  small('indexes', 17, false),
  small('indexes', 17, true),
  { ...large, count: 18, hasSnapshots: false },
  large
]

for (const given of cases.filter(sampler(12))) {
  test(`each read shows one state: ${nameOf(given)}`, { timeout }, async (t) => {
    await checkReads(t, given)
  })
}

for (const seed of searchSeeds(1, 1)) {
  const random = new Random(seed)
  const given: Case =
    { kind: 'rows', count: 17 + random.below(200), itemBytes: random.below(2000), hasSnapshots: random.chance(0.5) }
  test(`each read of a random table shows one state: seed ${seed}`, { timeout }, async (t) => {
    await checkReads(t, given)
  })
}

test('an observer whose link is silent filters large rows from its own data', { timeout }, async (t) => {
  const { observer, links, collection } = await startCase(t, large)
  for (const link of links) link.hold('answers')
  defer(t, () => { for (const link of links) link.release('answers') })
  for (const read of collection.reads.filter(({ name }) => name.startsWith('filtered'))) {
    t.equal(marksIn(await read.run(collection.open(observer), observer)), 1, read.name)
  }
  t.equal(links.length, 1, 'it has not waited for a new connection')
})
