/** Chains, prefetches and shared table writes under faults. `SEEDS=1-500` runs other seeds. */
import tape from 'tape'
import { table } from '../../lib/add-ons/table/index.ts'
import { Random } from '../../lib/tools/sim/random.ts'
import { ChainWorkload } from './harness/chain-workload.ts'
import type { Transacting } from './harness/distant-client.ts'
import { addOne, distantClient, times } from './harness/distant-client.ts'
import { runClients } from './harness/run-clients.ts'
import { hasDefaultSeeds, seedsOr } from '../support/seeds.ts'

const SEEDS_MAX = 40
const themes = ['nodes', 'connections', 'nodes', 'connections', 'replacement'] as const
const paths = [
  'chained writer ok', 'chained writer aborted', 'chained writer unknown', 'chained reader ok', 'chained thrower ok',
  'chained sleeper ok', 'chained aborter ok', 'chained aborter aborted', 'cached key', 'prefetched key', 'prefetched range',
  'shared rows ok', 'shared rows aborted', 'shared rows unknown', 'duplicate row'
]

tape('chains: of calls that throw or are aborted, exactly those that resolve take effect', { timeout: 600_000 }, async (t) => {
  const outcomeOf = { throws: 'thrown', 'is aborted by the next': 'aborted', 'is aborted during the commit': 'ok' }
  for (const [fate, outcome] of Object.entries(outcomeOf)) {
    const { cluster, db, sleep } = await distantClient(20)
    const controller = new AbortController()
    // The first call commits. The others conflict with it, and run again in one chain.
    const outcomes = await cluster.until(Promise.all(times(5, i => db.transaction(async tx => {
      await addOne(tx)
      if (tx.attempt === 1) return
      if (i === 2 && fate === 'throws') throw Object.assign(new Error('Refused'), { outcome: 'thrown' })
      if (i === 3 && fate === 'is aborted by the next') controller.abort()
      if (i === 4 && fate === 'is aborted during the commit') void sleep(5).then(() => { controller.abort() })
    }, i === 2 ? { signal: controller.signal } : {}).then(() => 'ok', error => error.outcome ?? 'aborted'))))
    const expected = [['ok', 'ok', outcome, 'ok', 'ok'], outcome === 'ok' ? '5' : '4']
    t.deepEqual([outcomes, await cluster.until(db.get('n'))], expected, `the third call ${fate}`)
    t.equal(controller.signal.aborted, fate !== 'throws', 'the signal has aborted as planned')
  }
})

tape('chains: a prefetched read loses no write of the node, and has each entry once', { timeout: 600_000 }, async (t) => {
  for (const read of ['key', 'range']) {
    const { cluster, db, sleep } = await distantClient(20)
    await cluster.until(db.put('m', ''))
    const listings = new Set<string>()
    const calls = times(5, () => db.transaction(async tx => {
      if (read === 'key') return await addOne(tx)
      const entries: Array<[string, string]> = []
      // The second run reads beyond its prefetch, which has only what the first has read.
      const limit = tx.attempt === 1 ? 1 : 3
      for await (const entry of tx.iterator({ gte: 'm', lte: 'n', reverse: true, limit })) entries.push(entry)
      if (tx.attempt > 1) listings.add(entries.map(([key]) => key).join())
      void tx.put('n', String(Number(entries[0]![1]) + 1))
    }))
    const rivals = times(20, i => sleep(7 * i).then(() => cluster.machine('a').replicator.transaction(addOne)))
    await cluster.until(Promise.all([...calls, ...rivals]))
    t.equal(await cluster.until(db.get('n')), '25', `all increments count, by ${read}`)
    if (read === 'range') t.deepEqual([...listings], ['n,m'], 'each entry is read once')
  }
})

tape('chains: shared table writes whose answer is lost have an unknown outcome', { timeout: 600_000 }, async (t) => {
  const { cluster, sockets, client, db } = await distantClient(100, { timeoutMs: 1000 })
  const rows = table(db, 'rows', { key: ['id'] })
  await cluster.until(rows.ready())
  const outcomes = Promise.all(times(3, id => rows.insert({ id }).catch(error => error.outcome)))
  // The commit is the second round trip.
  await cluster.run(() => false, 150)
  sockets.cutOff(client, 2000)
  await cluster.run(() => false, 3000)
  t.deepEqual([await cluster.until(outcomes), await cluster.until(rows.count('primary'))], [times(3, () => 'unknown'), 3])
})

