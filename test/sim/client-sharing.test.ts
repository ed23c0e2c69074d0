/** Concurrent transactions of a client share a snapshot and a commit. `CLIENT_SEEDS=1-500` runs other seeds. */
import tape from 'tape'
import { table } from '../../lib/add-ons/table/index.ts'
import { readyCluster } from './harness/client-sockets.ts'
import { addOne, distantClient, times } from './harness/distant-client.ts'
import { runClients } from './harness/run-clients.ts'
import { SharingWorkload } from './harness/sharing-workload.ts'

const timeout = { timeout: 600_000 }
const TRIP_MS = 20

/** Calls that each add one to a key of their own. `during` runs between the read and the write. */
async function scene (replicator = {}) {
  const distant = await distantClient(TRIP_MS, {}, replicator)
  const { cluster, db } = distant
  const node = cluster.machine('a')
  const runs: number[] = []
  const add = (i: number, during?: (tx: any) => unknown, options = {}) => db.transaction(async tx => {
    runs[i] = tx.attempt
    const count = Number(await tx.get(`key ${i}`) ?? 0)
    await during?.(tx)
    void tx.put(`key ${i}`, String(count + 1))
  }, options)
  return { ...distant, node, runs, add }
}

tape('sharing: calls that begin together take one entry of the log, and two round trips', timeout, async (t) => {
  const { node, settle, add } = await scene()
  const before = node.replicator.stats().end
  const { codes, ms } = await settle(times(100, i => add(i)))
  t.deepEqual([codes, node.replicator.stats().end - before, Math.floor(ms / TRIP_MS)], [{ ok: 100 }, 1, 2])
})

tape('sharing: a conflict repeats only its own function, and one that only reads runs once', timeout, async (t) => {
  const { cluster, db, node, runs, settle, add } = await scene()
  let onOverwritten = () => {}
  const overwritten = new Promise<void>(resolve => { onOverwritten = resolve })
  const reader = db.transaction(async tx => {
    const first = await tx.get('key 3')
    await overwritten
    return [first, (await tx.values({ gte: 'key 3', lte: 'key 3' }).all())[0], tx.attempt]
  })
  const during = async (i: number, tx: any) => {
    if (i === 3 && tx.attempt === 1) await node.db.put('key 3', '10').then(onOverwritten)
    await overwritten
  }
  t.deepEqual((await settle([reader, ...times(8, i => add(i, tx => during(i, tx)))])).codes, { ok: 9 })
  t.deepEqual([runs, await reader], [[1, 1, 1, 2, 1, 1, 1, 1], [undefined, undefined, 1]])
  t.equal(await cluster.until(db.get('key 3')), '11')
})

tape('sharing: each call keeps its own error and deadline, and a slow one holds up no other', timeout, async (t) => {
  const { cluster, runs, sleep, add } = await scene({ valueBytesMax: 1000 })
  const began = cluster.world.now
  const endings = await cluster.until(Promise.all([
    add(0),
    add(1, () => { throw Object.assign(new Error('own'), { code: 'OWN' }) }),
    add(2, tx => tx.put('large', 'x'.repeat(2000))),
    add(3, () => new Promise(() => {}), { timeoutMs: 500 }),
    add(4, () => sleep(3000)),
    add(5)
  ].map(call => call.then(() => 'ok', error => error.code).then(code => `${code} ${Math.floor((cluster.world.now - began) / 500)}`))))
  t.deepEqual(endings, ['ok 0', 'OWN 0', 'LEVEL_TOO_LARGE 0', 'LEVEL_TIMEOUT 1', 'ok 6', 'ok 0'])
  t.deepEqual(runs, [1, 1, 1, 1, 1, 1])
})

tape('sharing: a commit whose answer is lost takes effect once, and no call says that it has not', timeout, async (t) => {
  const { cluster, sockets, client, node, sleep, add } = await scene()
  const outcomes = Promise.all(times(3, i => add(i, undefined, { timeoutMs: 1000 }).catch(error => error.outcome)))
  // The commit is the second round trip.
  await cluster.until(sleep(TRIP_MS + 5))
  sockets.cutOff(client, 5000)
  t.deepEqual(await cluster.until(outcomes), ['unknown', 'unknown', 'unknown'])
  t.deepEqual(await cluster.until(node.db.getMany(['key 0', 'key 1', 'key 2'])), ['1', '1', '1'])
})

