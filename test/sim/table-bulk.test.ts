/** Bulk calls of tables beside other writers, in virtual time. */
import tape from 'tape'
import type { Table } from '../../lib/add-ons/table/index.ts'
import { table } from '../../lib/add-ons/table/index.ts'
import { Random } from '../../lib/tools/sim/random.ts'
import { hasDefaultSeeds } from '../support/seeds.ts'
import { searchSeeds } from '../support/tier.ts'
import { simulatedClients } from '../unit/add-ons/handle/support.ts'
import { seededStore } from './harness/seeded-store.ts'

const ROWS = 240
const declared = { key: ['id'], indexes: { byRank: ['shop', 'rank'], byTag: { fields: ['tags'], each: 'tags' } } }

/** Returns what is wrong, and whether the bulk calls have met the other writers. */
async function runSeed (seed: number, method: 'delMany' | 'updateMany') {
  const random = new Random(seed)
  const { cluster, a, connect, until } = await simulatedClients({ seed, disk: seededStore(seed) })
  const sleep = (ms: number) => new Promise<void>(resolve => { cluster.world.schedule(ms, 'sleep', resolve) })
  const open = (owner: any) => table(owner, 'tickets', declared as any) as Table
  const isOnClient = seed % 2 === 0
  const own = open(isOnClient ? connect('job').db : a.replicator)
  const other = open(connect('server').db)
  const every = random.pick([1, 3, 50])
  const rows = Array.from({ length: ROWS }, (_, id) =>
    ({ id, shop: id % 8 === 7 ? 'y' : 'x', rank: id, tags: [id, id + 0.5], isClosed: id % every === every - 1, views: 0 }))
  const [index, bounds, isInRange] = random.pick<[string, object, (row: any) => boolean]>([
    ['primary', {}, () => true], ['byRank', { eq: ['x'] }, row => row.shop === 'x'], ['byTag', {}, () => true]
  ])
  const reverse = random.chance(0.5)
  const limit = random.chance(0.2) ? 100 : Infinity
  const filter = every === 1 && random.chance(0.5) ? undefined : (row: any) => row.isClosed
  await until(own.ready())

  // No update changes whether a row matches. Some move it to the end of the range at which the call begins.
  let isOver = false
  let updates = 0
  const writers = Array.from({ length: 3 }, async (_, writer) => {
    const choice = random.fork()
    for (;;) {
      const near = choice.below(writer === 0 ? ROWS : 12)
      const rank = reverse ? ROWS + updates : -1 - updates
      const change = (row: any) => ({ ...row, views: row.views + 1, ...writer === 0 && { rank, tags: [rank] } })
      // A write may fail when its node is killed, which changes no expectation.
      const [result] = await Promise.allSettled([other.update(reverse ? ROWS - 1 - near : near, change)])
      if (result.status === 'fulfilled' && result.value !== undefined) updates++
      await sleep(choice.below(4))
      if (isOver) return
    }
  })
  const put = await until(own.putMany(rows))
  const before = updates
  let pieces = 0
  const victim = isOnClient && random.chance(0.5) ? random.pick(cluster.machines) : undefined
  const onProgress = () => { if (++pieces === 2) victim?.kill() }
  const query = { ...bounds, reverse, onProgress, ...filter && { filter }, ...limit < Infinity && { limit } }
  // The update moves its row ahead of the call, which must not take it again.
  const visit = (row: any) => ({ ...row, visits: (row.visits ?? 0) + 1, rank: reverse ? -1e6 : 1e6, tags: [-1e6, 1e6] })
  const count = await until(method === 'delMany' ? own.delMany(index, query) : own.updateMany(index, query, visit))
  isOver = true
  await until(Promise.all(writers))

  const stored = (await until(own.find('primary', { limit: ROWS }))).rows
  const left = new Set(stored.filter(({ visits }) => visits !== 1).map(({ id }) => id))
  const matching = rows.filter(row => row.isClosed && isInRange(row))
  const gone = rows.filter(({ id }) => !left.has(id))
  const wanted = Math.min(limit, matching.length)
  const isRight = put === ROWS && count === wanted && gone.length === wanted && gone.every(row => matching.includes(row))
  const problem = `seed ${seed}: ${method}('${index}') gave ${count}, and ${gone.length} rows are handled, of ${wanted}`
  const hasLostViews = method === 'updateMany' && stored.reduce((sum, { views }) => sum + views, 0) < updates
  return { problem: isRight && !hasLostViews ? undefined : problem, hasMet: updates > before }
}

