import tape from 'tape'
import { successorClusterId, isSuccessorCluster } from '../../../lib/core/members/successor-cluster.ts'

tape('which cluster took the place of which', { timeout: 30_000 }, async (t) => {
  const first = `00000000000000ff${'ab'.repeat(8)}`
  const second = successorClusterId(first, '0')
  t.equal(second, `0000000000000100${'ab'.repeat(8)}`)
  const [third, other] = [successorClusterId(second, '0000000001'), successorClusterId(first, 'ffffffffff')]
  t.same([isSuccessorCluster(second, first), isSuccessorCluster(third, first), isSuccessorCluster(third, second), isSuccessorCluster(other, first)], [true, true, true, true])
  t.same([isSuccessorCluster(first, second), isSuccessorCluster(first, first), isSuccessorCluster(first, ''), isSuccessorCluster('cd'.repeat(16), first)], [false, false, false, false])
  t.equal(successorClusterId(`${'f'.repeat(16)}${'ab'.repeat(8)}`, '0').length, 32, 'at the end, it begins anew')
})
