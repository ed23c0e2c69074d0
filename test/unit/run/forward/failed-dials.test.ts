/** When failed dials make the status blame the network. */
import test from 'tape'
import { FailedDials } from '../../../../lib/run/forward/failed-dials.ts'

test('only failures that span 5 s count, and they stand until a success or the next term', { timeout: 30_000 }, async t => {
  const dials = new FailedDials()
  const failAt = (...times: number[]): boolean => {
    for (const ms of times) dials.onDialed(0, false, ms - 3600_000)
    return dials.isUnreachable
  }
  t.equal(failAt(0, 9000), false, 'no program runs')
  dials.setRunningTerm('a')
  t.equal(failAt(0, 1000), false, 'a caller that has given up long ago')
  dials.onDialed(1, false)
  t.equal(failAt(4999), false, 'each port counts alone')
  t.equal(failAt(5000), true)
  dials.onDialed(0, true)
  t.same([dials.isUnreachable, failAt(9000), failAt(14_000)], [false, false, true])
  dials.setRunningTerm('b')
  t.equal(dials.isUnreachable, false)
})
