/** Whatever a node loads for a caller counts against the read budget. `npm run heap -- requests` measures the same. */
import { ClassicLevel } from 'classic-level'
import type { Test } from 'tape'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { connect } from '../../../../lib/add-ons/client/index.ts'
import { monitor } from '../../../../lib/add-ons/monitor/index.ts'
import { serve } from '../../../../lib/add-ons/serve/index.ts'
import { readBudgetOf } from '../../../../lib/add-ons/serve/read-budget.ts'
import { SMALL_BYTES } from '../../../../lib/add-ons/serve/value-sizes.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { requireKernel } from '../../../../lib/replicator/kernel/kernel.ts'
import { callNames } from '../../../../lib/wire/client-messages.ts'
import { serve as listen, TOKEN } from '../../../support/admin.ts'
import { clients, secrets } from '../../../support/served.ts'
import { sendCall } from '../../../support/small-requests/calls.ts'
import { uncovered } from '../../../support/small-requests/coverage.ts'
import { storedEntries } from '../../../support/small-requests/data.ts'
import { routeCases, sendRoute } from '../../../support/small-requests/routes.ts'
import { defer, eventually, tempDirectory } from '../../../support/toolkit.ts'

const timeout = 300_000
const logger = { debug () {}, info () {}, warn () {}, error: console.error }
const MIB = 2 ** 20
const LARGE_BYTES = SMALL_BYTES + 1000

/**
 * A node whose store reports the large values of each read, with the bytes that the budget has reserved then. `reads` has
 * the same for the keys under `counted/`, whatever their size.
 */
async function meteredNode (t: Test) {
  const db: any = new ClassicLevel(await tempDirectory(t))
  const loads: Array<{ bytes: number, reserved: number }> = []
  const meter = (owner: any, method: string, valuesOf: (result: any) => any[]): void => {
    const original = owner[method]
    owner[method] = async (...args: unknown[]) => {
      const result = await original.apply(owner, args)
      const bytes = valuesOf(result).reduce((sum, value) => sum + (value?.length > SMALL_BYTES ? value.length : 0), 0)
      if (bytes > 0) loads.push({ bytes, reserved: budget.reserved })
      return result
    }
  }
  const [getMany, reads] = [db._getMany, [] as Array<{ keys: number, bytes: number, reserved: number }>]
  db._getMany = async (keys: Uint8Array[], options: object) => {
    const values: Array<Uint8Array | undefined> = await getMany.call(db, keys, options)
    const own = values.filter((_, i) => Buffer.from(keys[i]!).toString().startsWith('counted/'))
    if (own.length > 0) reads.push({ keys: own.length, bytes: own.reduce((sum, value) => sum + (value?.length ?? 0), 0), reserved: budget.reserved })
    return values
  }
  meter(db, '_get', value => [value])
  meter(db, '_getMany', values => values)
  const open = db._iterator
  db._iterator = (options: object) => {
    const iterator = open.call(db, options)
    meter(iterator, '_next', entry => [entry?.[1]])
    meter(iterator, '_nextv', entries => entries.map(([, value]: unknown[]) => value))
    return iterator
  }
  const replicator = Replicator(db, { secret: secrets.members, logger, durability: 'memory', writeTimeoutMs: timeout, readTimeoutMs: timeout })
  defer(t, () => db.close())
  const budget = readBudgetOf(requireKernel(replicator))
  serve(replicator, { clients })
  const address = await listen(t, monitor(replicator, { adminToken: TOKEN }))
  await replicator.ready()
  const post = async (route: string, body: object): Promise<any> => {
    const headers = { 'quorum-level-token': TOKEN, connection: 'close' }
    return await (await fetch(`http://${address}/admin/${route}?reply=json`, { method: 'POST', headers, body: JSON.stringify(body) })).json()
  }
  // The routes are loaded, and record sizes, once they have answered.
  await post('token', {})
  return { db, replicator, budget, address, loads, reads, post, transport: () => replicator.createServer() }
}

test('every route and every call of a client has a small request', t => {
  t.deepEqual(uncovered(), [])
  t.end()
})

