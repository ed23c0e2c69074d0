import { Child } from '../child.ts'
import { Cluster } from '../cluster.ts'
import { withEtcd } from '../etcd-cluster.ts'
import { whyMissing } from '../installed.ts'
import { etcd3Package, installPackage, ioredisPackage } from '../peer-packages.ts'
import type { RemoteConfig, RemoteMethods } from '../processes/remote-load.ts'
import type { Operation, Rate } from '../processes/remote.ts'
import { withRedis } from '../redis-cluster.ts'
import { median, spreadOf } from '../report/statistics.ts'
import type { Bench, Row, Scenario } from '../scenario.ts'
import { warmUpByCount } from '../warm-up.ts'

type Caller = Child<RemoteMethods>
/** By the key of their column. */
type Contenders = Record<string, (ms: number) => Promise<Rate>>

const keys = 1000
const idleClients = 1000
const replicator = { secret: 'the secret of the members' }

export const client: Scenario = {
  name: 'client',
  title: 'Clients without a copy',
  about: `One process calls the leader of three nodes, through quorum-level/client, ${etcd3Package} or ${ioredisPackage}, with their defaults. ` +
    '"pipelined" is ioredis with enableAutoPipelining. ' +
    'Values have 100 bytes. Rates are medians of alternating rounds, and ratios are medians of those of each round. ' +
    'The first read counts from the start of the process. Memory is what the clients add to the anonymous memory of their node.',
  columns: [
    { key: 'ours', title: 'calls/s', digits: 0 },
    { key: 'oursSpread', title: 'spread %', digits: 0 },
    { key: 'etcd3', title: 'etcd3', digits: 0 },
    { key: 'etcd3Spread', title: 'spread %', digits: 0 },
    { key: 'etcd3Ratio', title: 'x etcd3', digits: 2, range: true },
    { key: 'ioredis', title: 'ioredis', digits: 0 },
    { key: 'ioredisSpread', title: 'spread %', digits: 0 },
    { key: 'ioredisRatio', title: 'x ioredis', digits: 2, range: true },
    { key: 'ioredisPipelined', title: 'pipelined', digits: 0 },
    { key: 'ioredisPipelinedSpread', title: 'spread %', digits: 0 },
    { key: 'ioredisPipelinedRatio', title: 'x pipelined', digits: 2, range: true },
    { key: 'coordinator', title: 'through the coordinator', digits: 0 },
    { key: 'coordinatorRatio', title: 'x coordinator', digits: 2, range: true },
    { key: 'node', title: 'on a node', digits: 0 },
    { key: 'nodeRatio', title: 'x node', digits: 2, range: true },
    { key: 'ms', title: 'ms', digits: 0 },
    { key: 'megabytes', title: 'MB', digits: 1 }
  ],
  async measure (bench) {
    const rates = await withPeers(bench, peers => withServing(bench, cluster => measureRates(bench, cluster, peers)))
    return [...rates, ...await withServing(bench, few => withServing(bench, many => measureSizes(bench, few, many)))]
  }
}

async function measureRates (bench: Bench, cluster: Cluster, peers: Record<string, Caller>): Promise<Row[]> {
  return await withCaller(callerOf(cluster), async ours => {
    const callers = Object.entries({ ours, ...peers })
    for (const [, caller] of callers) await caller.call('fill', keys)
    const rows: Row[] = []
    const { roundMs, warmUpReads, warmUpWrites } = bench.settings
    // Lone calls come first, because they warm up the code that concurrent calls run only once for a whole batch.
    for (const [operation, count] of [['get', 1], ['get', 64], ['put', 1], ['put', 64]] as Array<[Operation, number]>) {
      // A plain SET does not wait for the replicas, so it is no peer of a put.
      const contenders: Contenders = Object.fromEntries(callers.filter(([name]) => operation === 'get' || !name.startsWith('ioredis'))
        .map(([name, caller]) => [name, (ms: number) => caller.call('rate', operation, count, ms)]))
      const calls = operation === 'get' ? warmUpReads : count === 1 ? warmUpWrites : 3 * warmUpWrites
      bench.note(`${operation}, c=${count}: warming up`)
      await Promise.all(Object.values(contenders).map(run => warmUpByCount(calls, () => run(roundMs))))
      rows.push(await alternate(bench, `${operation}, c=${count}`, contenders))
    }
    rows.push(await measureParticipant(bench, cluster, ours))
    let increments = 0
    const counted = (rate: Rate): Rate => {
      increments += rate.calls
      return rate
    }
    const incrementers: Contenders = {
      ours: ms => ours.call('rate', 'increment', 64, ms).then(counted),
      node: ms => cluster.coordinator.call('incrementRate', 64, ms).then(counted)
    }
    // One after the other, because both use the same key.
    for (const run of Object.values(incrementers)) await warmUpByCount(warmUpWrites, () => run(roundMs))
    rows.push(await alternate(bench, 'increment of one key, c=64', incrementers))
    const counter = await cluster.participant.call('counter')
    if (counter !== increments) throw new Error(`${increments} increments were acknowledged, and the counter is ${counter}`)
    return rows
  })
}

