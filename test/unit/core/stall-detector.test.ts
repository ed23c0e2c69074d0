import tape from 'tape'
import { StallDetector } from '../../../lib/core/members/stall-detector.ts'

const timeout = 30_000

/** Time passes, and something is handled so often. */
function pass (stallDetector: StallDetector, ms: number, every: number): StallDetector {
  for (let passed = 0; passed < ms; passed += every) stallDetector.onTime(every)
  return stallDetector
}

tape('a process is awake while it handles something now and then', { timeout }, async (t) => {
  t.equal(pass(new StallDetector(5000), 10_000, 50).awake, 10_000)
  t.equal(pass(new StallDetector(5000), 10_000, 1000).awake, 10_000)
  t.equal(pass(new StallDetector(10), 10_000, 50).awake, 10_000, 'however short the time-out is')
})

tape('of a pause, no more counts than a part of the failure time-out', { timeout }, async (t) => {
  for (const failureTimeoutMs of [500, 1000, 5000, 60_000]) {
    const stallDetector = new StallDetector(failureTimeoutMs)
    stallDetector.onTime(3_600_000)
    t.ok(stallDetector.awake <= failureTimeoutMs / 5, `${stallDetector.awake} of ${failureTimeoutMs} ms`)
    t.ok(pass(stallDetector, 3_600_000, 5000).awake > failureTimeoutMs, 'but one pause after the other does not stop the clock')
  }
})

tape('a store that hangs has as long as this process is awake', { timeout }, async (t) => {
  const stallDetector = new StallDetector(1000)
  stallDetector.onBusy(true)
  stallDetector.onTime(60_000)
  t.notOk(stallDetector.isStoreStalled(null), 'what is done may be unread')
  t.notOk(stallDetector.isStoreStalled(0))
  pass(stallDetector, 900, 50)
  t.ok(stallDetector.isStoreStalled(null))
  t.ok(stallDetector.isStoreStalled(0))
  stallDetector.onBusy(false)
  t.notOk(stallDetector.isStoreStalled(null))
  t.ok(stallDetector.isStoreStalled(0), 'another step is still under way')
  t.notOk(stallDetector.isStoreStalled(500), 'a later one has its own time')
})

tape('a store has more time for an apply that is larger than most', { timeout }, async (t) => {
  const stallDetector = new StallDetector(1000)
  stallDetector.onBusy(true, 2.5)
  t.notOk(pass(stallDetector, 2400, 50).isStoreStalled(null))
  t.ok(pass(stallDetector, 100, 50).isStoreStalled(null))
  stallDetector.onBusy(true, 0.1)
  t.notOk(pass(stallDetector, 900, 50).isStoreStalled(null), 'and not less for a small one')
  t.ok(pass(stallDetector, 100, 50).isStoreStalled(null))
})
