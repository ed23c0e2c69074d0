import test from 'tape'
import { ReplicationProgress } from '../../../lib/core/log/replication-progress.ts'
import { liveOf, viewOf } from '../../support/core-parts.ts'

const timeout = 30_000

test('holdings: live members have what is committed, the others what they had', { timeout }, async (t) => {
  const holdings = new ReplicationProgress()
  const held = (): number[] => [...'abcd'].map(id => holdings.heldBy(id))
  t.deepEqual(held(), [0, 0, 0, 0])
  const [first, second] = [viewOf({ live: liveOf('abc') }), viewOf({ epoch: 5, live: liveOf('ab') })]
  holdings.onCommit(10, first)
  holdings.onCommit(20, first)
  t.deepEqual(held(), [20, 20, 20, 0])
  holdings.onCommit(30, second)
  t.deepEqual(held(), [30, 30, 20, 0], 'c was excluded')
  holdings.onCommit(40, viewOf({ epoch: 6, members: ['a', 'b', 'd'] }))
  t.deepEqual(held(), [40, 40, 0, 40], 'c is no member any more')
})
