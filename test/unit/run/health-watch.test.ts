/** The rules of `--health` over several terms, with the default timeouts, in virtual time. */
import test from 'tape'
import type { OwnProgram } from '../../../lib/add-ons/monitor/own-program.ts'
import type { TermRecord } from '../../../lib/add-ons/monitor/program-records.ts'
import { parseTerm } from '../../../lib/add-ons/monitor/program-records.ts'
import type { Timer } from '../../../lib/base/env.ts'
import { sleep } from '../../../lib/base/wait.ts'
import type { Answer } from '../../../lib/run/health-check.ts'
import { ofError } from '../../../lib/run/outcome.ts'
import { TermReporter } from '../../../lib/run/term-reporter.ts'
import { Random } from '../../support/check/random.ts'
import { searchSeeds } from '../../support/tier.ts'

const timeout = 60_000
const MINUTE = 60
const SILENT = 'no answer within 3 s'
const CLOSED = 'ECONNREFUSED'

/** All times are in seconds. */
interface Moment {
  readonly at: number
  readonly sinceStart: number
  readonly machine: string
  readonly term: number
}

interface Scene {
  readonly seconds: number
  readonly answer: (moment: Moment) => Answer
  readonly hangSeconds?: number
  /** The whole machine stands still for an hour at this time. */
  readonly freezeAt?: number
  /** An operator restarts the program at this time. */
  readonly restartAt?: number
}

interface History {
  readonly records: Array<TermRecord & { at: number, isActive: boolean }>
  readonly ends: Array<{ at: number, how: 'stopped' | 'killed', message: string }>
  readonly checks: number[]
}

class VirtualTime {
  #ms = 0
  readonly #timers = new Set<{ at: number, fn: () => void }>()

