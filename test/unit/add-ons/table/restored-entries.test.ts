/** `check()` after, and beside, writes that bring back the entries of a table as bytes. */
import test from 'tape'
import { dump, load } from '../../../../lib/add-ons/archive/index.ts'
import { table } from '../../../../lib/add-ons/table/index.ts'
import { Random } from '../../../../lib/tools/sim/random.ts'
import { seedsOr } from '../../../support/seeds.ts'
import { byEmail, fill, onBoth, served, timeout } from './support.ts'

const putsOf = (entries: Array<[string, string]>) => entries.map(([key, value]) => ({ type: 'put' as const, key, value }))

test('check() deletes exactly the entries that have come back for dropped indexes', { timeout }, async (t) => {
  for (const seed of seedsOr(1, 4)) {
    const random = new Random(seed)
    const { node, client } = served(t)
    const owner = seed % 2 === 0 ? node : client()
    // With 11 indexes, one id is the beginning of others.
    const names = Array.from({ length: 11 }, (_, i) => `index${i}`)
    const users = table(owner, 'users', { key: ['id'], indexes: Object.fromEntries(names.map(name => [name, ['email']])) })
    const rows = 14 + random.below(6)
    await users.putMany(Array.from({ length: rows }, (_, id) => ({ id, email: `${id}@x` })))
    const backup = await node.db.iterator({ lt: '!users.table!definitions' }).all()
    const later = table(owner, 'users', { key: ['id'] })
    const dropped = names.filter(() => random.below(2) === 0)
    for (const name of dropped) await later.drop(name)
    const expected = await node.db.iterator().all()

    await node.db.batch(putsOf(backup))
    for (const repair of [false, true]) t.equal((await later.check({ repair })).stale, rows * dropped.length, `seed ${seed}`)
    t.deepEqual(await node.db.iterator().all(), expected)
  }
})

onBoth('check() leaves the entries that a load writes before their definitions', async (t, { db, users }) => {
  const source = users({ indexes: { byEmail } })
  await fill(source, 20)
  await source.ready()
  const expected = await db.iterator().all()
  let text = ''
  for await (const piece of dump(db)) text += piece
  const cut = text.lastIndexOf('\n', text.indexOf('!definitions')) + 1
  for (const isDefined of [false, true]) {
    await db.clear()
    if (isDefined) await users().ready()
    await load(db, [text.slice(0, cut)])
    t.equal((await users().check()).stale, 0)
    await load(db, [text.slice(cut)])
    t.deepEqual(await db.iterator().all(), expected)
  }
})

onBoth('check() stops deleting when the definition comes back too', async (t, { db, users }) => {
  const source = users({ indexes: { byEmail } })
  await fill(source, 60)
  await source.ready()
  const backup = putsOf(await db.iterator().all())
  await users().drop('byEmail')
  await db.batch(backup.slice(0, -1))
  const loaded = new Promise(resolve => db.once('write', () => { resolve(db.batch(backup.slice(-1))) }))
  const [{ stale }] = await Promise.all([users().check(), loaded])
  t.ok(stale > 0 && stale < 60, `it has deleted ${stale}`)
  t.equal(await source.count('byEmail', {}), 60)
})

onBoth('check() leaves the entries of a build beside it', async (t, { users }) => {
  await users({ indexes: { old: ['email'] } }).ready()
  await users().drop('old')
  const built = users({ indexes: { byEmail } })
  await fill(built, 60)
  const checks = [users().check()]
  await built.ready({ onProgress () { checks.push(users().check()) } })
  t.deepEqual((await Promise.all(checks)).filter(({ stale }) => stale > 0), [])
  t.equal(await built.count('byEmail', {}), 60)
})
