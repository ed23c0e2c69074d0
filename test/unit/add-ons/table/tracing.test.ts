/** The tracing channels of tables and transactions, and the manual's log of slow calls. */
import { AsyncLocalStorage } from 'node:async_hooks'
import { tracingChannel } from 'node:diagnostics_channel'
import { setTimeout as delay } from 'node:timers/promises'
import { inspect } from 'node:util'
import type { Test } from 'tape'
import test from 'tape'
import type { Transaction } from '../../../../index.ts'
import type { TableOwner } from '../../../../lib/add-ons/table/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { currentMeter } from '../../../../lib/base/meter.ts'
import { times } from '../../../sim/harness/distant-client.ts'
import { servedCluster } from '../../../support/served.ts'
import { defer, errorCode, eventually, manual } from '../../../support/toolkit.ts'

const timeout = 120_000
const ROWS = 250
const HOLD_MS = 150

type Subscribers = Parameters<ReturnType<typeof tracingChannel>['subscribe']>[0]

function subscribe (t: Test, name: string, subscribers: Partial<Subscribers>): void {
  const channel = tracingChannel(name)
  channel.subscribe(subscribers as Subscribers)
  defer(t, () => { channel.unsubscribe(subscribers as Subscribers) })
}

function record (t: Test, name: string): any[] {
  const calls: any[] = []
  subscribe(t, `quorum-level:${name}`, { asyncEnd: call => { calls.push(call) } })
  return calls
}

const issueOf = (i: number) => ({ id: `private-${i}`, slug: `private-slug-${i}`, state: 'open', votes: i })
const issuesOn = (owner: TableOwner) =>
  table(owner, 'issues', { key: ['id'], indexes: { byState: ['state', 'votes'], bySlug: { fields: ['slug'], unique: true } } })

async function start (t: Test, place: 'node' | 'client') {
  // Without a member to spare, none is demoted.
  const cluster = await servedCluster(t, { store: 'disk', minConsensus: 2, failureTimeoutMs: 30_000 })
  const owner = place === 'node' ? cluster.a.replicator : cluster.client({ peers: ['127.0.0.1:1'] })
  const issues = issuesOn(owner)
  await issues.ready()
  await issues.putMany(times(ROWS, issueOf))
  /** Holds up the member `c`, so that the next commit of the node `a` takes at least `HOLD_MS`. */
  const slowDown = async (): Promise<void> => {
    const release = cluster.board.hold(cluster.c.port)
    await eventually(() => cluster.a.replicator.stats().pendingWrites > 0)
    await delay(HOLD_MS)
    release()
  }
  return { cluster, owner: owner as TableOwner, issues, slowDown }
}

