/** The rule for when a waiting call times out. `sim/backlog` tests the calls that use it. */
import test from 'tape'
import { deadlineBehind, DeadlineTimer } from '../../../../lib/replicator/transactions/deadline.ts'

const timeout = 10_000

/** A call with a timeout of 100 ms that was made at the time 0. */
function waiting (hasOwnTimeout = false) {
  let now = 0
  const timers = new Map<() => void, number>()
  const env = {
    now: () => now,
    setTimer (fn: () => void, delayMs: number) {
      timers.set(fn, now + delayMs)
      return { cancel () { timers.delete(fn) } }
    }
  }
  const limit = { timeoutMs: 100, hasOwnTimeout, deadline: 100 }
  const ahead = { progressAt: -Infinity }
  const timeouts: number[] = []
  const timer = new DeadlineTimer(env, limit, 100, () => { timeouts.push(now) })
  const runUntil = (end: number): void => {
    while (now < end) {
      now++
      for (const [fn, at] of timers) if (at <= now && timers.delete(fn)) fn()
    }
  }
  const progressAt = (time: number): void => {
    runUntil(time)
    ahead.progressAt = time
  }
  timer.waitBehind(ahead)
  return { limit, ahead, timer, timers, timeouts, runUntil, progressAt }
}

test('progress extends a default timeout, and no explicit one', { timeout }, async (t) => {
  for (const [hasOwnTimeout, progress, expected] of [
    [false, [], 100], [false, [60], 160], [false, [60, 150, 240], 340], [false, [60, 170], 160], [true, [60], 100]
  ] as const) {
    const { limit, timeouts, runUntil, progressAt } = waiting(hasOwnTimeout)
    for (const time of progress) progressAt(time)
    runUntil(500)
    t.deepEqual([timeouts, limit.deadline], [[expected], expected], `explicit: ${hasOwnTimeout}, progress at ${progress}`)
  }
  t.equal(deadlineBehind(waiting().limit, { progressAt: -30 }), 100, 'progress before the call does not shorten it')
})

test('after its wait, a call keeps the time that it has gained, and gains no more', { timeout }, async (t) => {
  const { limit, timer, timeouts, runUntil, progressAt } = waiting()
  progressAt(60)
  timer.waitBehind(null)
  t.equal(limit.deadline, 160)
  progressAt(150)
  runUntil(500)
  t.deepEqual(timeouts, [160])
})

test('a cancelled timer is not set again', { timeout }, async (t) => {
  const { timer, timers, progressAt } = waiting()
  progressAt(60)
  timer.cancel()
  timer.waitBehind(null)
  t.equal(timers.size, 0)
})

test('a broken invariant throws', { timeout }, async (t) => {
  const { limit, ahead, timer } = waiting()
  t.throws(() => deadlineBehind({ ...limit, timeoutMs: NaN }, ahead), /positive timeout/)
  limit.deadline--
  t.throws(() => { timer.waitBehind(null) }, /earlier time/)
  const late = waiting()
  late.runUntil(100)
  t.throws(() => { late.timer.waitBehind(ahead) }, /waits no more/)
})
