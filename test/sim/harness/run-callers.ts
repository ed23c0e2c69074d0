import type { Client } from '../../../lib/add-ons/client/index.ts'
import type { SimCluster } from '../../../lib/tools/sim/index.ts'
import { Random } from '../../../lib/tools/sim/random.ts'
import type { ClientSockets, SimClient } from './client-sockets.ts'
import { drawPieceBytes, readyCluster } from './client-sockets.ts'
import { seededStore } from './seeded-store.ts'

const MINUTE = 60_000
const ENTRIES = 300
/** The heartbeats of an hour would take long to simulate. */
const alone = { names: ['a'], replicator: { minConsensus: 0, consistency: 'strong' as const } }

interface Scene {
  readonly cluster: SimCluster
  readonly sockets: ClientSockets
  readonly random: Random
  /** Notes a problem unless the call succeeds. */
  expect (what: string, call: Promise<unknown>): Promise<void>
}

const sleep = ({ process }: SimClient, ms: number): Promise<void> => new Promise(resolve => { process.setTimer(resolve, ms) })
const times = <Item>(count: number, make: (i: number) => Item): Item[] => Array.from({ length: count }, (_, i) => make(i))

function assertEqual (actual: unknown, expected: unknown): void {
  if (actual !== expected) throw new Error(`${String(actual)} in place of ${String(expected)}`)
}

/** Calls of one round trip. */
const simpleCalls: Record<string, (db: Client) => Promise<unknown>> = {
  get: async db => { assertEqual(await db.get('data/100'), 'x'.repeat(2000)) },
  put: db => db.put('modest/key', 'x'),
  increment: db => db.increment('modest/count')
}
const modestCalls = {
  ...simpleCalls,
  'ephemeral put': (db: Client) => db.put('modest/online', 'x', { ephemeral: true } as object),
  iterator: async (db: Client) => { assertEqual((await db.keys({ gte: 'data/', limit: 3 }).all()).length, 3) },
  transaction: (db: Client) => db.transaction(async tx => { tx.put('modest/copy', await tx.get('modest/key') ?? '') })
}

/** What a greedy client begins at once. Its own calls may fail. */
const greeds: Record<string, (client: SimClient) => Array<Promise<unknown>>> = {
  puts: ({ db }) => times(1000, i => db.put(`greedy/${i}`, 'x'.repeat(500))),
  'large reads': ({ db }) => times(20, () => db.getMany(times(ENTRIES, i => `data/${100 + i}`))),
  'open iterators': ({ db }) => times(300, () => db.iterator({ gte: 'data/' }).next()),
  'unread feeds': ({ db }) => times(100, () => db.changes({ gte: 'modest/', lt: 'modest0' }).next()),
  'slow, contended transactions': client => times(20, () => client.db.transaction(async tx => {
    const count = Number(await tx.get('greedy/count') ?? 0)
    await sleep(client, 500)
    tx.put('greedy/count', String(count + 1))
  })),
  'unread answers' ({ db, connections }) {
    for (const { answers } of connections) answers.stalledUntil = Infinity
    return times(20, () => db.getMany(times(ENTRIES, i => `data/${100 + i}`)))
  }
}

const scenes = {
  async idle ({ cluster, sockets, random, expect }: Scene): Promise<void> {
    const callers = Object.entries(modestCalls).map(([name, call]) => ({ name, call, client: sockets.connect(name) }))
    for (const { client } of callers) await cluster.until(client.db.put('first', 'x'))
    await cluster.run(() => false, (60 + random.below(10)) * MINUTE)
    for (const { name, call, client } of callers) await expect(`the first ${name} after an hour`, call(client.db))
  },

  async 'slow reader' ({ cluster, sockets, random, expect }: Scene): Promise<void> {
    const { db } = sockets.connect('reader')
    const iterator = db.iterator({ gte: 'data/', lt: 'data0' })
    const feed = db.changes({ gte: 'data/', lt: 'data0' })
    let count = 0
    await expect('the first item of a feed', feed.next())
    for (const end = cluster.world.now + 7 * MINUTE; cluster.world.now < end; count++) {
      await expect('a step of a slow iterator', iterator.next())
      await cluster.run(() => false, (0.5 + 1.5 * random.next()) * MINUTE)
    }
    await expect('the rest of a slow iterator', iterator.all().then(rest => { assertEqual(count + rest.length, ENTRIES) }))
    await expect('a put', db.put('data/999', 'last'))
    await expect('the rest of a slow feed', (async () => {
      for await (const item of feed) if (JSON.stringify(item).includes('data/999')) return
      throw new Error('it has ended')
    })())
  },

  async paused ({ cluster, sockets, random, expect }: Scene): Promise<void> {
    const { db, process } = sockets.connect('paused', { timeoutMs: 2000 })
    for (const [name, call] of Object.entries(simpleCalls)) {
      await expect('a put', db.put('first', 'x'))
      const called = call(db)
      // The call is sent, and its answer arrives during the pause.
      await cluster.run(() => false, 1)
      process.pause()
      await cluster.run(() => false, random.pick([1500, 3000, 20_000]))
      process.resume()
      await expect(`a ${name} across a pause`, called)
    }
  },

  async greedy ({ cluster, sockets, random, expect }: Scene): Promise<void> {
    const peers = [`${random.pick(cluster.names)}:1`]
    const [greedy, modest] = [sockets.connect('greedy', { peers }), sockets.connect('modest', { peers, timeoutMs: 2000 })]
    await cluster.until(greedy.db.put('first', 'x'))
    for (let round = 0; round < 4; round++) {
      const [greed, begin] = random.pick(Object.entries(greeds))
      void Promise.allSettled(begin(greedy))
      for (const [name, call] of Object.entries(modestCalls)) {
        await cluster.run(() => false, random.skewed(0.1, 300))
        await expect(`a modest ${name} beside ${greed}`, call(modest.db))
      }
    }
    await expect('one connection', Promise.resolve().then(() => { assertEqual(modest.connections.length, 1) }))
  }
}

export type Caller = keyof typeof scenes

/** A healthy cluster with a caller that is not quick or modest. Resolves with the calls that should not have failed. */
export async function runCallers (seed: number, caller: Caller): Promise<string[]> {
  const random = new Random(seed ^ 0xca11)
  const network = { delayMinMs: 2, delayMaxMs: random.pick([3, 20]) }
  const { cluster, sockets } = await readyCluster({ seed, disk: seededStore(seed), network, ...caller === 'idle' && alone })
  sockets.pieceBytes = drawPieceBytes(seed)
  const { db } = sockets.connect('loader')
  await cluster.until(db.batch(times(ENTRIES, i => ({ type: 'put', key: `data/${100 + i}`, value: 'x'.repeat(2000) }))))
  const problems: string[] = []
  const expect = (what: string, call: Promise<unknown>): Promise<void> =>
    cluster.until(call.then(() => {}, (error: Error) => { problems.push(`${what}: ${error.message}`) }))
  await scenes[caller]({ cluster, sockets, random, expect })
  return problems
}
