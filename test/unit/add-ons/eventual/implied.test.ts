import { MemoryLevel } from 'memory-level'
import test from 'tape'
import { Replicator } from '../../../../index.ts'
import { Replicator as EventualReplicator } from '../../../../lib/add-ons/eventual/index.ts'
import { defer, errorCode } from '../../../support/toolkit.ts'

type Call = (node: any) => Promise<unknown>

const deciding: Call[] = [
  node => node.increment('n'),
  node => node.db.put('new', '1', { ifAbsent: true }),
  node => node.db.put('n', '1', { keepTtl: true }),
  node => node.del('old', { ifValue: '1' }),
  node => node.transaction(async (tx: any) => { void tx.put('n', await tx.get('n') ?? '0') }),
  node => node.transaction(async (tx: any) => { void tx.put('n', String((await tx.keys().all()).length)) }),
  node => node.transaction((tx: any) => { void tx.put('k', '1', { ifAbsent: true, db: node.db.sublevel('opening') }) })
]

const others: Call[] = [
  node => node.db.batch([{ type: 'put', key: 'a', value: '1', ttlMs: 60_000 }, { type: 'del', key: 'b' }]),
  node => node.db.clear({ lt: 'b' }),
  node => node.put('a', '1'),
  node => node.transaction((tx: any) => tx.get('a')),
  node => node.transaction((tx: any) => tx.put('a', '1')),
  node => node.exchange.counters(node.db.sublevel('likes')).increment('a', 1)
]

test('a write that depends on a read needs eventual consistency to be asked for', { timeout: 60_000 }, async t => {
  const logger = { debug () {}, info () {}, warn () {}, error () {} }
  const options = { minConsensus: 0, peers: ['127.0.0.1:1'], transport: (): never => { throw new Error('unreachable') }, logger }
  const nodes = {
    implied: Replicator(new MemoryLevel(), options),
    option: Replicator(new MemoryLevel(), { ...options, consistency: 'eventual' }),
    'entry point': EventualReplicator(new MemoryLevel(), options)
  }
  for (const node of Object.values(nodes)) defer(t, () => node.db.close())
  for (const [name, node] of Object.entries(nodes)) {
    await node.db.put('old', '1')
    for (const call of deciding) t.equal(await errorCode(call(node)), name === 'implied' ? 'LEVEL_NOT_SUPPORTED' : 'resolved', `${name}: ${call}`)
    if (name === 'implied') t.deepEqual(await node.db.keys().all(), ['old'])
    for (const call of others) t.equal(await errorCode(call(node)), 'resolved', `${name}: ${call}`)
  }
  const advice = await nodes.implied.db.put('new', '1', { ifAbsent: true }).catch(error => error.message)
  t.match(advice, /consistency: 'eventual'.*'strong' needs a new cluster/)
})