tape("chains: a call that times out in the node's queue is aborted", { timeout: 600_000 }, async (t) => {
  for (const seed of seedsOr(1, 10)) {
    const random = new Random(seed)
    const { cluster, db, sleep } = await distantClient(1)
    const { world } = cluster
    let rivals: Promise<unknown> | undefined
    // These slow transactions of the node get ahead of the first chain, which then has to queue.
    const startRivals = () => Promise.all(times(6, () => cluster.machine('a').replicator.transaction(async tx => {
      await addOne(tx)
      if (tx.attempt > 1) await sleep(40)
    })))
    const began = world.now
    const outcomes = await cluster.until(Promise.all(times(12, () => {
      const timeoutMs = random.pick([60, 100, 5000, 10_000])
      return db.transaction(async tx => {
        await addOne(tx)
        if (tx.attempt > 1) rivals ??= startRivals()
      }, { timeoutMs }).then(() => 'ok', error => timeoutMs <= 100 && world.now - began < 1.1 * timeoutMs ? error.outcome : 'late')
    })))
    await cluster.until(rivals!)
    const sum = 6 + outcomes.filter(outcome => outcome === 'ok').length
    t.deepEqual([[...new Set(outcomes)].sort(), await cluster.until(db.get('n'))], [['aborted', 'ok'], `${sum}`], `seed ${seed}`)
  }
})

tape('chains: on a healthy cluster, no contending call has an unknown outcome', { timeout: 600_000 }, async (t) => {
  for (const seed of seedsOr(1, 4)) {
    const random = new Random(seed)
    const { cluster, db, sleep } = await distantClient(20)
    const endings = new Set<string>()
    const until = cluster.world.now + 3000
    await cluster.until(Promise.all(times(24, async i => {
      const options = i % 2 === 0 ? {} : { timeoutMs: 200 + random.below(400) }
      const on: Transacting = i < 4 ? cluster.machine('a').replicator : db
      while (cluster.world.now < until) {
        endings.add(await on.transaction(tx => addOne(tx).then(() => sleep(15)), options).then(() => 'ok', error => error.outcome))
      }
    })))
    t.deepEqual([...endings].sort(), ['aborted', 'ok'], `seed ${seed}`)
  }
})

tape('chains: steady calls with a short timeout share enough commits to keep up', { timeout: 600_000 }, async (t) => {
  const { cluster, db, settle, sleep } = await distantClient(20)
  const calls: Array<Promise<unknown>> = []
  for (let i = 0; i < 200; i++) {
    calls.push(db.transaction(addOne, { timeoutMs: 500 }))
    void Promise.allSettled(calls.slice(-1))
    await cluster.until(sleep(15))
  }
  t.deepEqual((await settle(calls)).codes, { ok: 200 })
})

tape('a write without tx that waits behind its own caller is named', { timeout: 600_000 }, async (t) => {
  const { cluster, db } = await distantClient(20)
  const audit = table(db, 'audit', { key: ['id'] })
  await cluster.until(audit.ready())
  const calls = times(300, id => db.transaction(() => audit.put({ id })).then(() => [], error => [error.message]))
  const messages = (await cluster.until(Promise.all(calls))).flat()
  t.ok(messages.length > 0, 'calls time out')
  t.deepEqual(messages.filter(message => !/\btx\b/.test(message)).slice(0, 1), [])
})

tape('chains: under faults, transactions are strictly serializable, and take effect once', { timeout: 3_600_000 }, async (t) => {
  const onLine = process.env.TRANSCRIPT === undefined ? null : (line: string) => { console.log(line) }
  const missing = new Set(hasDefaultSeeds ? paths : [])
  // A change of timing moves the rare paths to other seeds, so the run goes on until it has reached them all.
  for (const seed of seedsOr(1, SEEDS_MAX)) {
    if (hasDefaultSeeds && seed > 6 && missing.size === 0) break
    const { theme, problems, reached } = await runClients(seed, onLine, themes[seed % themes.length], ChainWorkload)
    t.deepEqual(problems.slice(0, 3), [], `seed ${seed}, ${theme}: ${problems[0]?.split('\n')[0] ?? `${reached.size} paths`}`)
    for (const path of reached) missing.delete(path)
  }
  if (hasDefaultSeeds) t.deepEqual([...missing], [], 'all paths are reached')
})
