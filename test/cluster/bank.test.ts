/** A bank with a teller on each node, which are killed. `TEST_SECONDS`: for how long. */
import test from 'tape'
import { Random } from '../support/check/random.ts'
import { accounts, openingBalance } from '../support/cluster/bank.ts'
import type { Transfer } from '../support/cluster/bank.ts'
import { startCluster } from '../support/cluster/cluster.ts'
import { oneSeed } from '../support/seeds.ts'

const seed = oneSeed()
const seconds = Number(process.env.TEST_SECONDS ?? 8)

test('a bank with three tellers, which are killed: nothing is lost, and nothing made', { timeout: (120 + 3 * seconds) * 1000 }, async (t) => {
  t.comment(`SEEDS=${seed}`)
  const random = new Random(seed)
  const cluster = await startCluster(t, { replicator: { minConsensus: 1, failureTimeoutMs: 500, writeTimeoutMs: 3000, readTimeoutMs: 3000 } })
  await cluster.ready()
  const total = accounts.length * openingBalance
  const acknowledged: string[] = []
  const wrong: number[][] = []
  const end = performance.now() + seconds * 1000
  let count = 0
  let read = 0

  // Whatever rejects may have happened: the journal tells.
  const tellers = cluster.nodes.flatMap((node) => [1, 2].map(async (teller) => {
    while (performance.now() < end) {
      await node.whenUp()
      const [from, to] = random.sample(accounts, 2) as [string, string]
      const order: Transfer = { id: `${node.name}${teller}-${++count}`, from, to, amount: random.integer(1, 60) }
      await node.call('transfer', order).then((isDone) => { if (isDone) acknowledged.push(order.id) }, () => {})
      await node.call('balances').then((balances) => {
        read++
        if (balances.reduce((sum, balance) => sum + balance, 0) !== total || balances.some((balance) => balance < 0)) wrong.push(balances)
      }, () => {})
    }
  }))
  while (performance.now() < end) {
    const victim = random.pick(cluster.nodes)
    await victim.kill()
    await victim.start()
    await cluster.ready()
  }
  await Promise.all(tellers)

  t.ok(acknowledged.length > 0 && read > 0, `${acknowledged.length} of ${count} transfers were acknowledged, and the balances read ${read} times`)
  t.deepEqual(wrong, [], 'the sum was always the same')
  const balances = await Promise.all(cluster.nodes.map((node) => node.call('balances')))
  const journal = new Map((await cluster.nodes[0]!.call('journal')).map(([id, order]) => [id, JSON.parse(order) as Transfer]))
  t.deepEqual(acknowledged.filter((id) => !journal.has(id)), [], 'each of them has happened')
  const due = new Map(accounts.map((account) => [account, openingBalance]))
  for (const { from, to, amount } of journal.values()) {
    due.set(from, due.get(from)! - amount)
    due.set(to, due.get(to)! + amount)
  }
  for (const found of balances) t.deepEqual(found, [...due.values()], 'each node has what follows from all transfers')
})