/** A real client picks any member, and a participant has to forward each write to the coordinator. */
async function measureParticipant (bench: Bench, { participant }: Cluster, ofCoordinator: Caller): Promise<Row> {
  await participant.call('serveClients')
  return await withCaller({ system: 'quorum-level', port: participant.config.port }, async caller => {
    const ours = (ms: number): Promise<Rate> => caller.call('rate', 'put', 1, ms)
    await warmUpByCount(bench.settings.warmUpWrites, () => ours(bench.settings.roundMs))
    const row = await alternate(bench, 'put through a participant, c=1', {
      ours, coordinator: ms => ofCoordinator.call('rate', 'put', 1, ms)
    })
    const connected = await participant.call('clientCount')
    if (connected !== 1) throw new Error(`the participant has ${connected} clients, and should have one`)
    return row
  })
}

async function alternate ({ settings, note }: Bench, name: string, contenders: Contenders): Promise<Row> {
  note(name)
  const all = Object.entries(contenders).map(([key, run]) => ({ key, run, rates: [] as number[] }))
  for (let round = 0; round < settings.rounds; round++) {
    for (const { run, rates } of round % 2 === 0 ? all : [...all].reverse()) rates.push((await run(settings.roundMs)).perSecond)
  }
  const ours = all[0]!.rates
  const ratios = all.slice(1).map(({ key, rates }) => [`${key}Ratio`, median(rates.map((rate, i) => ours[i]! / rate))])
  const figures = all.flatMap(({ key, rates }) => [[key, median(rates)], [`${key}Spread`, spreadOf(rates)]])
  return { name, values: Object.fromEntries([...figures, ...ratios]) }
}

async function measureSizes ({ settings, note }: Bench, few: Cluster, many: Cluster): Promise<Row[]> {
  note(`writing ${settings.clientKeys} keys`)
  await few.fill(few.coordinator, { entries: keys, valueBytes: 100, numbered: true })
  await many.fill(many.coordinator, { entries: settings.clientKeys, valueBytes: 100, numbered: true })
  await many.verify()
  note('start to first read')
  const times: [number[], number[]] = [[], []]
  for (let round = 0; round < settings.rounds; round++) {
    for (const [i, cluster] of [few, many].entries()) times[i]!.push(await withCaller(callerOf(cluster), caller => caller.call('firstRead')))
  }
  note('idle clients')
  const before = await few.coordinator.call('footprint')
  const after = await withCaller(callerOf(few), async caller => {
    await caller.call('addClients', idleClients)
    const connected = await few.coordinator.call('clientCount')
    if (connected !== idleClients) throw new Error(`${connected} of ${idleClients} idle clients are connected with the node`)
    return await few.coordinator.call('footprint')
  })
  return [
    { name: 'start to first read, few keys', values: { ms: median(times[0]) } },
    { name: 'start to first read, many keys', values: { ms: median(times[1]) } },
    { name: '1,000 idle clients', values: { megabytes: (after.anonymousBytes - before.anonymousBytes) / 1e6 } }
  ]
}

function callerOf (cluster: Cluster): RemoteConfig {
  return { system: 'quorum-level', port: cluster.coordinator.config.port }
}

function withServing<T> (bench: Bench, use: (cluster: Cluster) => Promise<T>): Promise<T> {
  return Cluster.use(bench, { replicator }, async cluster => {
    // Only the coordinator serves, so the client stays with it.
    await cluster.coordinator.call('serveClients')
    await cluster.untilAllLive()
    return await use(cluster)
  })
}

async function withCaller<T> (config: RemoteConfig, use: (caller: Caller) => Promise<T>): Promise<T> {
  const caller = await Child.start<RemoteMethods>('remote-load', config)
  try {
    return await use(caller)
  } finally {
    await caller.kill()
  }
}

/** A server that is not installed is left out. */
async function withPeers<T> ({ folder, note }: Bench, use: (peers: Record<string, Caller>) => Promise<T>): Promise<T> {
  const [noEtcd, noRedis] = [await whyMissing('etcd'), await whyMissing('redis-server')]
  for (const why of [noEtcd, noRedis]) if (why !== null) note(`left out: ${why}`)
  const addRedis = (peers: Record<string, Caller>): Promise<T> => noRedis !== null
    ? use(peers)
    : withRedis(folder, ([primary]) => {
      const config: RemoteConfig = { system: 'ioredis', port: primary!.port, installed: installPackage(ioredisPackage, note) }
      return withCaller(config, ioredis =>
        withCaller({ ...config, enableAutoPipelining: true }, ioredisPipelined => use({ ...peers, ioredis, ioredisPipelined })))
    })
  return noEtcd !== null
    ? await addRedis({})
    : await withEtcd(folder, ([leader]) => withCaller(
      { system: 'etcd3', port: Number(new URL(leader!.url).port), installed: installPackage(etcd3Package, note) },
      etcd3 => addRedis({ etcd3 })
    ))
}
