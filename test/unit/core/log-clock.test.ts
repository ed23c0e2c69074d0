import tape from 'tape'
import { LINES_MAX } from '../../../lib/core/model/constants.ts'
import type { Stamp } from '../../../lib/core/model/entry.ts'
import type { Host } from '../../../lib/core/model/host.ts'
import { extendLineage, lineAt, noLineage, noStamp } from '../../../lib/core/model/lineage.ts'
import { LogClock } from '../../../lib/core/members/log-clock.ts'
import type { ViewState } from '../../../lib/core/members/view-state.ts'
import { liveOf, viewOf } from '../../support/core-parts.ts'

const timeout = 10_000

/** The clock of a, which the test sets, in a view of a and these others. */
interface SetUp {
  clock: LogClock
  at: (now: number, wall: number) => Stamp
  host: { now: number, wall: number, knownView: ReturnType<typeof viewOf> }
}

function setUp (stamp = noStamp, others = ''): SetUp {
  const host = { self: 'a', now: 0, wall: 0, knownView: viewOf({ level: 2, live: liveOf(`a${others}`) }) }
  const clock = new LogClock(host as unknown as Host, host as unknown as ViewState, stamp)
  const at = (now: number, wall: number): Stamp => {
    Object.assign(host, { now, wall })
    return clock.next(host.knownView)
  }
  return { clock, at, host }
}

const year = 365 * 86_400_000

tape('the time of the log is the median of the walls, so one wrong clock changes nothing', { timeout }, async (t) => {
  const { clock, at } = setUp(noStamp, 'bc')
  clock.onHeard('b', { wall: 4900 + year, age: 0 })
  clock.onHeard('c', { wall: 4910, age: 0 })
  t.equal(at(100, 5000).time, 5010)
  clock.onHeard('b', { wall: 5000, age: 0 })
  t.equal(at(200, year).time, 5110, 'also where the one that leads is wrong')
  clock.forget('b')
  t.equal(at(300, 6000).time, 5210, 'of two, the lower one')
})

tape('time never goes back, nor stands still, where the log is ahead', { timeout }, async (t) => {
  const { clock, at } = setUp()
  clock.take({ time: 1_000_000, age: 50 })
  t.equal(at(0, 499_000).time, 1_000_000)
  t.equal(at(1000, 500_000).time, 1_000_900, 'it runs slower than the wall')
  t.equal(clock.aheadMs, 500_900)
  t.equal(at(1000, 2_000_000).time, 2_000_000, 'until the wall has caught up')
})

tape('age runs with the clock of whoever leads, whatever the wall says', { timeout }, async (t) => {
  const { at } = setUp()
  t.equal(at(100, 1000).age, 0)
  t.equal(at(700, 9_999_999).age, 600)
  t.equal(at(800, 0).age, 700)
})

tape('who leads next goes on from what the last one told, after quiet hours, too', { timeout }, async (t) => {
  const { clock, at, host } = setUp()
  host.now = 10
  clock.take({ time: 1000, age: 500 })
  host.now = 7_200_010
  clock.onHeard('b', { wall: 7_201_000, age: 7_200_500 })
  t.equal(at(7_201_010, 7_202_000).age, 7_201_500)
  t.ok((clock.reading?.age ?? 0) >= 7_201_500, 'and tells it')
})

tape('where the machine of the one that leads was suspended, the clocks of the others do not shorten what keys have left', { timeout }, async (t) => {
  const { clock, at, host } = setUp(noStamp, 'bc')
  Object.assign(host.knownView, { coordinator: 'a' })
  t.equal(at(100, 1000).age, 0)
  clock.onHeard('b', { wall: 60_000, age: 59_000 })
  t.equal(at(200, 60_000).age, 100)
  Object.assign(host.knownView, { coordinator: 'b' })
  clock.onHeard('b', { wall: 60_000, age: 59_000 })
  t.equal(clock.reading?.age, 59_000, 'but whoever follows, follows')
})

tape('who leads next does not count the time for which the machine of the last one was suspended', { timeout }, async (t) => {
  const { clock, at, host } = setUp(noStamp, 'b')
  Object.assign(host.knownView, { coordinator: 'b' })
  clock.onHeard('b', { wall: 0, age: 1000 })
  host.now = 5000
  clock.onHeard('b', { wall: 5000, age: 1100 })
  t.equal(clock.reading?.age, 1100, 'by its heartbeat')
  host.now = 9000
  clock.take({ time: 0, age: 1200 })
  clock.take({ time: 0, age: 900 })
  t.equal(at(9010, 9000).age, 1210, 'by a group, but not by an old one')
})

tape('after a stop of all, what has passed on the wall is added', { timeout }, async (t) => {
  t.equal(setUp({ time: 10_000, age: 500 }).at(3, 70_000).age, 60_500)
  t.equal(setUp({ time: 10_000, age: 500 }).at(3, 4_000).age, 500, 'not below')
})

tape('a lineage names each position, and forgets the oldest names', { timeout }, async (t) => {
  const line = (first: number): Parameters<typeof extendLineage>[1] => [{ epoch: first, first, stamp: { time: first, age: first }, entries: [{ kind: 'line', name: `${first}` }] }]
  let lineage = extendLineage(extendLineage(noLineage, line(5)), line(9))
  t.deepEqual([4, 5, 8, 9, 100].map(position => lineAt(lineage, position)), [null, '5', '5', '9', '9'])
  t.deepEqual(extendLineage(lineage, line(9)).lines, lineage.lines, 'what is applied again changes nothing')
  for (let first = 10; first < 10 + LINES_MAX; first++) lineage = extendLineage(lineage, line(first))
  t.equal(lineage.lines.length, LINES_MAX)
  t.equal(lineAt(lineage, 9), null)
})

tape('who has started while the machine of the one that leads was suspended follows that one when it is back', { timeout }, async (t) => {
  const { clock, host } = setUp({ time: 1000, age: 500 }, 'bc')
  Object.assign(host.knownView, { coordinator: 'b' })
  host.now = 10
  clock.onHeard('c', { wall: 3_601_000, age: 3_600_500 })
  t.equal(clock.age, 3_600_500)
  host.now = 20
  clock.onHeard('b', { wall: 3_601_010, age: 600 })
  t.equal(clock.age, 600)
  host.now = 30
  clock.onHeard('c', { wall: 3_601_020, age: 3_600_520 })
  t.equal(clock.age, 610)
})
