/** The secondary index of the example service, on three nodes in virtual time. */
import test from 'tape'
import { Indexed } from '../../../examples/service/indexed.ts'
import type { SimMachine } from '../../../lib/tools/sim/cluster.ts'
import { simulatedTrio } from '../../support/simulated-trio.ts'

const timeout = 60_000
const terms = ['', 'a', 'ab', 'a"', 'a#', 'a\\', 'a/b', '\u{10ffff}']

function tableOf ({ replicator }: SimMachine): Indexed<string[]> {
  return new Indexed(replicator, replicator.db.sublevel<string, string[]>('rows', { valueEncoding: 'json' }), 'by-tag', tags => tags)
}

test('the index agrees with the rows at every read, under concurrent writes and a crash', { timeout }, async (t) => {
  const { cluster, a, b, c, until, pass } = await simulatedTrio()
  const random = cluster.world.random.fork()
  const pick = (list: readonly string[]): string => list[random.below(list.length)] as string
  const write = async (machine: SimMachine): Promise<void> => {
    const [table, { replicator }] = [tableOf(machine), machine]
    for (let i = 0; i < 30; i++) {
      const [id, tags] = [pick(['', 'b', '"', 'x', '\u{10ffff}']), [pick(terms), pick(terms)]]
      await replicator.transaction(tx => i % 4 === 3 ? table.del(tx, id) : table.put(tx, id, tags))
    }
  }
  const table = tableOf(a)
  let found = 0
  const check = (): Promise<void> => a.replicator.transaction(async tx => {
    const rows = await tx.iterator({ db: table.rows }).all()
    const expected = terms.map(term => rows.filter(([, tags]) => tags.includes(term)))
    t.deepEqual(await Promise.all(terms.map(term => table.find(tx, term))), expected)
    found += rows.length
  })
  const writing = Promise.all([write(a), write(b)])
  void write(c)
  for (let i = 0; i < 12; i++) {
    await pass(20)
    if (i === 5) c.cutPower()
    await until(check())
  }
  await until(writing.then(check))
  t.ok(found > 20, 'there were rows')
})

test('of three nodes that want the same unique term, one gets it', { timeout }, async (t) => {
  const { cluster, until } = await simulatedTrio()
  const won = await until(Promise.all(cluster.machines.map(machine => {
    const table = tableOf(machine)
    return machine.replicator.transaction(async tx => {
      if ((await table.find(tx, 'ann', 1)).length > 0) return false
      await table.put(tx, machine.name, ['ann'])
      return true
    })
  })))
  t.deepEqual(won.sort(), [false, false, true])
})
