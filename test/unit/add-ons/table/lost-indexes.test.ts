import { errorCode } from '../../../support/toolkit.ts'
import { byEmail, fill, onBoth } from './support.ts'

const options = { key: ['id'], indexes: { byEmail } }
const row = (id: number): object => ({ id, email: `new${id}@x` })

/** Returns a function that puts the database back to its present state. */
async function backUp (db: any): Promise<() => Promise<void>> {
  const entries: Array<[string, string]> = await db.iterator().all()
  return async () => {
    await db.clear()
    await db.batch(entries.map(([key, value]) => ({ type: 'put', key, value })))
  }
}

/** Each gives a row the address of row 0. */
const taken = (id: number): object => ({ id, email: '0@x' })
const writes: Record<string, (rows: any, owner: any) => Promise<unknown>> = {
  insert: rows => rows.insert(taken(10)),
  put: rows => rows.put(taken(1), { timeoutMs: 60_000 }),
  update: rows => rows.update(1, () => taken(1)),
  upsert: rows => rows.upsert(10, () => taken(10)),
  putMany: rows => rows.putMany([taken(10), row(11)]),
  'put with tx': (rows, owner) => owner.transaction((tx: any) => rows.put(taken(10), { tx })),
  'putMany with tx': (rows, owner) => owner.transaction((tx: any) => rows.putMany([row(11), taken(10)], { tx }))
}

/** What the backup has of the table, besides its rows. */
const moments: Record<string, (declare: (options: object) => any) => Promise<unknown>> = {
  'no definitions': async () => {},
  'no index': declare => declare({ key: ['id'] }).ready(),
  'an unbuilt index': declare => declare(options).put(row(5))
}

onBoth('no kind of write stores a duplicate after a restore has undone a unique index', async (t, { db, users, owner }) => {
  for (const [moment, reach] of Object.entries(moments)) {
    await db.clear()
    await fill(users(), 2)
    await reach(users)
    const restore = await backUp(db)
    const rows = users(options)
    for (const [kind, write] of Object.entries(writes)) {
      await rows.ready()
      await restore()
      t.equal(await errorCode(write(rows, owner)), 'LEVEL_CONDITION_FAILED', `${kind}, ${moment}`)
    }
  }
})

onBoth('a write declares a dropped index again, for all programs', async (t, { users }) => {
  const rows = users(options)
  await rows.ready()
  await rows.insert(taken(0))
  await users().drop('byEmail')
  await rows.insert(row(1))
  t.equal(await errorCode(users().insert(taken(2))), 'LEVEL_CONDITION_FAILED')
  t.equal(await errorCode(rows.find('byEmail')), 'LEVEL_INDEX_NOT_READY')
  await rows.ready()
  t.equal(await rows.count('byEmail'), 2)
})
