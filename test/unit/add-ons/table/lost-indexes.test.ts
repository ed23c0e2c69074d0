import type { Test } from 'tape'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { defer, errorCode } from '../../../support/toolkit.ts'
import { byEmail, fill, onBoth } from './support.ts'

const options = { key: ['id'], indexes: { byEmail } }
const row = (id: number): object => ({ id, email: `new${id}@x` })

function warningsOf (t: Test): string[] {
  const warnings: string[] = []
  const { warn } = console
  defer(t, () => { console.warn = warn })
  console.warn = (text: string) => { warnings.push(text) }
  return warnings
}

/** Returns a function that puts the database back to its present state. */
async function backUp (db: any): Promise<() => Promise<void>> {
  const entries: Array<[string, string]> = await db.iterator().all()
  return async () => {
    await db.clear()
    await db.batch(entries.map(([key, value]) => ({ type: 'put', key, value })))
  }
}

const writes: Record<string, (rows: any, owner: any) => Promise<unknown>> = {
  insert: rows => rows.insert(row(10)),
  put: rows => rows.put(row(0), { timeoutMs: 60_000 }),
  update: rows => rows.update(0, () => row(0)),
  upsert: rows => rows.upsert(10, () => row(10)),
  del: rows => rows.del(0),
  putMany: rows => rows.putMany([row(10), row(11)]),
  delMany: rows => rows.delMany('primary', { eq: [0] }),
  batched: rows => Promise.all([10, 11, 12].map(id => rows.put(row(id)))),
  'put with tx': (rows, owner) => owner.transaction((tx: any) => rows.put(row(10), { tx })),
  'putMany with tx': (rows, owner) => owner.transaction((tx: any) => rows.putMany([row(10), row(11)], { tx })),
  'delMany with tx': (rows, owner) => owner.transaction((tx: any) => rows.delMany('primary', { eq: [0], tx }))
}

/** What the backup has of the table, besides its rows. */
const moments: Record<string, (declare: (options: object) => any) => Promise<unknown>> = {
  'no definitions': async () => {},
  'no index': declare => declare({ key: ['id'] }).ready(),
  'an unbuilt index': declare => declare(options).put(row(5))
}

onBoth('each kind of write warns of an index that a restore has undone, once until it is built again', async (t, { owner, db }) => {
  const warnings = warningsOf(t)
  for (const [moment, reach] of Object.entries(moments)) {
    for (const [kind, write] of Object.entries(writes)) {
      const declare = (options: object): any => table(owner, `${kind}, ${moment}`.replaceAll(' ', '-'), options)
      await db.clear()
      await fill(declare(options), 2)
      await reach(declare)
      const restore = await backUp(db)
      const rows = declare(options)
      const counts = []
      // The second write is by a new declaration, as in a program that declares its tables for each request.
      for (const writer of [rows, declare(options)]) {
        await rows.ready()
        await rows.put(row(20))
        counts.push(warnings.length)
        await restore()
        await write(writer, owner)
        counts.push(warnings.length)
        await writer.put(row(21))
      }
      t.deepEqual([...counts, warnings.length], [0, 1, 1, 2, 2], `${kind}, ${moment}`)
      t.equal(/duplicates/.test(warnings.join()), moment === 'no index', 'a stored index stays unique')
      t.match(warnings.splice(0).join(), /'byEmail'.*no longer built.*restore, or .*dropped.*ready\(\)/)
    }
  }
})

onBoth('an index counts as built once a write has found it so, whoever has built it', async (t, { db, users }) => {
  const warnings = warningsOf(t)
  await users().put(row(0))
  const restore = await backUp(db)
  await db.clear()
  const rows = users(options)
  await rows.put(row(0))
  await restore()
  await rows.insert({ ...row(0), id: 1 })
  t.equal(warnings.length, 1, 'the duplicate is stored, with a warning')
})

onBoth('no warning follows the own drop(), or a restore that leaves the table empty', async (t, { db, users }) => {
  const warnings = warningsOf(t)
  const rows = users(options)
  await rows.ready()
  await db.clear()
  await rows.put(row(0))
  await Promise.all([users().drop('byEmail'), ...[1, 2, 3].map(id => rows.upsert(id, () => row(id)))])
  await rows.put(row(4))
  t.deepEqual(warnings, [])
})

onBoth('a transaction that does not commit tells nothing of an index', async (t, { owner, users }) => {
  const warnings = warningsOf(t)
  const rows = users(options)
  const aborted = owner.transaction(async (tx: any) => {
    await rows.put(row(0), { tx })
    throw new RangeError('The index was built only here')
  })
  t.equal(await errorCode(aborted), 'RangeError')
  await users().put(row(0))
  await rows.put(row(1))
  t.deepEqual(warnings, [], 'it was never built')

  await owner.transaction(async (tx: any) => {
    await rows.update(1, async () => {
      if (tx.attempt === 1) await rows.ready()
      return row(1)
    }, { tx })
  })
  t.deepEqual(warnings, [], 'the first attempt has read the definitions before the build')
})