test('each large value that a small request loads is covered by a reservation', { timeout }, async (t) => {
  const { db, budget, address, loads, transport } = await meteredNode(t)
  const entries = []
  for await (const entry of storedEntries(LARGE_BYTES)) entries.push({ type: 'put', ...entry })
  while (entries.length > 0) await db.batch(entries.splice(0, 50))
  let total = 0
  async function check (name: string, send: () => Promise<unknown>): Promise<void> {
    loads.length = 0
    t.deepEqual(await send().catch(String) ?? [], [], `the outcome of ${name}`)
    await eventually(() => budget.reserved === 0)
    total += loads.length
    // A scrub is the node's own work, at its own pace.
    if (name !== 'the route scrub') t.deepEqual(loads.filter(({ bytes, reserved }) => bytes > reserved).slice(0, 1), [], name)
  }
  for (const name of callNames) await check(`the call ${name}`, () => sendCall(transport, secrets.all, LARGE_BYTES, name))
  for (const [route, cases] of Object.entries(routeCases)) {
    for (const each of cases) await check(`the route ${route}`, () => sendRoute(address, TOKEN, route, each))
  }
  t.ok(total > 500, `the meter has seen ${total} reads`)
})

test('the comparison with an earlier write waits for the budget', { timeout }, async (t) => {
  const { budget, transport } = await meteredNode(t)
  const client = connect({ secret: secrets.all, transport, timeoutMs: timeout, failureTimeoutMs: timeout })
  defer(t, () => client.close())
  await client.put('a', 'first', { idempotencyKey: 'once' })
  budget.reserved += 90 * MIB
  let outcome: unknown
  const writing = client.put('a', '', { ephemeral: true, idempotencyKey: 'once' }).catch(error => { outcome = error.code })
  await eventually(() => budget.waiting.size > 0 || outcome !== undefined)
  t.equal(outcome, undefined, 'it waits')
  budget.reserved -= 90 * MIB
  budget.schedule()
  await writing
  t.equal(outcome, 'LEVEL_KEY_REUSED')
})

test('an increment parses only numbers, and accepts every JSON number', { timeout }, async (t) => {
  const { db, replicator, transport } = await meteredNode(t)
  const client = connect({ secret: secrets.all, transport, timeoutMs: timeout, failureTimeoutMs: timeout })
  defer(t, () => client.close())
  const texts = ['1', ' -2.5E+1\r\n', '-0', '1e2', '01', '1.', '+1', '"1"', '[1]', '{}', 'null', '', '\ufeff1', '1 2', '1e999', '\u00a01']
  for (const valueEncoding of ['json', 'utf8']) {
    for (const text of texts) {
      await db.batch(['a', 'b'].map(key => ({ type: 'put', key, value: text })))
      const [local, remote] = await Promise.all([replicator.increment('a', 1, { valueEncoding }), client.increment('b', 1, { valueEncoding })]
        .map(sum => sum.catch(error => error.code)))
      t.equal(remote, local, `${JSON.stringify(text)} as ${valueEncoding}`)
    }
  }
})

test('requests that need more than one step still succeed', { timeout }, async (t) => {
  const { db, replicator, post, loads } = await meteredNode(t)
  const entries = Array.from({ length: 2000 }, (_, i) => ({ key: `key ${i}`, value: `old ${i}` }))
  t.equal((await post('put', { entries: entries.map(entry => ({ ...entry, ifValue: null })) })).written, 2000)
  const swaps = entries.map(({ key, value }) => ({ key, value: 'new', ifValue: value }))
  const { error } = await post('put', { entries: swaps.map((swap, i) => i >= 1500 ? { ...swap, ifValue: null } : swap) })
  t.deepEqual([error.code, error.key, await db.get('key 0')], ['LEVEL_CONDITION_FAILED', 'key 1500', 'old 0'])
  t.deepEqual([(await post('put', { entries: swaps })).written, await db.get('key 1999')], [2000, 'new'])

  // The rows that stale index entries name may exceed the size of a request.
  const notes = (table as any)(replicator, 'notes', { key: ['id'], indexes: { byTag: { fields: ['tags'], each: 'tags', unique: true } } })
  const tags = Array.from({ length: 22 }, (_, i) => `tag ${100 + i}`)
  for (const [id, tag] of tags.entries()) await notes.put({ id, tags: [tag] })
  const rows = db.sublevel('notes', { valueEncoding: 'json' })
  for (const [key, { id }] of await rows.iterator().all()) await rows.put(key, { id, text: id < 16 ? '' : 'p'.repeat(7 * MIB) })
  loads.length = 0
  t.deepEqual((await post('write', { operations: [{ type: 'put', table: 'notes', row: { id: 22, tags } }] })).results?.[0].key, [22])
  t.equal(Math.max(...loads.map(({ bytes }) => Math.round(bytes / MIB))), 14, 'a step has at most 16 MiB')
})

