/** One write of a client, or one request of a data token, is answered or refused by a node with a small heap. */
import { fork } from 'node:child_process'
import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import type { Test } from 'tape'
import test from 'tape'
import { connect } from '../../lib/add-ons/client/index.ts'
import { TOKEN_HEADER } from '../../lib/add-ons/http-api/protocol.ts'
import { queue } from '../../lib/add-ons/queue/index.ts'
import { table } from '../../lib/add-ons/table/index.ts'
import { Random } from '../../lib/tools/sim/random.ts'
import { bundle } from '../support/cluster/compile.ts'
import { searchSeeds } from '../support/tier.ts'
import { defer, eventually, tempDirectory } from '../support/toolkit.ts'

const timeout = 600_000
const [secret, token] = ['the secret of the tenant', 'the-token-of-the-tenant']
const SMALL_HEAP_MIB = 64

async function start (t: Test, heapMib: number) {
  const script = join(bundle({ program: 'test/support/served-process.ts' }), 'program.js')
  const child = fork(script, [await tempDirectory(t), secret, token], { execArgv: [`--max-old-space-size=${heapMib}`] })
  const exited = once(child, 'exit')
  defer(t, async () => { child.kill('SIGKILL'); await exited })
  const whileAlive = <T>(promise: Promise<T>): Promise<T> =>
    Promise.race([promise, exited.then(how => { throw new Error(`The node has exited: ${how.join(' ')}`) })])
  const [[address, monitor]] = await whileAlive(once(child, 'message'))
  const db = connect({ peers: [address], secret, timeoutMs: 120_000, failureTimeoutMs: 120_000 })
  defer(t, () => db.close())
  /** Resolves with the reply, which has `error` if the request has failed. */
  async function post (route: string, body: object): Promise<any> {
    const headers = { [TOKEN_HEADER]: token, connection: 'close' }
    const url = `http://127.0.0.1:${monitor}/admin/${route}?reply=json`
    return await (await fetch(url, { method: 'POST', headers, body: JSON.stringify(body) })).json()
  }
  const scrape = async () => await (await fetch(`http://127.0.0.1:${monitor}/metrics`, { headers: { connection: 'close' } })).text()
  return { db, post, scrape, whileAlive }
}

type Db = Awaited<ReturnType<typeof start>>['db']

const putsOf = (prefix: string, length: number, options = {}) =>
  Array.from({ length }, (_, i) => ({ type: 'put' as const, key: `${prefix}/${i.toString(36)}`, value: '', ...options }))

const writes: Record<string, (db: Db, prefix: string, count: number) => Promise<unknown>> = {
  batch: (db, prefix, count) => db.batch(putsOf(prefix, count)),
  'batch with TTLs': (db, prefix, count) => db.batch(putsOf(prefix, count, { ttlMs: 1e9 })),
  transaction: (db, prefix, count) => db.transaction(tx => tx.batch(putsOf(prefix, count)))
}

test('a write of any size is stored whole or refused, and a larger heap takes it', { timeout }, async (t) => {
  const { db, whileAlive } = await start(t, SMALL_HEAP_MIB)
  let [writesSoFar, refused] = [0, 0]
  for (const seed of searchSeeds(1, 1)) {
    for (const [name, write] of Object.entries(writes)) {
      // The last size that is admitted is near the limit, where a refusal must not come too late.
      for (let count = 32_000 + new Random(seed).below(8000); ; count = Math.round(count * 1.3)) {
        const prefix = (writesSoFar++).toString(36)
        const error = await whileAlive(write(db, prefix, count).then(() => undefined, error => error))
        const ends = await whileAlive(db.hasMany([`${prefix}/0`, `${prefix}/${(count - 1).toString(36)}`]))
        t.deepEqual(ends, [!error, !error], `seed ${seed}: a ${name} of ${count} is ${error ? 'refused' : 'stored'}`)
        if (error === undefined) continue
        t.deepEqual([error.code, error.outcome, count > 40_000], ['LEVEL_TOO_LARGE', 'aborted', true], `${count} puts`)
        t.match(error.message, /heap of 64 MiB/)
        refused = Math.max(refused, count)
        break
      }
    }
  }
  const large = await start(t, 256)
  await large.whileAlive(large.db.batch(putsOf('a', refused)))
  t.ok(await large.db.has(`a/${(refused - 1).toString(36)}`))
})