tape('sharing: a write that a neighbour overwrites is checked, and feeds show it', timeout, async (t) => {
  const { cluster, db, node, settle, sleep } = await scene({ valueBytesMax: 1000 })
  const write = (value: string, options = {}) => db.transaction(tx => tx.put('k', value, options))
  const feed = db.changes({ gte: 'k', lte: 'k' })[Symbol.asyncIterator]()
  await cluster.until(feed.next())
  await settle([write('a', { ttlMs: 500 }), db.transaction(tx => tx.del('k')), write('b')])
  const { value: { changes } } = await cluster.until(feed.next())
  t.deepEqual(changes.map(({ value }: { value?: string }) => value), ['a', undefined, 'b'])
  await cluster.until(sleep(2000))
  t.equal(await cluster.until(node.db.get('k')), 'b', 'the last write has no TTL')
  t.deepEqual((await settle([write('x'.repeat(2000)), write('c')])).codes, { LEVEL_TOO_LARGE: 1, ok: 1 })
})

tape('sharing: on a store without snapshots, a function may abort a call that began with it', timeout, async (t) => {
  const { cluster, sockets } = await readyCluster({ seed: 1, disk: { snapshots: false } })
  const { db } = sockets.connect('client')
  await cluster.until(db.put('n', '0'))
  // Together they take all slots, so none would be left if an aborted call kept its own.
  const controller = new AbortController()
  const { signal } = controller
  const first = db.transaction(() => { controller.abort() })
  const codes = times(253, () => db.transaction(() => 'ran', { signal }).catch(error => error.code))
  const [, ...endings] = await cluster.until(Promise.all([first, ...codes]))
  t.deepEqual([...new Set(endings)], ['LEVEL_ABORTED'])
  t.equal(await cluster.until(db.transaction(() => db.transaction(() => 'two slots'))), 'two slots')
})

tape('sharing: a slow function with an ephemeral key has its turn in its second run', timeout, async (t) => {
  const { db, settle, sleep } = await scene()
  let runsMax = 0
  const { codes } = await settle(times(4, i => db.transaction(async tx => {
    runsMax = Math.max(runsMax, tx.attempt)
    await addOne(tx)
    await sleep(100)
    void tx.put(`own ${i}`, '', { ephemeral: true })
  })))
  t.deepEqual([codes, runsMax], [{ ok: 4 }, 2])
})

tape('a write without tx that waits behind its own caller is named', timeout, async (t) => {
  const { cluster, db } = await scene()
  const audit = table(db, 'audit', { key: ['id'] })
  await cluster.until(audit.ready())
  const calls = times(300, id => db.transaction(() => audit.put({ id })).then(() => [], error => [error.message]))
  const messages = (await cluster.until(Promise.all(calls))).flat()
  t.ok(messages.length > 0, 'calls time out')
  t.deepEqual(messages.filter(message => !/\btx\b/.test(message)).slice(0, 1), [])
})

tape('sharing: under faults, transactions are strictly serializable, and take effect once', timeout, async (t) => {
  const [first = 1, last = first] = process.env.CLIENT_SEEDS?.split('-').map(Number) ?? [1, 4]
  const onLine = process.env.TRANSCRIPT === undefined ? null : (line: string) => { console.log(line) }
  const themes = ['nodes', 'connections', 'nodes', 'replacement'] as const
  const all = new Set<string>()
  for (let seed = first; seed <= last; seed++) {
    const { theme, problems, reached } = await runClients(seed, onLine, themes[seed % themes.length], SharingWorkload)
    t.deepEqual(problems.slice(0, 3), [], `seed ${seed}, ${theme}: ${problems[0]?.split('\n')[0] ?? `${reached.size} paths`}`)
    for (const path of reached) all.add(path)
  }
  const paths = ['shared commit', 'writer ok', 'writer aborted', 'reader ok', 'thrower ok', 'sleeper ok', 'aborter ok']
  t.deepEqual(paths.filter(path => !all.has(path)), [], 'all paths are reached')
})