tape('bulk calls do all their work, whatever is written beside them', { timeout: 600_000 }, async (t) => {
  const seeds = searchSeeds(40, 2)
  const results = []
  for (const seed of seeds) results.push(await runSeed(seed, 'delMany'), await runSeed(seed, 'updateMany'))
  t.deepEqual(results.flatMap(({ problem }) => problem ?? []), [], 'each matching row is deleted or updated once, and no other')
  if (hasDefaultSeeds) t.ok(results.some(({ hasMet }) => hasMet), 'updates commit during the calls')
})

tape('a backfill can be repeated after its node is killed', { timeout: 600_000 }, async (t) => {
  const { cluster, a, connect, until } = await simulatedClients()
  const open = (owner: any) => table(owner, 'tickets', declared as any) as Table
  const [own, other] = [open(a.replicator), open(connect('server').db)]
  await until(own.putMany(Array.from({ length: ROWS }, (_, id) => ({ id, shop: 'x', rank: id }))))
  let calls = 0
  const killed = Promise.withResolvers<void>()
  const fill = (row: any) => {
    if (++calls === 100) cluster.world.schedule(0, 'kill', () => { killed.resolve(a.kill()) })
    return row.tags === undefined ? { ...row, rank: row.rank + ROWS, tags: ['new'] } : row
  }
  void Promise.allSettled([own.updateMany('byRank', {}, fill)])
  await until(killed.promise)
  const rest = await until(other.updateMany('byRank', {}, fill))
  t.ok(rest > 0 && rest < ROWS, `the repetition has updated ${rest} rows`)
  const { rows } = await until(other.find('byTag', { limit: ROWS }))
  t.deepEqual(rows.map(({ id, rank }) => rank - id), Array(ROWS).fill(ROWS))
  t.deepEqual(await until(other.check({ repair: false })), { rows: ROWS, missing: 0, stale: 0, duplicates: [], invalid: [] })
})

tape('without other writes, the filter of delMany() sees each row once', { timeout: 600_000 }, async (t) => {
  const { a, until } = await simulatedClients()
  const users = table(a.replicator, 'users', { key: ['id'], indexes: { byEmail: ['email'] } })
  await until(users.ready())
  await until(users.putMany(Array.from({ length: 200 }, (_, id) => ({ id, email: `${id >> 1}@x` }))))
  const seen = new Set()
  const isDuplicate = ({ email }: any) => seen.size === seen.add(email).size
  t.deepEqual([await until(users.delMany('byEmail', { filter: isDuplicate })), await until(users.count('primary'))], [100, 100])
})

tape('putMany() with tx refuses a generator that a failover has interrupted', { timeout: 600_000 }, async (t) => {
  const endings = []
  for (const victim of ['a', 'b', 'c']) {
    const { cluster, connect, until } = await simulatedClients({ seed: 2 })
    const { db } = connect('job')
    const users = table(db, 'users', { key: ['id'], indexes: { byEmail: { fields: ['email'], unique: true } } })
    await until(users.ready())
    const rows = (async function * () {
      for (let id = 0; id < 20; id++) {
        if (id === 5) cluster.machine(victim).kill()
        await new Promise<void>(resolve => { cluster.world.schedule(20, 'sleep', resolve) })
        yield { id, email: `${id}@x` }
      }
    })()
    const [result] = await until(Promise.allSettled([db.transaction((tx: any) => users.putMany(rows, { tx }))]))
    endings.push(`${result.status === 'fulfilled' ? 'resolved' : result.reason.code} ${await until(users.count('primary'))}`)
  }
  t.deepEqual([...new Set(endings)].filter(ending => ending !== 'resolved 20'), ['LEVEL_NOT_SUPPORTED 0'])
})