/** The JSON of an array's element, by its position. */
const elements: Record<string, (i: number) => string> = {
  'empty objects': () => '{}',
  'nested arrays': () => '[[[[]]]]',
  integers: () => '1',
  fractions: () => '1.50',
  nulls: () => 'null',
  strings: i => `"${i.toString(36)}"`,
  records: i => `{"id":${i},"name":"€${i}","isOpen":true}`,
  'new names': i => `{"k${i.toString(36)}":0}`,
  positions: () => '{"30":0}'
}

function arrayOf (element: (i: number) => string, length: number): string {
  const parts: string[] = []
  while (length > 0) length -= (parts[parts.push(element(parts.length)) - 1] as string).length + 1
  return `[${parts.join(',')}]`
}

test('a stored row of any shape and size is read or refused', { timeout }, async (t) => {
  const { db, post } = await start(t, SMALL_HEAP_MIB)
  const notes = table(db, 'notes')
  await notes.ready()
  await notes.put({ tags: 1 }, { key: 'a' })
  const dryRun = (operation: object) => post('write', { dryRun: true, operations: [{ table: 'notes', key: 'b', ...operation }] })
  for (const seed of searchSeeds(1, 1)) {
    const random = new Random(seed)
    for (const [name, element] of Object.entries(elements)) {
      for (const length of [100_000, 300_000 + random.below(3_700_000)]) {
        const json = `{"tags":${arrayOf(element, length)}}`
        await db.sublevel('notes').put('b', json)
        const ifVersion = createHash('sha256').update(json).digest('hex').slice(0, 32)
        const replies = [
          await post('row', { table: 'notes', key: 'b' }),
          await post('find', { table: 'notes' }),
          await post('find', { table: 'notes', contains: 'hello', field: 'tags.x' }),
          await dryRun({ type: 'del' }),
          await dryRun({ type: 'put', row: { tags: [1] }, keepTtl: true, ifVersion })
        ]
        const unexpected = replies.filter(({ error }) => error !== undefined && (length === 100_000 || error.code !== 'LEVEL_TOO_LARGE'))
        t.deepEqual(unexpected, [], `seed ${seed}: ${length} characters of ${name}`)
      }
    }
  }
})

test('an index over an array needs memory for its values, and not for the rest of the row', { timeout }, async (t) => {
  const { db, post } = await start(t, SMALL_HEAP_MIB)
  const indexes = { byTag: { fields: ['tags'], each: 'tags' }, byStop: { fields: ['stops.city'], each: 'stops' } }
  const tours = table(db, 'tours', { key: ['id'], indexes })
  await tours.ready()
  const small = { id: 1, tags: ['bike'], stops: [{ city: 'Bern' }] }
  const outcomes = async (): Promise<unknown[]> => [
    await post('find', { table: 'tours', index: 'byTag', eq: ['bike'] }),
    await post('find', { table: 'tours', index: 'byStop', eq: ['Bern'] }),
    await post('write', { dryRun: true, operations: [{ type: 'del', table: 'tours', key: 1 }] }),
    await post('write', { operations: [{ type: 'put', table: 'tours', row: small }] })
  ].map(({ error, rows }) => error?.code ?? rows?.length ?? 'done')
  for (const seed of searchSeeds(1, 1)) {
    const random = new Random(seed)
    const track = Array.from({ length: 60_000 + random.below(10_000) }, (_, i) => [i + 0.5, i + 0.25])
    const rows = { 'beside the arrays': { track }, 'in an element': { stops: [{ city: 'Bern', track }] } }
    for (const [name, fields] of Object.entries(rows)) {
      await tours.put({ ...small, ...fields })
      t.deepEqual(await outcomes(), [1, 1, 'done', 'done'], `seed ${seed}: a large value ${name}`)
      t.ok(isDeepStrictEqual(await tours.get(1), small), 'the row is replaced')
    }
    const tags = ['bike', ...Array.from({ length: 250_000 + random.below(50_000) }, (_, i) => i.toString(36))]
    await tours.rows.put(tours.keyOf(1), { ...small, tags })
    const refused = 'LEVEL_TOO_LARGE'
    t.deepEqual(await outcomes(), [refused, 1, refused, refused], `seed ${seed}: too many indexed values`)
    await tours.rows.put(tours.keyOf(1), small)
  }
})

