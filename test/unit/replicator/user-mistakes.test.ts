/** A mistake in a function or an option of the user is reported, and blocks nothing else. */
import { mock } from 'node:test'
import type { Test } from 'tape'
import test from 'tape'
import { queue } from '../../../lib/add-ons/queue/index.ts'
import { versioned } from '../../../lib/add-ons/schema.ts'
import { table } from '../../../lib/add-ons/table/index.ts'
import { servedCluster } from '../../support/served.ts'
import { defer, errorCode, eventually } from '../../support/toolkit.ts'
import { counting, createShop, settled } from '../add-ons/live/shop.ts'

const timeout = 60_000

/** A replicator or a client. `logged()` returns what a pattern matches in each warning of its logger. */
async function open (t: Test, kind: string): Promise<{ source: any, db: any, logged: (pattern: RegExp) => string[] }> {
  const warnings: string[] = []
  const logger = { debug () {}, info () {}, warn (text: string) { warnings.push(text) }, error () {} }
  const logged = (pattern: RegExp): string[] => warnings.flatMap(text => pattern.exec(text)?.[0] ?? [])
  const { a, client } = await servedCluster(t, kind === 'node' ? { logger } : {})
  const source = kind === 'node' ? a.replicator : client({ logger })
  await source.ready()
  return { source, db: kind === 'node' ? a.db : source, logged }
}

for (const kind of ['node', 'client']) {
  test(`${kind}: the exception of a listener after a transaction is logged`, { timeout }, async (t) => {
    const { source, db: root, logged } = await open(t, kind)
    const messages = (): string[] => logged(/(?<=A listener has thrown.*: ).*/)
    const [db, users, jobs] = [root.sublevel('data'), table(source, 'users', { key: ['id'] }), queue(source, 'jobs')]
    await users.ready()
    let message = 'unexpected'
    for (const level of [db, users.rows]) level.on('write', () => { throw new Error(message) })

    t.equal(await errorCode(db.put('a', '1')), 'Error')
    t.equal(await errorCode(db.put('b', '1', { ifAbsent: true })), 'Error')
    t.equal(await errorCode(source.transaction(async (tx: any) => {
      await tx.put('aborted', '1', { db })
      throw new RangeError('aborted')
    })), 'RangeError')
    t.deepEqual(messages(), [], 'an error that the caller gets is not logged')

    const writes = {
      put: () => source.transaction((tx: any) => tx.put('put', '1', { db })),
      del: () => source.transaction((tx: any) => tx.del('a', { db })),
      batch: () => source.transaction((tx: any) => tx.batch([{ type: 'del', key: 'b' }], { db })),
      increment: () => source.increment('count', 1, { db }),
      table: () => users.put({ id: 1 }),
      async job () {
        await jobs.add(1)
        const worker = jobs.work(() => (tx: any) => tx.put('job', '1', { db }))
        await eventually(() => db.has('job'))
        await worker.close()
      }
    }
    for (const [name, write] of Object.entries(writes)) {
      message = name
      await write()
    }
    t.deepEqual([await db.keys().all(), messages()], [['count', 'job', 'put'], Object.keys(writes)])
    for (let i = 0; i < 12; i++) {
      message = `row ${i >> 1}`
      await writes.put()
    }
    t.deepEqual(messages().slice(6), ['row 0', 'row 1', 'row 2', 'row 3'], 'each message once, and ten in all')
  })

  test(`${kind}: the promise of a function that must be synchronous is not stored`, { timeout }, async (t) => {
    const { source, db } = await open(t, kind)
    const copy = (value: object): object => ({ ...value })
    const sound = { up: copy, down: copy }
    const using = (versions: Parameters<typeof versioned>[1]): object =>
      ({ valueEncoding: versioned(source, versions) })
    await db.put('ann', '{"age":1}')
    const mistakes = [async (value: unknown) => value, () => Promise.reject(new Error('late')), () => ({ then () {} })]
    for (const mistake of mistakes) {
      for (const options of [
        using({ 1: {}, 2: { up: copy, down: mistake }, 3: sound }),
        using({ 1: {}, 2: sound, 3: { up: copy, down: mistake } }),
        using({ 1: { encoding: { name: 'custom', format: 'utf8', encode: mistake, decode: String } } })
      ]) t.match(String(await db.put('ann', { age: 2 }, options).catch(String)), /TypeError.*must be synchronous/)
    }

    const encoding = { name: 'custom', format: 'utf8', encode: String, decode: async () => ({}) } as const
    for (const options of [using({ 1: {}, 2: { up: async value => value, down: copy } }), using({ 1: { encoding }, 2: sound })]) {
      for (const read of [() => db.get('ann', options), () => db.getMany(['ann'], options), () => db.values({ ...options, gte: 'ann' }).all()]) {
        const { code, cause } = await read().catch((error: unknown) => error) as any
        t.deepEqual([code, /must be synchronous/.test(cause?.message)], ['LEVEL_DECODE_ERROR', true])
      }
    }

    const key = (async () => 'key') as never
    t.equal(await errorCode(table(source, 'rows', {}).putMany([{}], { key })), 'LEVEL_INVALID_KEY')
  })
}

for (const how of ['throws', 'rejects']) {
  test(`an onError of live() that ${how} is logged, and blocks no outbox`, { timeout }, async (t) => {
    const [bug, refusal] = [new Error('a bug in onError'), new Error('no such card')]
    const log = mock.method(console, 'error', () => {}).mock
    defer(t, () => { log.restore() })
    const onError = (): unknown => {
      if (how === 'throws') throw bug
      return Promise.reject(bug)
    }
    const { stock, synced } = createShop(t, { ...counting, pay (tx, args, server) { if (server) throw refusal } }, {
      onError
    })
    const copy = await synced()
    await copy.mutate('pay')
    await copy.mutate('add')
    t.deepEqual([await settled(copy), await stock.get('count')], [['failed'], 1])
    t.deepEqual(log.calls[0]?.arguments.filter(argument => argument instanceof Error), [bug, refusal])
  })
}
