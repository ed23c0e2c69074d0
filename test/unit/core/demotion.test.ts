import tape from 'tape'
import { committingView } from '../../../lib/core/catch-up/catch-up.ts'
import { StallDetector } from '../../../lib/core/members/stall-detector.ts'
import { Slowness } from '../../../lib/core/members/slowness.ts'
import type { PaceReport } from '../../../lib/core/model/messages.ts'
import { defaultPace } from '../../../lib/core/model/messages.ts'
import { nextView } from '../../../lib/core/views/next-view.ts'
import { ready } from '../../transcript/survive.ts'
import { candidacyOf, liveOf, promiseOf, statusOf, viewOf } from '../../support/core-parts.ts'

// The rules of `spec/protocol.md`, "Slow members", one by one.

const timeout = 30_000

/** The detector of the coordinator a, with the followers b and c, and writes from an observer. */
class Detector {
  running = 0
  readonly lateMs = 0
  readonly roundTrips = new Map<string, number>()
  readonly slowness = new Slowness('a', this, id => this.roundTrips.get(id) ?? 0)
  #end = 0

  constructor () {
    this.slowness.onReport('a', defaultPace)
    for (const id of 'bc') this.slowness.onUp(id, true)
    this.pass(0)
  }

  get lagging (): string { return [...'abc'].filter(id => this.slowness.lags(id)).join('') }

  report (id: string, report: Partial<PaceReport>): void { this.slowness.onReport(id, { ...defaultPace, ...report }) }

  pass (ms: number, heard = 'bc'): void {
    this.running += ms
    for (const id of heard) this.slowness.onHeard(id)
    this.slowness.onTick({ live: [...'abc'], needed: 2, leads: true }, 0)
  }

