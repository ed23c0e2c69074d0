/** Seeded scenes in which several processes want one key. The nodes and the clients may be those of a release. */
import type { Transaction, TransactionOptions } from '../../../index.ts'
import { connect } from '../../../lib/add-ons/client/index.ts'
import { table } from '../../../lib/add-ons/table/index.ts'
import type { DatabaseReplicator } from '../../../lib/replicator/replicator.ts'
import { SimCluster } from '../../../lib/tools/sim/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import type { ServingCode } from './client-sockets.ts'
import { ClientSockets } from './client-sockets.ts'
import { addOne, times } from './distant-client.ts'

export interface Versions {
  readonly nodes?: ServingCode & { readonly DatabaseReplicator: typeof DatabaseReplicator }
  readonly connect?: typeof connect
}

const BUSY_MS = 30

export type Place = 'node' | 'client'

interface Contender {
  transaction<Result> (fn: (tx: Transaction) => Promise<Result>, options?: TransactionOptions): Promise<Result | undefined>
  increment (key: string, by: number, options?: TransactionOptions): Promise<unknown>
}

async function startScene (seed: number, place: Place, counts: readonly number[], versions: Versions) {
  const random = new Random(seed)
  const delayMs = random.pick([0.2, 1, 3])
  const cluster = new SimCluster({ seed, network: { delayMinMs: delayMs / 2, delayMaxMs: delayMs }, replicator: { minConsensus: 1 } })
  const sockets = new ClientSockets(cluster, versions.nodes)
  for (const machine of cluster.machines) machine.program = versions.nodes?.DatabaseReplicator ?? null
  await cluster.start().run(() => cluster.ready)
  const hosts = random.pick([['a'], cluster.names])
  const contenders = times(random.pick(counts), (i): Contender => {
    const host = hosts[i % hosts.length] as string
    if (place === 'node') return cluster.machine(host).replicator
    return sockets.connect(`client${i}`, { peers: [`${host}:1`] }, versions.connect ?? connect).db
  })
  for (const contender of contenders) await cluster.until(contender.transaction(addOne))
  const sleep = (ms: number) => new Promise<void>(resolve => { cluster.world.schedule(ms, 'wakes', resolve) })
  const add = (contender: Contender, workMs: number, options?: TransactionOptions) => contender.transaction(async tx => {
    await addOne(tx)
    if (workMs > 0) await sleep(workMs)
    return tx.attempt
  }, options)
  const story = `seed ${seed}, ${contenders.length} on ${hosts.join('')}`
  return { random, cluster, contenders, sleep, add, story }
}

/** How many calls have ended in each way. */
async function tally (calls: ReadonlyArray<Promise<unknown>>): Promise<Record<string, number>> {
  const counts: Record<string, number> = {}
  for (const each of await Promise.allSettled(calls)) {
    const ending = each.status === 'fulfilled' ? 'ok' : `${each.reason.code ?? each.reason.message} ${each.reason.outcome}`
    counts[ending] = (counts[ending] ?? 0) + 1
  }
  return counts
}

/** A healthy cluster gets more work on one key than fits into the timeouts, at once or bit by bit. */
export async function overload (seed: number, place: Place, versions: Versions = {}) {
  const { random, cluster, contenders, sleep, add, story } = await startScene(seed, place, [1, 2, 12], versions)
  const [workMs, gapMs] = [random.pick([30, 80, 250]), random.pick([0, 0, 5])]
  const options = { timeoutMs: 10 * workMs }
  const endings = await cluster.until(tally(times(36, i =>
    sleep(i * gapMs).then(() => add(contenders[i % contenders.length] as Contender, workMs, options)))))
  return { endings, story: `${story}, ${workMs} ms, one in ${gapMs} ms: ${JSON.stringify(endings)}` }
}

/** Increments and updates of a row run out of time, while a slow transaction has its turn at their keys. */
export async function behindSlowCall (seed: number, place: Place) {
  const { random, cluster, contenders, sleep, story } = await startScene(seed, place, [1, 3], {})
  const { replicator, db } = cluster.machine(random.pick(cluster.names))
  const [own, ...others] = [replicator, ...contenders].map(each => table(each as typeof replicator, 'rows', { key: ['id'] }))
  await cluster.until(Promise.all([own, ...others].map(rows => rows!.put({ id: 1, count: 0 }))))
  let hasTurn = false
  const slow = replicator.transaction(async tx => {
    await Promise.all([addOne(tx), own!.update(1, row => { row.count++ }, { tx })])
    hasTurn = tx.attempt > 1
    await sleep(2000)
    if (!hasTurn) await db.put('n', '0')
  })
  await cluster.run(() => hasTurn)
  const options = { timeoutMs: random.pick([200, 1000]) }
  const endings = await cluster.until(tally(contenders.flatMap((contender, i) => times(3, () => [
    contender.increment('n', 1, options), others[i]!.update(1, row => { row.count++ }, options)
  ]).flat())))
  await cluster.until(slow)
  return { endings, story: `${story}: ${JSON.stringify(endings)}` }
}

/** The other members stop before or soon after the calls are made. Their node may notice that in time, or not. */
export async function outage (seed: number, place: Place, versions: Versions = {}) {
  const { random, cluster, contenders, sleep, add, story } = await startScene(seed, place, [1, 2, 5], versions)
  const timeoutMs = random.pick([1000, 3000, 10_000])
  const [workMs, afterMs] = [timeoutMs * random.pick([0.02, 0.1, 0.6]), timeoutMs * random.pick([0, 0.15, 0.3])]
  const survivors = contenders.filter((_, i) => i % 3 === 0)
  const stop = (): void => { for (const name of ['b', 'c']) cluster.machine(name).pause() }
  if (afterMs === 0) stop()
  else void sleep(afterMs).then(stop)
  const began = cluster.world.now
  const endings = await cluster.until(tally(times(30, i => add(survivors[i % survivors.length] as Contender, workMs, { timeoutMs }))))
  const share = (cluster.world.now - began) / timeoutMs
  return { endings, share, story: `${story}, ${workMs} of ${timeoutMs} ms, outage at ${afterMs}: ${JSON.stringify(endings)}` }
}

/** Up to two processes make a slow call each. Whenever a run of one ends, quick calls of all keep its key busy. */
export async function slowAmongQuick (seed: number, place: Place, durationsMs: readonly number[], versions: Versions = {}) {
  const { random, cluster, contenders, sleep, add, story } = await startScene(seed, place, [1, 2, 3], versions)
  const { world } = cluster
  const workMs = random.pick(durationsMs)
  const loops: Array<Promise<void>> = []
  const keepBusy = (until: number) => contenders.flatMap(contender => times(random.pick([1, 4]), async () => {
    while (world.now < until) await add(contender, 0, { timeoutMs: 60_000 })
  }))
  const runs: unknown[] = []
  for (const contender of contenders.slice(0, 2)) {
    runs.push(await cluster.until(contender.transaction(async tx => {
      await addOne(tx)
      await sleep(workMs - BUSY_MS)
      loops.push(...keepBusy(world.now + 2 * BUSY_MS))
      await sleep(BUSY_MS)
      return tx.attempt
    }).catch(error => error.code)))
    await cluster.until(Promise.all(loops))
  }
  return { runs, story: `${story}, ${workMs} ms: ${runs.join(', ')} runs` }
}
