/** A cursor shows nothing of a row that a filter has excluded. */
import test from 'tape'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { secrets, servedCluster } from '../../../support/served.ts'
import { errorCode } from '../../../support/toolkit.ts'
import { ids, onBoth, timeout } from './support.ts'

const open = (owner: any, name = 'users'): any => table(owner, name, { key: ['id'], indexes: { byEmail: ['email'] } })
const isPublic = (n: number) => n % 17 < 2
const members = Array.from({ length: 50 }, (_, n) => {
  const id = `${String(n).padStart(2, '0')}-${isPublic(n) ? 'public' : 'private'}`
  return { id, email: `${id}@example.org` }
})
const query = { filter: ({ id }: any) => id.endsWith('public'), scanLimit: 6, limit: 3 }

/** Reads each page with the next of these tables. */
async function readAll (tables: any[], index: string, reverse = false) {
  const pages = []
  let after
  do {
    const page: any = await tables[pages.length % tables.length].find(index, { ...query, reverse, after })
    pages.push(page)
    after = page.cursor
  } while (after !== undefined)
  const cursors: string[] = pages.map(({ cursor }) => cursor).slice(0, -1)
  const texts = cursors.flatMap(cursor => [0, 1, 2, 3].map(skip => Buffer.from(cursor.slice(skip), 'base64url').toString()))
  return { found: pages.flatMap(ids), cursors, leaks: texts.filter(text => text.includes('private')) }
}

test('pages continue in any process, and their cursors show no excluded row', { timeout }, async (t) => {
  const { a, client, start } = await servedCluster(t)
  const observer = start('o', { role: 'observer', minConsensus: undefined }).replicator
  const node = open(a.replicator)
  const reader = open(client({ secret: secrets.reading }))
  await node.putMany(members)
  const wanted = members.filter(query.filter).map(({ id }) => id)

  const withoutKey = await readAll([reader], 'byEmail')
  t.deepEqual([withoutKey.found, withoutKey.leaks], [wanted, []], 'a read-only client reads on to the next match')
  const firsts = await Promise.all([node, open(client())].map(rows => rows.find('byEmail', query)))
  for (const { cursor } of firsts) t.deepEqual(ids({ rows: await Array.fromAsync(reader.iterate('byEmail', { filter: query.filter, after: cursor })) }), wanted.slice(2))

  await observer.sync()
  for (const index of ['byEmail', 'primary']) {
    for (const reverse of [false, true]) {
      const { found, cursors, leaks } = await readAll([node, reader, open(observer)], index, reverse)
      t.deepEqual([found, leaks, cursors.length], [reverse ? wanted.toReversed() : wanted, [], 8])
    }
  }

  const { cursor } = firsts[0]
  const other = open(a.replicator, 'others')
  await other.putMany(members)
  await other.find('byEmail', query)
  const damaged = cursor.slice(0, 30) + (cursor[30] === 'A' ? 'B' : 'A') + cursor.slice(31)
  const calls = [
    ...[damaged, cursor.slice(0, 13), 's', 's%'].map(after => node.find('byEmail', { after })),
    node.find('primary', { after: cursor }), node.find('byEmail', { after: cursor, reverse: true }), other.find('byEmail', { after: cursor })
  ]
  for (const code of await Promise.all(calls.map(call => errorCode(call)))) t.equal(code, 'LEVEL_INVALID_CURSOR')
})

onBoth('the key of a cursor outlives the transaction that first needs it', async (t, { owner }) => {
  const rows = open(owner)
  await rows.putMany(members)
  let cursor
  const aborted = owner.transaction(async (tx: any) => {
    await rows.del('49-private', { tx })
    cursor = (await rows.find('byEmail', { ...query, tx })).cursor
    throw new RangeError('aborted')
  })
  t.equal(await errorCode(aborted), 'RangeError')
  t.deepEqual(ids(await rows.find('byEmail', { ...query, after: cursor, scanLimit: 13 })), ['17-public', '18-public'])
})