for (const place of ['node', 'client'] as const) {
  test(`on a ${place}, each call of a table is published with its rows, and without its data`, { timeout }, async t => {
    const { owner, issues } = await start(t, place)
    const calls = record(t, 'table')
    const open = { eq: ['open'] as [string] }
    const filter = ({ votes }: any): boolean => votes % 50 === 49
    const cases: Array<[expected: string, call: () => Promise<unknown>]> = [
      ['get - 1 1 0', () => issues.get('private-1')],
      ['get - 0 0 0', () => issues.get('private-none')],
      ['getMany - 2 2 0', () => issues.getMany(['private-1', 'private-none', 'private-2'])],
      ['getBy bySlug 1 1 0', () => issues.getBy('bySlug', 'private-slug-3')],
      // The cache answers the repetitions.
      ...times(4, (): typeof cases[0] => ['find byState 20 20 0', () => issues.find('byState', { ...open, limit: 20 })]),
      ...times(4, (): typeof cases[0] => ['find byState 100 2 0', () => issues.find('byState', { ...open, filter, limit: 2 })]),
      ...times(4, (): typeof cases[0] => [`count byState ${ROWS} ${ROWS} 0`, () => issues.count('byState', open)]),
      [`count byState ${ROWS} 5 0`, () => issues.count('byState', { ...open, filter })],
      [`iterate primary ${ROWS} 5 0`, () => Array.fromAsync(issues.iterate('primary', { filter }))],
      ['iterate byState 50 1 0', async () => {
        const rows = issues.iterate('byState', { filter })
        await rows.next()
        await rows.return()
      }],
      ['insert - 1 1 1', () => issues.insert(issueOf(1000))],
      ['insert - 0 0 1 LEVEL_CONDITION_FAILED', () => errorCode(issues.insert(issueOf(1000)))],
      ['put - 1 1 1', () => issues.put(issueOf(1000))],
      ['update - 1 1 1', () => issues.update('private-1000', row => { row.state = 'done' })],
      ['upsert - 1 1 1', () => issues.upsert('private-1001', () => issueOf(1001))],
      ['put - 1 1 0', () => owner.transaction(tx => issues.put(issueOf(1001), { tx }))],
      ['del - 1 1 1', () => issues.del('private-1001')],
      ['putMany - 3 3 1', () => issues.putMany(times(3, i => ({ ...issueOf(2000 + i), state: 'new' })))],
      ['updateMany byState 3 1 1', () => issues.updateMany('byState', { eq: ['new'] }, row => { row.isFirst = row.votes === 2000 || undefined })],
      ['delMany byState 3 2 1', () => issues.delMany('byState', { eq: ['new'], filter: row => row.votes > 2000 })],
      // The caller has left out the index.
      ['iterate - 0 0 0 TypeError', () => errorCode(Array.fromAsync(issues.iterate('private-1' as never)))],
      ['getBy - 0 0 0 TypeError', () => errorCode(issues.getBy('private-slug-3' as never, undefined as never))],
      ['ready - 0 0 1', () => issues.ready()]
    ]
    for (const [expected, call] of cases) {
      await call()
      await delay(0)
      const published = calls.splice(0)
      t.deepEqual(published.map(({ operation, index = '-', examined, returned, attempts, error }) =>
        [operation, index, examined, returned, attempts, error?.code ?? error?.name ?? []].flat().join(' ')), [expected], expected)
      const { error, ...fields } = published[0]
      if (fields.table !== 'issues' || inspect(fields, { depth: 9 }).includes('private')) t.fail(inspect(fields))
    }
  })

  test(`on a ${place}, concurrent calls are each published in their caller's context, with their own waits`, { timeout }, async t => {
    const { issues, slowDown } = await start(t, place)
    const caller = new AsyncLocalStorage<number>()
    const seen: string[] = []
    subscribe(t, 'quorum-level:table', {
      asyncEnd: ({ operation, waitedMs, examined }: any) => {
        seen.push(`${caller.getStore()} ${operation} ${examined} ${operation === 'put' && waitedMs > HOLD_MS / 3}`)
      }
    })
    const query = (limit: number) => issues.find('byState', { limit, filter: () => true })
    await Promise.all(times(3, i => caller.run(i, () => query(i + 1))))
    await Promise.all([slowDown(), ...times(3, i => caller.run(i, () => issues.put(issueOf(i))))])
    t.deepEqual(seen.sort(), times(3, i => [`${i} find ${i + 1} false`, `${i} put 1 true`]).flat())
    t.equal(currentMeter(), undefined)
  })

  test(`on a ${place}, a transaction is published once, with its attempts, and its function's time is no wait`, { timeout }, async t => {
    const { cluster, owner } = await start(t, place)
    const calls = record(t, 'transaction')
    let functionMs = 0
    const began = performance.now()
    const result = await owner.transaction(async (tx: Transaction) => {
      await tx.put('private', await tx.get('private') ?? 'private value')
      if (tx.attempt === 1) await cluster.b.db.put('private', 'private value')
      functionMs -= performance.now()
      await delay(50)
      functionMs += performance.now()
      return 'private result'
    })
    const otherMs = performance.now() - began - functionMs
    t.deepEqual([result, calls.length, calls[0].operation, calls[0].attempts], ['private result', 1, 'transaction', 2])
    t.ok(calls[0].waitedMs > 0 && calls[0].waitedMs <= otherMs, `${calls[0].waitedMs} of at most ${otherMs} ms`)
    t.notOk(inspect(calls).includes('private'))
  })

  test(`on a ${place}, the manual's log tells a scan, a contended row and a slow member apart`, { timeout }, async t => {
    const { cluster, issues, slowDown } = await start(t, place)
    const lines: any[] = []
    await manual('docs/troubleshooting.md').run('slow-calls', {
      tracingChannel: (name: string) => ({ subscribe: (subscribers: Subscribers) => { subscribe(t, name, subscribers) } }),
      console: { warn: (_: string, json: string) => lines.push(JSON.parse(json)) }
    })
    /** The manual's table of causes, applied to the log of these calls. */
    async function causesOf (...calls: Array<Promise<unknown>>): Promise<string[]> {
      await Promise.allSettled(calls)
      return [...new Set(lines.splice(0).map(({ examined, returned, attempts, waitedMs }) =>
        examined > 10 * returned ? 'scan' : attempts > 1 ? 'contention' : waitedMs > HOLD_MS / 2 ? 'member' : 'other'))]
    }
    const pause = new Int32Array(new SharedArrayBuffer(4))
    t.deepEqual(await causesOf(issues.find('byState', { filter: () => Atomics.wait(pause, 0, 0, 0.5) === 'ok' })), ['scan'])
    t.deepEqual(await causesOf(slowDown(), issues.update('private-1', row => { row.votes++ })), ['member'])
    const others = issuesOn(cluster.b.replicator).rows
    const contended = issues.update('private-2', async row => {
      await others.put('private-2', row)
      await delay(100)
    }, { timeoutMs: 1500 })
    const error = await contended.catch(error => error)
    // A timeout during a commit has another code.
    if (error.code === 'LEVEL_CONFLICT') t.equal(lines.at(-1).key, '!issues!private-2')
    t.deepEqual(await causesOf(), ['contention'])
  })
}

test('a read that waits for another node\'s write reports that wait', { timeout }, async t => {
  const { cluster, issues, slowDown } = await start(t, 'node')
  const calls = record(t, 'table')
  const slowing = slowDown()
  const { end } = cluster.a.replicator.stats()
  const writing = issues.rows.put('private-1', issueOf(1))
  await eventually(() => cluster.a.replicator.stats().end > end)
  await Promise.all([issues.get('private-1'), issues.getMany(['private-1', 'private-2']), writing, slowing])
  t.deepEqual(calls.map(({ waitedMs }) => waitedMs > 0), [true, true])
})