  /** Groups for which one member votes later than the others. */
  rounds (count: number, late: string, lateMs: number, writer = 'o'): this {
    const { meter } = this.slowness
    for (let i = 0; i < count; i++) {
      meter.onWrites(writer)
      meter.onAppend(++this.#end)
      for (const id of 'abc'.replace(late, '')) meter.onVote(id, this.#end)
      this.running += lateMs
      meter.onVote(late, this.#end)
      this.pass(10)
    }
    return this
  }
}

tape('a member lags when its late votes add up', { timeout }, async (t) => {
  t.equal(new Detector().rounds(8, 'c', 50).lagging, 'c')
  t.equal(new Detector().rounds(8, 'a', 50).lagging, 'a', 'so does the coordinator')
  t.equal(new Detector().rounds(1, 'c', 5000).lagging, '', 'one delay that is over is not enough')
  t.equal(new Detector().rounds(500, 'c', 15).lagging, '', 'short delays do not count')
  t.equal(new Detector().rounds(50, 'c', 50, 'c').lagging, '', 'nor those of the only writer')

  const distant = new Detector()
  distant.roundTrips.set('c', 45)
  t.equal(distant.rounds(50, 'c', 50).lagging, '', 'nor its shortest round trip')

  const paused = new Detector()
  paused.report('b', { pauseMs: 100 })
  t.equal(paused.rounds(50, 'c', 50).lagging, '', 'nobody lags while a member that would stay is paused too')

  const recovered = new Detector().rounds(8, 'c', 50)
  recovered.pass(10_000)
  t.equal(recovered.lagging, '', 'the score decays')
})

tape('a member is silent after 400 ms, and later where a demotion is less likely to help', { timeout }, async (t) => {
  const silentAfter = (prepare: (detector: Detector) => void): number => {
    const detector = new Detector()
    prepare(detector)
    while (!detector.slowness.isSilent('c')) detector.pass(50, 'b')
    return detector.running
  }
  t.equal(silentAfter(() => {}), 400)
  t.equal(silentAfter(({ roundTrips }) => roundTrips.set('c', 100)), 900, 'far away')
  t.equal(silentAfter(detector => { detector.report('b', { pauseMs: 300 }) }), 1000, 'beside a member that pauses')
  t.equal(silentAfter(({ slowness }) => { slowness.onView(['b']) }), 800, 'after the demotion of another')
})

tape('a learner stays out longer with each repeat, and while it reports a symptom', { timeout }, async (t) => {
  const detector = new Detector()
  const heldMs = (report: Partial<PaceReport> = {}): number => {
    const from = detector.running
    detector.slowness.onView(['c'])
    detector.report('c', { isLearner: true, ...report })
    while (detector.slowness.isHeldOut('c')) detector.pass(1000)
    return detector.running - from
  }
  t.same([heldMs(), heldMs(), heldMs(), heldMs(), heldMs()], [3000, 12_000, 48_000, 64_000, 64_000])
  detector.pass(61_000)
  t.equal(heldMs(), 3000, 'a minute without a demotion starts that over')
  t.equal(heldMs({ pauseMs: 200 }), 64_000)
  detector.pass(61_000)
  detector.report('a', { hasSlowDisk: true })
  t.equal(heldMs({ hasSlowDisk: true }), 3000, 'a symptom that the coordinator shares does not count')
  t.equal(heldMs({ isLearner: false }), 0, 'a member that does not serve its callers is not kept out')
})

tape('a learner stays out while its round trips are longer than its shortest', { timeout }, async (t) => {
  const isHeldAfter = (probes: number[], shortestMs = 1): boolean => {
    const detector = new Detector()
    detector.roundTrips.set('c', shortestMs)
    detector.slowness.onView(['c'])
    detector.report('c', { isLearner: true })
    detector.pass(100_000)
    for (const ms of probes) detector.slowness.onProbe('c', ms)
    return detector.slowness.isHeldOut('c')
  }
  t.ok(isHeldAfter([50, 1, 50, 1, 50, 1, 50, 1]))
  t.notOk(isHeldAfter([500, 500, 500, 1]), 'a hiccup does not count')
  t.notOk(isHeldAfter([50, 50, 50, 50], 45), 'nor does its distance')
  t.notOk(isHeldAfter([50, 50, 50, 50, 50, 1, 1, 1, 1, 1, 1, 1]), 'the link is fast again')
})

tape('a node reports its own pauses and slow appends for three seconds', { timeout }, async (t) => {
  const stallDetector = new StallDetector(5000)
  const tick = (ms: number): void => {
    stallDetector.onTime(ms)
    stallDetector.onTick(ms - 50, null)
  }
  tick(2050)
  t.same([stallDetector.running, stallDetector.pauseMs], [50, 2000], 'its own pause counts as one tick')
  for (let i = 0; i < 40; i++) tick(50)
  tick(250)
  for (let i = 0; i < 40; i++) tick(50)
  t.equal(stallDetector.pauseMs, 200)
  stallDetector.onPersisted(stallDetector.awake - 1000)
  t.notOk(stallDetector.hasSlowDisk, 'one slow append is no slow disk')
  for (let i = 0; i < 5; i++) stallDetector.onPersisted(stallDetector.awake - 50)
  t.ok(stallDetector.hasSlowDisk)
  for (let i = 0; i < 60; i++) tick(50)
  t.same([stallDetector.pauseMs, stallDetector.hasSlowDisk], [0, false])
})

tape('a process that is stopped often reports pauses, and no slow disk', { timeout }, async (t) => {
  for (const isTickFirst of [true, false]) {
    const stallDetector = new StallDetector(5000)
    for (let period = 0; period < 20; period++) {
      const since = stallDetector.awake
      stallDetector.onTime(90)
      if (!isTickFirst) stallDetector.onPersisted(since)
      stallDetector.onTick(40, isTickFirst ? since : null)
      if (isTickFirst) stallDetector.onPersisted(since)
    }
    t.same([stallDetector.pauseMs, stallDetector.hasSlowDisk], [100, false])
  }
})

tape('silent members are demoted only if a majority, and minConsensus + 1, stay live', { timeout }, async (t) => {
  const cases = [['abc', 0, 'c', 2], ['abcde', 1, 'de', 3], ['abcde', 3, 'e', 4], ['abcde', 3, 'de', 5]] as const
  for (const [names, minConsensus, silent, expected] of cases) {
    const cluster = ready(names, { minConsensus, failureTimeoutMs: 5000 })
    for (const name of silent) cluster.node(name).paused = true
    cluster.write('a', 'x', '1')
    cluster.pass(2000)
    t.equal(cluster.node('a').core?.knownView?.live.length, expected, `${silent} of ${names}, minConsensus ${minConsensus}`)
  }

  // The witnesses could give the promises, but could not continue if a died.
  const cluster = ready('abcvw', { minConsensus: 0, failureTimeoutMs: 5000, witnesses: 'vw' })
  cluster.node('c').paused = true
  cluster.write('a', 'x', '1')
  cluster.pass(2000)
  t.equal(cluster.node('a').core?.knownView?.live.length, 3)
})

tape('there is no view if the learner that is to replace a silent member cannot be live', { timeout }, async (t) => {
  const accepted = viewOf({ live: liveOf('ab') })
  const liveWith = (caughtUp: boolean): number | undefined => {
    const promises = new Map([['a', promiseOf({ accepted })], ['c', promiseOf({ accepted, caughtUp })]])
    return nextView(candidacyOf(promises, { without: ['b'], liveMin: 2 })).view?.live.length
  }
  t.same([liveWith(true), liveWith(false)], [2, undefined])
})

tape('a fetched entry counts as committed in a view only if no other view is possible', { timeout }, async (t) => {
  const view = viewOf({ epoch: 4 })
  t.equal(committingView(4, statusOf({ view })), view)
  t.equal(committingView(3, statusOf({ view })), null, 'an older entry may have been committed in a smaller view')
  t.equal(committingView(4, statusOf({ view, promised: 5 })), null, 'a restarted source may have forgotten a newer view')
})