test('the conditions of a large request take few reads', { timeout }, async (t) => {
  const { post, reads } = await meteredNode(t)
  const entries = Array.from({ length: 10_000 }, (_, i) => ({ key: `counted/${i}`, value: '', ifValue: null }))
  t.equal((await post('put', { entries })).written, entries.length)
  t.ok(reads.length > 0 && reads.length <= 20, 'at most 20 reads')
})

test("a client's hasMany() in a transaction loads no values", { timeout }, async (t) => {
  const { db, reads, transport } = await meteredNode(t)
  const client = connect({ secret: secrets.all, transport, timeoutMs: timeout, failureTimeoutMs: timeout })
  defer(t, () => client.close())
  const keys = Array.from({ length: 4000 }, (_, i) => `counted/${i}`)
  await db.batch(keys.filter((_, i) => i % 3 === 0).map(key => ({ type: 'put', key, value: '' })))
  t.deepEqual(await client.transaction(tx => tx.hasMany(keys)), keys.map((_, i) => i % 3 === 0))
  t.deepEqual(reads, [])
})

test('a renewal reads many tiny values at once, and others within its reservation', { timeout }, async (t) => {
  const { db, reads, transport } = await meteredNode(t)
  const client = connect({ secret: secrets.all, transport, timeoutMs: timeout, failureTimeoutMs: timeout, leaseMs: timeout })
  defer(t, () => client.close())
  const keys = Array.from({ length: 5000 }, (_, i) => `counted/${i}`)
  const renewed = (): number => reads.reduce((sum, { keys }) => sum + keys, 0)
  await client.batch(keys.map(key => ({ type: 'put' as const, key, value: '1', ephemeral: true })))
  await eventually(() => renewed() >= keys.length)
  t.ok(reads.length <= 15, 'at most 15 reads for five renewals, with their slow start')

  // The client does not know that these values have grown.
  for (let i = 0; i < 1000; i += 100) await db.batch(keys.slice(i, i + 100).map(key => ({ type: 'put', key, value: 'v'.repeat(100_000) })))
  await eventually(() => reads.reduce((sum, { bytes }) => sum + bytes, 0) >= 1000 * 100_000)
  t.deepEqual(reads.filter(({ bytes, reserved }) => bytes > Math.min(reserved, 16 * MIB)), [])
})

test('increments of small values do not wait for the budget', { timeout }, async (t) => {
  const { db, budget, transport } = await meteredNode(t)
  const client = connect({ secret: secrets.all, transport, timeoutMs: timeout, failureTimeoutMs: timeout })
  defer(t, () => client.close())
  for (let i = 0; i < 5; i++) await client.increment('first', 1)
  // On a node that has run for long, most keys share their recorded size with some document.
  for (const value of ['d'.repeat(10_000), '0']) await db.batch(Array.from({ length: 100 }, (_, i) => ({ type: 'put', key: `key ${i}`, value })))
  budget.reserved += 96 * MIB
  const sums = await Promise.all(Array.from({ length: 200 }, (_, i) => client.increment(`key ${i}`, i, { timeoutMs: 20_000 }).catch(String)))
  budget.reserved -= 96 * MIB
  t.deepEqual(sums, [...sums.keys()])
})

test("an increment does not wait behind its client's reads", { timeout }, async (t) => {
  const { db, transport } = await meteredNode(t)
  const client = connect({ secret: secrets.all, transport, timeoutMs: timeout, failureTimeoutMs: timeout })
  defer(t, () => client.close())
  const keys = Array.from({ length: 8 }, (_, i) => `large ${i}`)
  for (const key of keys) await db.put(key, 'x'.repeat(7 * MIB))
  const [get, held] = [db._get, [] as Array<() => void>]
  db._get = async (key: unknown, options: object) => {
    if (String(key).startsWith('large')) await new Promise<void>(resolve => held.push(resolve))
    return await get(key, options)
  }
  const snapshot = client.snapshot()
  const reads = Promise.all(keys.map(key => client.get(key, { snapshot })))
  await eventually(() => held.length === 6)
  t.equal(await client.increment('counter', 1, { timeoutMs: 20_000 }).catch(String), 1)
  db._get = get
  for (const release of held) release()
  await reads
})