test('a long text is answered or refused in each field of a request, and so is a large job', { timeout }, async (t) => {
  const { db, post } = await start(t, SMALL_HEAP_MIB)
  await table(db, 'notes', { key: ['id'], indexes: { byTag: ['tag'] } }).ready()
  await queue(db, 'mail').add({})
  const write = (operation: object) => post('write', { dryRun: true, operations: [operation] })
  for (const length of [600_000, 3e6, 9e6]) {
    const text = `€${'a'.repeat(length)}`
    await db.put('!mail!!dead!1', `{"id":"1","attempts":1,"payload":${arrayOf(() => '{}', length)}}`)
    const replies = [
      await write({ type: 'put', table: 'notes', row: { id: 1, text } }),
      await write({ type: 'put', table: 'notes', row: { id: text } }),
      await write({ type: 'put', table: 'notes', row: { id: 1 }, typed: [{ path: ['text'], text }] }),
      await write({ type: 'retry', queue: 'mail', cursor: '1' }),
      await post('find', { table: 'notes', index: 'byTag', eq: [{ typed: text }] }),
      await post('row', { table: 'notes', key: [text] }),
      await post('job', { queue: 'mail', id: text }),
      await post('jobs', { queue: 'mail', state: 'dead' })
    ]
    t.deepEqual(replies.filter(({ error }) => error !== undefined && error.code !== 'LEVEL_TOO_LARGE'), [], `${length} characters`)
    if (length < 1e6) t.equal(replies[0].error, undefined)
  }
})

test('a job or schedule that does not fit fails a change by id, and hides no other queue from a scrape', { timeout }, async (t) => {
  const { db, post, scrape } = await start(t, SMALL_HEAP_MIB)
  for (const name of ['mail', 'texts']) await queue(db, name).add({}, { id: '1', delayMs: 1e9 })
  const json = `{"id":"1","attempts":0,"payload":${arrayOf(() => '{}', 9e6)}}`
  const [key] = await db.keys({ gte: '!mail!!due!', limit: 1 }).all()
  for (const place of [key!, '!mail!!control!schedule/daily']) await db.put(place, json)
  for (const operation of [{ type: 'runNow' }, { type: 'add', payload: 1, replace: true }]) {
    const { error } = await post('write', { operations: [{ ...operation, queue: 'mail', id: '1' }] })
    t.equal(error?.code, 'LEVEL_TOO_LARGE', operation.type)
  }
  // A scrape does not wait long for the counts.
  let metrics = ''
  await eventually(async () => (metrics = await scrape()).includes('queue="texts"'))
  t.notOk(metrics.includes('queue="mail"'), 'only its own queue is left out')
})

test('a row that does not fit is named, and fails no request for another row', { timeout }, async (t) => {
  const { db, post } = await start(t, SMALL_HEAP_MIB)
  const notes = table(db, 'notes')
  await notes.ready()
  for (const key of ['a', 'c']) await notes.put({ size: 1 }, { key })
  const json = `{"tags":${arrayOf(() => '{}', 4e6)}}`
  await db.sublevel('notes').put('b', json)
  t.match((await post('find', { table: 'notes' })).error.message, /^The row "b" does not fit into the node's heap/)
  const pages = [await post('find', { table: 'notes', limit: 1 }), await post('find', { table: 'notes', gt: 'b' })]
  t.deepEqual(pages.map(({ rows, cursor }) => [rows[0].key[0], cursor !== null]), [['a', true], ['c', false]])
  await post('write', { operations: [{ type: 'put', table: 'notes', key: 'd', row: {}, typed: [{ path: ['size'], text: '2' }] }] })
  t.deepEqual(await notes.get('d'), { size: 2 })
  t.ok((await post('get', { sublevel: 'notes', keys: ['b'] })).values[0] === json, 'its text can be read')

  await db.sublevel('notes').put('b', `{"text":"${'{},'.repeat(1.3e6)}"}`)
  t.equal((await post('find', { table: 'notes', contains: '},{' })).rows.length, 1, 'a string of that size fits')
})
