import tape from 'tape'
import { Pace } from '../../../lib/core/members/pace.ts'

const timeout = 30_000

/** Time passes, and something is handled so often. */
function pass (pace: Pace, ms: number, every: number): Pace {
  for (let passed = 0; passed < ms; passed += every) pace.onTime(every)
  return pace
}

tape('a process is awake while it handles something now and then', { timeout }, async (t) => {
  t.equal(pass(new Pace(5000), 10_000, 50).awake, 10_000)
  t.equal(pass(new Pace(5000), 10_000, 1000).awake, 10_000)
  t.equal(pass(new Pace(10), 10_000, 50).awake, 10_000, 'however short the time-out is')
})

tape('of a pause, no more counts than a part of the failure time-out', { timeout }, async (t) => {
  for (const failureTimeoutMs of [500, 1000, 5000, 60_000]) {
    const pace = new Pace(failureTimeoutMs)
    pace.onTime(3_600_000)
    t.ok(pace.awake <= failureTimeoutMs / 5, `${pace.awake} of ${failureTimeoutMs} ms`)
    t.ok(pass(pace, 3_600_000, 5000).awake > failureTimeoutMs, 'but one pause after the other does not stop the clock')
  }
})

tape('a store that hangs has as long as this process is awake', { timeout }, async (t) => {
  const pace = new Pace(1000)
  pace.onBusy(true)
  pace.onTime(60_000)
  t.notOk(pace.hangs(null), 'what is done may be unread')
  t.notOk(pace.hangs(0))
  pass(pace, 900, 50)
  t.ok(pace.hangs(null))
  t.ok(pace.hangs(0))
  pace.onBusy(false)
  t.notOk(pace.hangs(null))
  t.ok(pace.hangs(0), 'another step is still under way')
  t.notOk(pace.hangs(500), 'a later one has its own time')
})

tape('a store has more time for an apply that is larger than most', { timeout }, async (t) => {
  const pace = new Pace(1000)
  pace.onBusy(true, 2.5)
  t.notOk(pass(pace, 2400, 50).hangs(null))
  t.ok(pass(pace, 100, 50).hangs(null))
  pace.onBusy(true, 0.1)
  t.notOk(pass(pace, 900, 50).hangs(null), 'and not less for a small one')
  t.ok(pass(pace, 100, 50).hangs(null))
})
