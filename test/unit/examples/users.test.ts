/** The users of the example service, on three nodes in virtual time. */
import test from 'tape'
import { Shop } from '../../../examples/service/shop.ts'
import { simulatedTrio } from '../../support/simulated-trio.ts'

const timeout = 60_000

test('of three nodes that want the same name, one gets it', { timeout }, async (t) => {
  const { cluster, a, until } = await simulatedTrio()
  const names = ['ann', 'Ann', 'ANN']
  const won = await until(Promise.all(cluster.machines.map(({ replicator }, i) => new Shop(replicator).signUp(`${i}`, names[i]!))))
  t.deepEqual(won.filter(Boolean), [true])
  const shop = new Shop(a.replicator)
  await until(shop.users.ready())
  t.equal(await until(shop.idOf('aNN')), `${won.indexOf(true)}`)
  t.equal(await until(shop.counters.get('users')), 1)
})
