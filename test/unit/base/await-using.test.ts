/** Each object that must be closed works with `await using`. The types list the calls that return one. */
import { createServer } from 'node:http'
import { setTimeout as delay } from 'node:timers/promises'
import { MemoryLevel } from 'memory-level'
import test from 'tape'
import type { Test } from 'tape'
import { listClosableResults } from '../../support/option-calls.ts'
import { cluster, defer, errorCode, tempDirectory } from '../../support/toolkit.ts'
import { wholeApi } from '../../support/whole-api.ts'

const timeout = 300_000
const secret = 'the secret of the clients'

/** Makes an object, and tells from the outside whether it has been closed. */
type Case = [make: () => unknown, isClosed: (made: any) => unknown]

/** The results that are no resource of a program. */
const ofSimulator = ['Fabric.plug', 'SimFiles.open']

const ofTransactions = ['iterator', 'keys', 'values'] as const

/** The results that inherit `await using` from abstract-level, or from a stream, server or generator of Node.js. */
const inherited = [
  /^AbstractLevel\./, /\.createServer$/, /Stream$/, /^(compatLevel|new SimLevel|SimMachine\.program|Term\.open)$/,
  /^(monitorServer|dump|readLog|Table\.iterate|Exchange\.conflicts|KeyvStore\.iterator)$/
]

async function dispose (resource: AsyncDisposable): Promise<void> {
  await using stack = new AsyncDisposableStack()
  stack.use(resource)
}

async function casesOf (t: Test): Promise<Record<string, Case>> {
  const api = await wholeApi()
  const { a: { replicator, db } } = await cluster(t, { secret: 'the secret of the members', minConsensus: 1 })
  const folder = await tempDirectory(t)
  api.serve(replicator, { clients: [{ secret }] })
  const connect = (): any => api.connect({ secret, transport: () => replicator.createServer() })
  const client = connect()
  const streams = api.live(replicator, { secret })
  const stream = { user: 'ann', db: db.sublevel('todos') }
  const fetch = (url: string, init: RequestInit) => streams.response(new Request(url, init), stream)
  const mirror = () => api.mirror(new MemoryLevel(), 'http://127.0.0.1/live', { user: 'ann', fetch })
  await stream.db.put('first', 'todo')
  const copy = await mirror()
  await copy.sync()
  defer(t, () => Promise.all([client.close(), copy.close(), streams.close()]))
  const { position } = (await replicator.changes({ live: false }).next()).value
  await db.put('after', 'the position')

  function alone (options: object = {}): any {
    const db = new MemoryLevel()
    defer(t, () => db.close())
    return api.Replicator(db, { secret: 'the secret of the members', ...options })
  }
  const exchange = (): any => api.exchange(alone(), { gte: 'a', secret })
  const begun = async (feed: AsyncIterator<unknown>): Promise<unknown> => {
    await feed.next()
    return feed
  }
  const isDone = async (feed: AsyncIterator<unknown>): Promise<unknown> => (await feed.next()).done
  const listener = (owner: () => any): Case => [
    () => owner().listen(0, '127.0.0.1'),
    async ({ address }) => await errorCode(alone().listen(address)) === 'resolved'
  ]
  const lock = (name: string): Case => [() => api[name](replicator, name), ({ held }) => !held]
  const [served, server, jobs] = [alone(), createServer(), api.queue(replicator, 'jobs')]
  const serve = (): unknown => api.serve(served, { clients: [{ secret }] })
  const attach = (): unknown => api.attach(replicator, server)

  return {
    Replicator: [alone, ({ status }) => status === 'closed'],
    connect: [connect, ({ status }) => status === 'closed'],
    exchange: [exchange, made => made.stats().status === 'stopped'],
    archive: [() => api.archive(alone(), folder), async made => await errorCode(made.flush()) === 'LEVEL_REPLICATOR_CLOSED'],
    'DatabaseReplicator.changes': [() => begun(replicator.changes()), isDone],
    'DatabaseReplicator.log': [() => begun(replicator.log(position)), isDone],
    'Client.changes': [() => begun(client.changes()), isDone],
    'DatabaseReplicator.consistentSnapshot': [
      () => replicator.consistentSnapshot(),
      async snapshot => await errorCode(db.get('key', { snapshot })) === 'LEVEL_SNAPSHOT_NOT_OPEN'
    ],
    'DatabaseReplicator.listen': listener(alone),
    'EventualReplicator.listen': listener(() => alone({ consistency: 'eventual' })),
    'Exchange.listen': listener(exchange),
    acquire: lock('acquire'),
    tryAcquire: lock('tryAcquire'),
    serve: [serve, async () => await errorCode(serve) === 'resolved'],
    attach: [attach, async () => await errorCode(attach) === 'resolved'],
    'Queue.work': [
      async () => {
        const started = Promise.withResolvers()
        const worker = jobs.work(async () => {
          started.resolve(null)
          await delay(50)
        })
        await Promise.all([jobs.add('job'), started.promise])
        return worker
      },
      // Closing waits for the running job.
      async () => (await jobs.counts()).running === 0
    ],
    live: [
      () => api.live(replicator, { secret }),
      async made => (await made.response(new Request('http://127.0.0.1/live'), stream)).status === 503
    ],
    mirror: [mirror, ({ status }) => status === 'closed'],
    collection: [
      async () => {
        const rows = api.collection(copy)
        while (!rows.getSnapshot().ready) await new Promise(resolve => rows.subscribe(resolve))
        return rows
      },
      rows => rows.getSnapshot().keys.length === 0
    ],
    // This one comes last, because it closes the copy.
    copyState: [
      () => api.copyState(copy),
      async state => {
        await copy.close()
        return state.getSnapshot().status !== 'closed'
      }
    ]
  }
}

test('await using closes each object that must be closed', { timeout }, async t => {
  const declared = listClosableResults()
  t.deepEqual([...declared].filter(([, isDisposable]) => !isDisposable).map(([title]) => title), ofSimulator, 'the types')

  const cases = await casesOf(t)
  const tried = [...Object.keys(cases), ...ofSimulator, 'new Lock', ...ofTransactions.map(name => `Transaction.${name}`)]
  const untried = [...declared.keys()].filter(title => !tried.includes(title) && !inherited.some(each => each.test(title)))
  t.deepEqual(untried, [], 'each call is tried')
  for (const [title, [make, isClosed]] of Object.entries(cases)) {
    const made = await make()
    await dispose(made as AsyncDisposable)
    t.ok(await isClosed(made), title)
  }
})

test("await using closes a transaction's iterators", { timeout }, async t => {
  const { a: { replicator } } = await cluster(t)
  await replicator.transaction(async (tx: any) => {
    for (const name of ofTransactions) {
      const iterator = tx[name]()
      await dispose(iterator)
      t.equal(await errorCode(iterator.next()), 'LEVEL_ITERATOR_NOT_OPEN', name)
    }
  })
})
