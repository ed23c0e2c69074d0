import tape from 'tape'
import type { Observation } from '../../../lib/core/members/failure-detector.ts'
import { FailureDetector } from '../../../lib/core/members/failure-detector.ts'

const timeout = 30_000
const F = 5000
const idle: Observation = { members: ['b'], view: 'open', committed: 0, isPending: false, debt: 'ack', debtors: [] }
const blocked = { view: 'blocked' } as const

/** A detector that has a session with the second start of b. */
class Watched {
  awake = 0
  readonly stallMs = F
  readonly running = 0
  readonly lateMs = 0
  readonly failureDetector = new FailureDetector(this, F, 'a')

  constructor () { this.connect() }

  connect (start = 2): this {
    this.failureDetector.onUp('b', start)
    this.failureDetector.onStatus('b', true)
    return this
  }

  /** Ticks for so long, and returns the verdict. `each`: what happens before each tick. */
  pass (ms: number, seen: Partial<Observation> = {}, each = (): void => {}): string {
    for (let passed = 0; passed < ms; passed += 50) {
      this.awake += 50
      each()
      this.failureDetector.onTick({ ...idle, ...seen })
    }
    return this.failureDetector.verdict('b')
  }

  readonly hear = (): void => { this.failureDetector.onHeard('b') }
  readonly receive = (): void => { this.failureDetector.onReceiving('b') }

  /** How long its probation lasts from now on. */
  probation (): number {
    const from = this.awake
    while (this.failureDetector.isOnProbation('b')) this.pass(50, {}, this.hear)
    return this.awake - from
  }
}

tape('a silent member is suspect, and has failed after the failure time-out', { timeout }, async (t) => {
  const b = new Watched()
  t.same([b.pass(400), b.pass(50), b.pass(F - 500), b.failureDetector.isReachable('b')], ['healthy', 'suspect', 'suspect', true])
  t.same([b.pass(50), b.failureDetector.isReachable('b')], ['failed', false])
  t.equal(b.failureDetector.verdict('c'), 'failed', 'so has one that was never connected')
  t.equal(b.pass(2 * F, {}, b.receive), 'healthy', 'arriving bytes are a sign of life')
})

tape('a connection that the other side has closed gets the time of one redial', { timeout }, async (t) => {
  let b = new Watched()
  b.failureDetector.onDown('b', true)
  t.same([b.pass(250), b.pass(50)], ['suspect', 'failed'])
  t.equal(b.connect().pass(50), 'healthy')

  b = new Watched()
  for (const ms of [240, 100, 170]) b.failureDetector.onRoundTrip('b', ms)
  b.failureDetector.onDown('b', true)
  t.same([b.pass(700), b.pass(50)], ['suspect', 'failed'], 'more, if the member is far away')

  b = new Watched()
  b.failureDetector.onDown('b', false)
  t.same([b.pass(F - 50), b.pass(50)], ['suspect', 'failed'], 'one that this node has closed says nothing')
})

tape('what a member says of itself', { timeout }, async (t) => {
  const b = new Watched()
  b.failureDetector.onStatus('b', false)
  t.equal(b.pass(0), 'failed', 'nobody waits for one that is not fit')
  b.failureDetector.onDown('b', false)
  t.equal(b.pass(0), 'failed', 'that outlives the session')
  b.failureDetector.onUp('b', 3)
  t.same([b.pass(0), b.failureDetector.isReachable('b')], ['suspect', false], 'in a new session, it has to speak first')
})

tape('a member that owes something is stalled in the end', { timeout }, async (t) => {
  const cases = [['ack', 'hear', F], ['ack', 'receive', 1.75 * F], ['commit', 'hear', 2 * F], ['sessions', 'hear', F]] as const
  for (const [debt, sign, ms] of cases) {
    const b = new Watched()
    const owes = { debt, debtors: ['b'] }
    t.same([b.pass(ms, owes, b[sign]), b.pass(50, owes, b[sign])], ['healthy', 'stalled'], `${debt}, ${sign}`)
    t.equal(b.connect().pass(50, { view: 'changing' }, b.hear), 'stalled', 'neither a session nor a promise ends that')
    b.failureDetector.onProgress('b')
    t.equal(b.pass(0), 'healthy', 'progress does')
  }
  const b = new Watched()
  t.equal(b.pass(4 * F, { debt: 'commit', debtors: ['b'] }, b.receive), 'healthy', 'a coordinator that sends something large')
})

tape('absences add up while writes wait, across sessions and views', { timeout }, async (t) => {
  const b = new Watched()
  t.equal(b.pass(0.6 * F, blocked), 'suspect')
  b.failureDetector.onView()
  t.equal(b.connect().pass(F, blocked, b.hear), 'healthy')
  t.same([b.pass(0.4 * F - 50, blocked), b.pass(50, blocked)], ['suspect', 'stalled'])
  t.same([b.pass(50, blocked, b.hear), b.failureDetector.isOverBudget('b')], ['healthy', true], 'it is back, and has used up its score')
  b.pass(50, { ...blocked, committed: 1 }, b.hear)
  t.notOk(b.failureDetector.isOverBudget('b'), 'until something is committed')

  const quiet = new Watched()
  for (let i = 0; i < 5; i++) {
    t.equal(quiet.pass(0.9 * F), 'suspect', 'they do not where nothing waits')
    quiet.hear()
  }
})

tape('three closed connections in one pause use up the score', { timeout }, async (t) => {
  for (const [between, isSpent] of [[blocked, true], [{}, false]] as const) {
    const b = new Watched()
    for (let i = 0; i < 3; i++) {
      b.connect().pass(300, between, b.hear)
      b.failureDetector.onDown('b', true)
    }
    t.equal(b.failureDetector.isOverBudget('b'), isSpent)
  }
})

tape('probation doubles, and runs only while the view can commit', { timeout }, async (t) => {
  const b = new Watched()
  const next = (): number => {
    b.failureDetector.onExcluded('b')
    b.pass(1000, blocked, b.hear)
    return b.probation()
  }
  t.same(Array.from({ length: 8 }, next), [250, 500, 1000, 2000, 4000, 8000, 16_000, 16_000])
  b.pass(60_050, {}, b.hear)
  t.equal(next(), 250, 'a minute later, it starts over')
})

tape('a graceful shutdown costs no probation', { timeout }, async (t) => {
  for (const [fit, start, ms] of [[false, 3, 0], [true, 3, 250], [false, 2, 250]] as const) {
    const b = new Watched()
    b.failureDetector.onStatus('b', fit)
    b.failureDetector.onDown('b', true)
    b.failureDetector.onExcluded('b')
    t.equal(b.connect(start).probation(), ms, `fit: ${fit}, start ${start}`)
  }
})