  now (): number { return this.#ms }

  setTimer (fn: () => void, delayMs: number): Timer {
    const timer = { at: this.#ms + delayMs, fn }
    this.#timers.add(timer)
    return { cancel: () => { this.#timers.delete(timer) } }
  }

  jump (ms: number): void { this.#ms += ms }

  async runUntil (endMs: number): Promise<void> {
    for (;;) {
      await new Promise(setImmediate)
      const [next] = [...this.#timers].sort((a, b) => a.at - b.at)
      if (next === undefined || next.at > endMs) return
      this.#timers.delete(next)
      this.#ms = Math.max(this.#ms, next.at)
      next.fn()
    }
  }
}

/** Three machines take turns. Each term knows of the last one only by its stored record. */
async function play ({ seconds, answer, hangSeconds = 60, freezeAt, restartAt }: Scene): Promise<History> {
  const time = new VirtualTime()
  const now = (): number => time.now() / 1000
  const history: History = { records: [], ends: [], checks: [] }
  let stored: string | null = null
  let restart = new AbortController()
  if (freezeAt !== undefined) time.setTimer(() => { time.jump(3600_000) }, 1000 * freezeAt)
  if (restartAt !== undefined) time.setTimer(() => { restart.abort() }, 1000 * restartAt)

  async function runTerm (term: number): Promise<void> {
    const machine = `db${term % 3 + 1}`
    const began = now()
    const own: OwnProgram = { exits: 0, isRunning: false, lostTerm: null }
    async function put (_key: unknown, text: unknown): Promise<void> {
      stored = String(text)
      history.records.push({ ...parseTerm(stored), at: now(), isActive: own.isRunning || own.keepsCallers === true })
    }
    async function ask (): Promise<Answer> {
      history.checks.push(now())
      const given = answer({ at: now(), sinceStart: now() - began, machine, term })
      if (given === SILENT) await sleep(time, 3000)
      return given
    }
    const reporting = { db: { put }, own, timers: time, log: { write () {} }, stopMs: 30_000, hasHealthCheck: true }
    const reporter = new TermReporter(reporting, stored === null ? null : parseTerm(stored), { id: machine, name: machine, token: term })
    reporter.onOpened()
    const [how, error] = await reporter.followHealth({ ask, hangSeconds, time }, restart.signal)
      .then(failure => ['stopped', failure] as const, (failure: Error) => ['killed', failure] as const)
    if (restart.signal.aborted) {
      restart = new AbortController()
      return await reporter.endAsStopped()
    }
    history.ends.push({ at: now(), how, message: error.message })
    await reporter.endAsFailed(ofError(error))
  }
  async function runTerms (): Promise<never> {
    for (let term = 0; ; term++) await runTerm(term)
  }
  await Promise.race([runTerms(), time.runUntil(1000 * seconds)])
  return history
}

/** For how many seconds each term has held its callers. */
function holdsIn ({ records }: History): number[] {
  return [...Map.groupBy(records, ({ token }) => token).values()].map(ofTerm => {
    const end = ofTerm.find(({ holdsCallers }) => !holdsCallers) ?? ofTerm.at(-1)
    return Math.round(end!.at - ofTerm[0]!.at)
  })
}

const recordAt = ({ records }: History, at: number): History['records'][number] => records.findLast(record => record.at <= at)!
const endsIn = ({ ends }: History): string[] => ends.map(({ at, how }) => `${how} in minute ${Math.floor(at / MINUTE)}`)

test('a dependency that is down everywhere costs one switchover and one hold in ten minutes, and ever fewer later', { timeout }, async t => {
  const history = await play({
    seconds: 80 * MINUTE,
    answer: ({ at, sinceStart }) => sinceStart < 1 ? CLOSED : at < 2 * MINUTE ? 200 : 503
  })
  t.same(endsIn(history), [3, 13, 33, 73].map(minute => `stopped in minute ${minute}`))
  t.same(holdsIn(history), [1, 5, 5, 5, 5])
  t.equal(history.ends[0]?.message, 'It has not passed its health check for 60 s (status 503)')
  t.same(history.records.filter(({ at, awaitsRecovery }) => at > 2 * MINUTE + 3 && !awaitsRecovery), [], 'the status stays bad')
  const { isUnhealthy, problem, isActive } = recordAt(history, 5 * MINUTE)
  t.same([isUnhealthy, isActive], [true, true], 'a load balancer finds the successor too')
  const unrouted = history.records.filter(({ state, holdsCallers, isActive }) => isActive !== (['starting', 'running'].includes(state) && !holdsCallers))
  t.same(unrouted, [], 'a load balancer sends callers whenever the forwarded ports do')
  t.match(problem, /^Its health check fails \(status 503\), as it did before this start.* after 10 min/)
  t.ok(history.checks.length < 81 * MINUTE + 250, 'only held callers make the checks frequent')
})

test('a successor holds its callers as long as the last good start, and a late pass is no good start', { timeout }, async t => {
  const isDown = (at: number): boolean => (at > 100 && at < 500) || at > 1200
  const history = await play({ seconds: 1500, answer: ({ at, sinceStart }) => sinceStart < 20 || isDown(at) ? 503 : 200 })
  t.same(holdsIn(history), [20, 20, 20])
  t.same(endsIn(history), ['stopped in minute 2', 'stopped in minute 21'], 'ten minutes of running have reset the pause')
  t.same([499, 502].map(at => recordAt(history, at).awaitsRecovery), [true, false])
})

test('a dependency that is down for one machine moves the program once', { timeout }, async t => {
  const history = await play({ seconds: 20 * MINUTE, answer: ({ at, machine }) => at > 100 && machine === 'db1' ? 503 : 200 })
  t.same(endsIn(history), ['stopped in minute 2'])
  const { name, state, failures } = recordAt(history, 230)
  t.same([name, state, failures, recordAt(history, 770).failingTerms], ['db2', 'running', 0, 0])
})

test('a dependency that comes and goes, or is noticed late, moves the program once in ten minutes', { timeout }, async t => {
  for (const isUp of [({ at }: Moment) => at % 180 < 90, ({ sinceStart }: Moment) => sinceStart < 90]) {
    const history = await play({ seconds: 12 * MINUTE, answer: moment => isUp(moment) ? 200 : 503 })
    t.same(endsIn(history), ['stopped in minute 2'])
  }
})

test('a successor that passes only at first gets the long pause too', { timeout }, async t => {
  const history = await play({ seconds: 13 * MINUTE, answer: ({ sinceStart }) => sinceStart < 30 ? 200 : 503 })
  t.same(endsIn(history), ['stopped in minute 1', 'stopped in minute 12'])
})

test("an operator's restart during the outage takes the place of the switchover", { timeout }, async t => {
  const history = await play({ seconds: 10 * MINUTE, restartAt: 130, answer: ({ at }) => at < 100 ? 200 : 503 })
  t.same([endsIn(history), holdsIn(history)], [[], [0, 5]])
})

test('after a recovery, a deployment that starts slowly holds its callers, but not beyond --hang-timeout', { timeout }, async t => {
  for (const [outageEnd, ends] of [[105, []], [162, ['stopped in minute 2']]] as const) {
    const playWithStart = (seconds: number): Promise<History> => play({
      seconds: 8 * MINUTE,
      restartAt: 240,
      answer: ({ at }) => (at > 100 && at < outageEnd) || (at > 240 && at < 240 + seconds) ? 503 : 200
    })
    const [slow, failing] = [await playWithStart(40), await playWithStart(Infinity)]
    t.same([endsIn(slow), holdsIn(slow).at(-1), holdsIn(failing)[ends.length + 1]], [ends, 40, 60])
    t.equal(recordAt(slow, 300).failingTerms, ends.length, 'a term that has recovered does not count')
  }
})

test('a path that never passes holds the callers once, and the failure has advice', { timeout }, async t => {
  for (const status of [302, 404, 500]) {
    const history = await play({ seconds: 2 * MINUTE, answer: () => status })
    t.same([endsIn(history), holdsIn(history)], [['stopped in minute 1'], [60, 5]])
    t.match(history.ends[0]!.message, /Check --health, or if it needs longer to start, raise --hang-timeout$/)
  }
})

test('no answer and a closed port are a hang, also for a successor, and the status stays bad', { timeout }, async t => {
  for (const hang of [SILENT, CLOSED]) {
    const history = await play({ seconds: 230, answer: ({ at, term }) => at < 30 || term === 3 ? 200 : hang })
    t.same(endsIn(history), [1, 2, 3].map(minute => `killed in minute ${minute}`), hang)
    t.same(history.records.filter(({ at, token, awaitsRecovery }) => at > 45 && token < 3 && !awaitsRecovery), [])
    t.same([recordAt(history, 230).state, recordAt(history, 230).awaitsRecovery], ['running', false])
  }
  const history = await play({ seconds: 4.5 * MINUTE, answer: ({ at }) => at < 30 ? 200 : at < 200 ? 503 : SILENT })
  t.same(endsIn(history), ['stopped in minute 1', 'killed in minute 4'])
})

test('after a hang, a successor that warms up keeps holding its callers', { timeout }, async t => {
  const history = await play({ seconds: 200, answer: ({ at, term, sinceStart }) => term === 0 ? at < 30 ? 200 : SILENT : sinceStart < 40 ? 503 : 200 })
  t.same(holdsIn(history), [0, 40])
})

test('a program is unhealthy from three failures in a row, and on probation for 2 s', { timeout }, async t => {
  const statuses = [503, 204, 500, 500, 200, 500, 500, 500]
  const { records, checks } = await play({ seconds: 7, answer: () => statuses.shift() ?? 500 })
  t.same(records.slice(1).map(({ at, state, isUnhealthy, isOnProbation }) => [checks.indexOf(at), state, isUnhealthy, isOnProbation]), [
    [0, 'starting', false, false], [1, 'running', false, true], [4, 'running', false, false], [7, 'starting', true, false]
  ])
})

test('a limit of 100 requests in 15 minutes kills nothing, and the checks then stay below it', { timeout }, async t => {
  const counts: number[] = []
  const history = await play({
    seconds: 60 * MINUTE,
    answer ({ at }) {
      const window = Math.floor(at / (15 * MINUTE))
      counts[window] = (counts[window] ?? 0) + 1
      return counts[window] > 100 ? 429 : 200
    }
  })
  t.same([history.ends, counts.slice(1)], [[], [90, 90, 90]])
  t.same([1, 5, 16, 59].map(minute => recordAt(history, minute * MINUTE).isRateLimited), [false, true, false, false])
  t.same(history.records.slice(1).filter(({ state, isActive }) => state !== 'running' || !isActive), [])
})

test('a 429 is no pass: it ends neither a start nor a run of failures, and makes no program stable', { timeout }, async t => {
  const fromStart = await play({ seconds: 9 * MINUTE, answer: () => 429 })
  t.same([endsIn(fromStart), holdsIn(fromStart)], [['stopped in minute 1'], [5, 5]])
  t.same(fromStart.records.filter(({ state }) => state === 'running'), [])
  const between = await play({ seconds: 350, answer: ({ at }) => at < 10 ? 200 : at < 60 || at > 300 ? 503 : 429 })
  t.same(endsIn(between), ['stopped in minute 5'])
  const successor = await play({ seconds: 9 * MINUTE, answer: ({ at, sinceStart }) => sinceStart < 10 ? 200 : at > 90 && at < 300 ? 429 : 503 })
  t.same(endsIn(successor), ['stopped in minute 1'])
})

test('only a pass is a recovery', { timeout }, async t => {
  const history = await play({ seconds: 130, answer: ({ at }) => at < 10 || at > 100 ? 200 : at < 30 ? 503 : 429 })
  const recoveriesAt = (at: number): number => recordAt(history, at).events.filter(({ text }) => text.includes('recovered')).length
  t.same([99, 130].map(recoveriesAt), [0, 1])
})

test('a freeze of the machine is no hang, and --hang-timeout off ends nothing', { timeout }, async t => {
  for (const freezeAt of [10.5, 12]) {
    const history = await play({ seconds: 3700, freezeAt, answer: ({ at }) => at > 10 && at < 3630 ? SILENT : 200 })
    t.same([history.ends, history.records.at(-1)?.state], [[], 'running'])
  }
  const history = await play({ seconds: 30 * MINUTE, hangSeconds: Infinity, answer: ({ at }) => at < 10 ? 200 : at < 900 ? 503 : SILENT })
  t.same(history.ends, [])
})

test('whatever statuses a program gives, it is never killed, and two stops have a healthy minute or ten minutes between them', { timeout }, async t => {
  const wrong: unknown[] = []
  let stops = 0
  for (const seed of searchSeeds(20, 2)) {
    const random = new Random(seed)
    const startSeconds = random.pick([0.2, 3, 25])
    const phases = [{ end: 90, status: 200 }]
    while (phases.at(-1)!.end < 40 * MINUTE) {
      phases.push({ end: phases.at(-1)!.end + random.pick([2, 20, 45, 90, 400]), status: random.pick([200, 200, 429, 500, 503]) })
    }
    const statusAt = (at: number): number => phases.find(({ end }) => at <= end)!.status
    const history = await play({ seconds: 40 * MINUTE, answer: ({ at, sinceStart }) => sinceStart < startSeconds ? CLOSED : statusAt(at) })
    for (const [i, { at, how }] of history.ends.entries()) {
      const last = history.ends[i - 1]?.at ?? -Infinity
      const passes = history.checks.filter(check => check > last && check < at && statusAt(check) === 200)
      const couldBeStable = passes.length > 0 && passes.at(-1)! - passes[0]! >= 30
      if (how === 'killed' || (Math.round(at - last) < 10 * MINUTE && !couldBeStable)) wrong.push({ seed, at, how })
    }
    if (holdsIn(history).some(seconds => seconds > Math.max(5, startSeconds) + 1)) wrong.push({ seed, holds: holdsIn(history) })
    stops += history.ends.length
  }
  t.same(wrong, [], `in ${stops} stops`)
})
