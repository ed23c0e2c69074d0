/** The users of the example service, on three nodes in virtual time. */
import test from 'tape'
import { Shop } from '../../../examples/service/shop.ts'
import type { Replicator } from '../../../index.ts'
import { simulatedTrio } from '../../support/simulated-trio.ts'

const timeout = 60_000

/** Stores users as the example of 0.5.0 does: rows with a name alone, and an index in a sublevel of its own. */
async function storeOld ({ db }: Replicator, users: ReadonlyArray<readonly [id: string, name: string]>): Promise<void> {
  await db.batch(users.flatMap(([id, name]) => [
    { type: 'put', key: `!users!${id}`, value: JSON.stringify({ name }) },
    { type: 'put', key: `!users-by-name!${JSON.stringify(name.toLowerCase())}${id}`, value: '' }
  ] as const))
}

test('of three nodes that want the same name, one gets it', { timeout }, async (t) => {
  const { cluster, a, until } = await simulatedTrio()
  const names = ['ann', 'Ann', 'ANN']
  const won = await until(Promise.all(cluster.machines.map(({ replicator }, i) => new Shop(replicator).signUp(`${i}`, names[i]!))))
  t.deepEqual(won.filter(Boolean), [true])
  const shop = new Shop(a.replicator)
  t.equal(await until(shop.idOf('aNN')), `${won.indexOf(true)}`)
  t.equal(await until(shop.counters.get('users')), 1)
})

test('the users that 0.5.0 has stored log in and keep their names, though a node dies while it migrates', { timeout }, async (t) => {
  const { a, b, c, cluster, until } = await simulatedTrio()
  const old = Array.from({ length: 130 }, (_, i) => [`id-${i}`, `Ünï ${i}`] as const)
  await until(storeOld(a.replicator, old))
  const dying = new Shop(c.replicator)
  let rewritten = 0
  dying.users.rows.hooks.prewrite.add(() => { rewritten++ })
  void dying.idOf('nobody').catch(() => {})
  await cluster.run(() => rewritten > 100)
  c.cutPower()

  const [one, other] = [new Shop(a.replicator), new Shop(b.replicator)]
  const migrated = await until(one.users.rows.values().all()).then(rows => rows.filter(row => 'lowerName' in row).length)
  t.ok(migrated > 0 && migrated < old.length, `it has migrated ${migrated} users`)
  t.deepEqual(await until(Promise.all([one.signUp('new', 'üNÏ 99'), other.signUp('id-99', 'Ünï 99')])), [false, true])
  t.deepEqual(await until(Promise.all(old.map(([, name]) => other.idOf(name.toUpperCase())))), old.map(([id]) => id))
  t.deepEqual(await until(one.users.check({ repair: false })), { rows: old.length, missing: 0, stale: 0, duplicates: [], invalid: [] })

  await until(one.users.del('id-7'))
  t.equal(await until(one.idOf('Ünï 7')), undefined, 'an old index entry finds nobody')
  t.ok(await until(one.signUp('new', 'Ünï 7')), 'and takes no name')
})

test('an old row with a name that is taken stops no other user', { timeout }, async (t) => {
  const { a, b, until } = await simulatedTrio()
  await until(new Shop(a.replicator).signUp('2', 'Ann'))
  await until(storeOld(a.replicator, [['1', 'ANN'], ['3', 'Bob']]))
  const logged = t.capture(console as any, 'error')
  const shop = new Shop(b.replicator)
  t.deepEqual(await until(Promise.all([shop.idOf('ann'), shop.idOf('bob')])), ['2', '3'])
  t.match(String(logged()[0]?.args[0]), /user 1 cannot log in/)
})
