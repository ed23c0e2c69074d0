import tape from 'tape'
import { heirOf, isHeir } from '../../../lib/core/members/heirs.ts'

tape('which cluster took the place of which', { timeout: 30_000 }, async (t) => {
  const first = `00000000000000ff${'ab'.repeat(8)}`
  const second = heirOf(first, '0')
  t.equal(second, `0000000000000100${'ab'.repeat(8)}`)
  const [third, other] = [heirOf(second, '0000000001'), heirOf(first, 'ffffffffff')]
  t.same([isHeir(second, first), isHeir(third, first), isHeir(third, second), isHeir(other, first)], [true, true, true, true])
  t.same([isHeir(first, second), isHeir(first, first), isHeir(first, ''), isHeir('cd'.repeat(16), first)], [false, false, false, false])
  t.equal(heirOf(`${'f'.repeat(16)}${'ab'.repeat(8)}`, '0').length, 32, 'at the end, it begins anew')
})
