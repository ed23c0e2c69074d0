import type { Table } from '../../../../lib/add-ons/table/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { errorCode } from '../../../support/toolkit.ts'
import { ids, json, onBoth } from './support.ts'

onBoth('a query stays within its sublevel, whatever its depth and separator', async (t, { owner, db }) => {
  for (const parent of [db, db.sublevel('outer')]) {
    for (const [separator, before, after] of [['!', '!rows ', '!rows"'], ['#', '#rows"', '#rows$']]) {
      const rows = table(owner, parent.sublevel('rows', { ...json, separator }), { key: ['id'] }) as Table
      await rows.putMany([{ id: 1 }, { id: '\u{10FFFF}' }])
      for (const key of [before, after]) await parent.put(key, { id: 'outside' }, json)
      t.deepEqual(ids(await rows.find('primary')), [1, '\u{10FFFF}'])
      t.deepEqual(ids(await owner.transaction((tx: any) => rows.find('primary', { reverse: true, tx }))), ['\u{10FFFF}', 1])
    }
  }
})

onBoth('a query skips an entry that only contains the terms and the key of its row', async (t, { db, users }) => {
  const people = users({ indexes: { byName: ['first', 'last'] } })
  await people.ready()
  await people.put({ id: 'k', first: 'a', last: 'b' })
  for (const entry of ['sb\0sa\0k', 'ssa\0sb\0k', 'sa\0sb\0kk', 'sa\0sb\0x', 'sa\0sb\0']) await db.put(`!users.table!1/${entry}`, 'k')
  t.deepEqual(ids(await people.find('byName')), ['k'])
})

onBoth('a query waits for a sublevel that is still opening', async (t, { owner, db, users }) => {
  await users().putMany([{ id: 1 }, { id: 2 }, { id: 3 }])
  for (const [query, expected] of [[{}, [1, 2, 3]], [{ gt: 1, lt: 3 }, [2]]] as const) {
    const opening = table(owner, db.sublevel('users', json), { key: ['id'] }) as Table
    t.equal(opening.rows.status, 'opening')
    t.deepEqual(ids(await opening.find('primary', query)), expected)
  }
})

onBoth('a query rejects once its sublevel or database is closed', async (t, { owner, db, users }) => {
  const [given, named] = [table(owner, db.sublevel('given', json), { key: ['id'] }), users()]
  await Promise.all([given.ready(), named.ready()])
  await given.rows.close()
  t.equal(await errorCode(given.find('primary')), 'LEVEL_DATABASE_NOT_OPEN')
  await db.close()
  t.equal(await errorCode(named.find('primary')), 'LEVEL_ITERATOR_NOT_OPEN')
})

onBoth('an upper bound after eq matches only values of its type', async (t, { users }) => {
  const people = users({ indexes: { byAge: ['city', 'age'] } })
  await people.ready()
  await people.putMany([
    { id: 1, city: 'b', age: null }, { id: 2, city: 'b', age: 3 }, { id: 3, city: 'b', age: 7 }, { id: 4, city: 'a', age: 3 },
    { id: 5, city: 1, age: 3 }, { id: 6, city: 1, age: null }, { id: 7, city: 'b', age: 'x' }
  ])
  t.deepEqual(ids(await people.find('byAge', { eq: ['b'], lt: 5 })), [2])
  t.deepEqual(ids(await people.find('byAge', { eq: [1], lt: 5 })), [5])
  t.deepEqual(ids(await people.find('byAge', { eq: [1], lt: 'z' })), [])
})
