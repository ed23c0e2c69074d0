/** What contention on one key costs a call, and how it is reported. `SEEDS=1-200` runs more seeds. */
import tape from 'tape'
import { behindSlowCall, outage, overload, slowAmongQuick } from './harness/contention.ts'
import { addOne, distantClient, times } from './harness/distant-client.ts'
import { seedsOr, seedsOrList } from '../support/seeds.ts'

const timeout = { timeout: 600_000 }
const seeds = seedsOr(1, 8)
/** With this seed, the calls are made at the instant of the last answer before the outage. */
const SAME_INSTANT = 738214569

for (const place of ['node', 'client'] as const) {
  tape(`contention on a ${place}: calls that run out of time on a healthy cluster have LEVEL_CONFLICT`, timeout, async (t) => {
    for (const seed of seeds) {
      const { endings, story } = await overload(seed, place)
      t.deepEqual(Object.keys(endings).filter(ending => !ending.endsWith('unknown')).sort(), ['LEVEL_CONFLICT aborted', 'ok'], story)
    }
  })

  tape(`contention on a ${place}: so have increments and updates of rows`, timeout, async (t) => {
    for (const seed of seedsOr(1, 4)) {
      const { endings, story } = await behindSlowCall(seed, place)
      t.deepEqual(Object.keys(endings), ['LEVEL_CONFLICT aborted'], story)
    }
  })

  tape(`contention on a ${place}: an outage is no LEVEL_CONFLICT`, timeout, async (t) => {
    for (const seed of seedsOrList([...seeds, SAME_INSTANT])) {
      const { endings, share, story } = await outage(seed, place)
      t.deepEqual([endings['LEVEL_CONFLICT aborted'], (endings.ok ?? 0) < 30, share < 1.26], [undefined, true, true], story)
    }
  })

  tape(`contention on a ${place}: a slow function commits in its second run`, timeout, async (t) => {
    for (const seed of seeds) {
      const { runs, story } = await slowAmongQuick(seed, place, [60, 400, 3500])
      t.deepEqual([...new Set(runs)], [2], story)
    }
  })
}

tape('contention: the slow functions of several clients have their turns one after the other', timeout, async (t) => {
  const { cluster, sockets, db, settle, sleep } = await distantClient(1)
  const clients = [db, ...['a', 'b', 'c'].map(host => sockets.connect(`of ${host}`, { peers: [`${host}:1`] }).db)]
  await cluster.until(Promise.all(clients.map(client => client.put('ready', ''))))
  const runs = new Set<number>()
  const { codes } = await settle(clients.flatMap(client => times(3, () => client.transaction(async tx => {
    runs.add(tx.attempt)
    await addOne(tx)
    await sleep(200)
  }))))
  t.deepEqual([codes, [...runs]], [{ ok: 12 }, [1, 2]])
})

tape('contention: a backlog of slow functions on a client outlasts the default timeout', timeout, async (t) => {
  const { db, settle, sleep } = await distantClient(2)
  const runs = new Set<number>()
  const { codes, ms } = await settle(times(80, () => db.transaction(async tx => {
    runs.add(tx.attempt)
    await addOne(tx)
    await sleep(200)
  })))
  t.deepEqual([codes, [...runs], ms > 10_000], [{ ok: 80 }, [1, 2], true])
})

tape('contention: a chain that asks for its turn deletes no key that only an earlier run has written', timeout, async (t) => {
  const { cluster, db, settle, sleep } = await distantClient(2)
  await cluster.until(db.put('kept', 'value'))
  const { codes } = await settle(times(3, i => db.transaction(async tx => {
    await addOne(tx)
    if (i > 0 && tx.attempt === 1) void tx.put('kept', 'lost')
    await sleep(50 + i)
  })))
  t.deepEqual([codes, await cluster.until(db.getMany(['n', 'kept']))], [{ ok: 3 }, ['3', 'value']])
})
