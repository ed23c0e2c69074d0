/** The states of a term over time, and the health that each gives. */
import test from 'tape'
import type { ProgramReport } from '../../../lib/add-ons/monitor/program.ts'
import { remarkOnProgram } from '../../../lib/add-ons/monitor/program.ts'
import type { TermRecord } from '../../../lib/add-ons/monitor/program-records.ts'
import { noTerm, programKeys, readProgramRecords } from '../../../lib/add-ons/monitor/program-records.ts'
import { ofError, ofExit } from '../../../lib/run/outcome.ts'
import { ProgramFailure } from '../../../lib/run/program-failure.ts'
import { recordLostTerm, TermReporter } from '../../../lib/run/term-reporter.ts'
import { MemoryLevel } from 'memory-level'
import { Replicator } from '../../../index.ts'
import { Random } from '../../support/check/random.ts'
import { searchSeeds } from '../../support/tier.ts'

const timeout = 30_000

function begin (last: TermRecord | null, { hasHealthCheck = false, hasPorts = false } = {}) {
  const [db, own] = [new MemoryLevel(), { exits: 0, isRunning: false, lostTerm: null }]
  let now = 0
  const due = new Map<() => void, number>()
  const timers = { setTimer: (fn: () => void, ms: number) => due.set(fn, now + ms) && { cancel: () => { due.delete(fn) } } }
  const forwarding = hasPorts ? { forwards: [], onRecord () {} } : undefined
  const reporting = { db, own, timers, log: { write () {} }, stopMs: 30_000, hasHealthCheck, forwarding }
  const reporter = new TermReporter(reporting, last, { id: 'b', name: 'db2', token: 9 })
  async function at (seconds: number): Promise<TermRecord> {
    now = seconds * 1000
    for (const [fn, ms] of due) if (ms <= seconds * 1000 && due.delete(fn)) fn()
    await db.open()
    return (await readProgramRecords(db)).term as TermRecord
  }
  return { db, reporter, own, at }
}

test('a program that opens nothing counts as running, and then as unused', { timeout }, async t => {
  const { reporter, own, at } = begin({ ...noTerm, name: 'db1', state: 'failed', failures: 2, exit: 'db1: it exited with code 1' })
  const seen = async (seconds: number) => await at(seconds).then(({ state, failures, isUnused }) => [state, failures, isUnused, own.isRunning])
  t.same(await seen(9), ['starting', 2, false, false])
  t.same(await seen(10), ['running', 2, false, true])
  t.same(await seen(60), ['running', 2, true, true])
  t.same(await seen(70), ['running', 0, true, true], 'a minute of running resets the failures')
  reporter.onOpened()
  t.same(await seen(71), ['running', 0, false, true])
  reporter.onStopping()
  reporter.onOpened()
  t.same(await seen(72), ['stopping', 0, false, false])
})

test('in any order of its checks, a program runs only while all pass, and only a whole minute resets its failures', { timeout }, async t => {
  const wrong: unknown[] = []
  for (const seed of searchSeeds(120, 3)) {
    const random = new Random(seed)
    const [hasHealthCheck, hasPorts] = [seed % 2 === 0, seed % 4 < 2]
    const { reporter, own, at } = begin({ ...noTerm, failures: 2 }, { hasHealthCheck, hasPorts })
    const passes = { ports: !hasPorts, health: false }
    let [since, hasPassed, hasRun, failures] = [Infinity, false, false, 2]
    for (let seconds = 0; seconds < 400; seconds += 25) {
      await at(seconds)
      if (seconds - since >= 60) failures = 0
      const problem = random.next() < 0.6 ? null : 'A problem'
      if (!hasHealthCheck) reporter.onOpened()
      if (hasPorts && random.next() < 0.5) {
        reporter.onPorts({ problem, isLoopbackOnly: false })
        passes.ports = problem === null
      } else if (hasHealthCheck) {
        reporter.onHealth({ problem, isOnProbation: false })
        passes.health = problem === null
      }
      const runs = passes.ports && (passes.health || !hasHealthCheck)
      since = runs ? Math.min(since, seconds) : Infinity
      hasPassed ||= passes.health
      hasRun ||= runs
      const record = await at(seconds)
      const found = [record.state, own.isRunning, record.isUnhealthy, record.holdsCallers, record.failures]
      const expected = [runs ? 'running' : 'starting', runs, hasRun && !runs, hasHealthCheck && !hasPassed, failures]
      if (String(found) !== String(expected)) wrong.push({ seed, seconds, found, expected })
    }
  }
  t.same(wrong, [])
})

test("a member ends the record of its lost term, but never a successor's", { timeout }, async t => {
  const replicator = Replicator(new MemoryLevel())
  t.teardown(() => replicator.close())
  const { db } = replicator
  const own = { exits: 0, isRunning: false, lostTerm: { at: 5, text: 'It was ended' } }
  const store = (id: string): Promise<void> => db.put(programKeys.term, JSON.stringify({ ...noTerm, id, state: 'running' }))
  const stored = async (): Promise<unknown[]> => await readProgramRecords(db).then(({ term }) => [term?.id, term?.state, term?.events])
  await store('a')
  await recordLostTerm(replicator, 'b', own)
  t.same(await stored(), ['a', 'running', []])
  for (let i = 0; i < 2; i++) await recordLostTerm(replicator, 'a', own)
  t.same(await stored(), ['a', 'stopped', [own.lostTerm]])

  await store('a')
  const overtaken = { db: { get: (key: string) => db.get(key).finally(() => store('b')) }, put: replicator.put.bind(replicator) }
  t.equal(await recordLostTerm(overtaken as never, 'a', own).catch(error => error.code), 'LEVEL_CONDITION_FAILED')
  t.same(await stored(), ['b', 'running', []])
})

test('failures add up over terms, and the events stay bounded', { timeout }, async t => {
  let last: TermRecord | null = null
  for (let i = 0; i < 50; i++) {
    const { reporter, at } = begin(last)
    await reporter.endAsFailed(ofExit({ description: 'has exited with code 1', code: 1 }))
    last = await at(60)
  }
  t.same([last?.failures, last?.events.length], [50, 30])
})

test('the summary of an end continues a sentence, and leaves out what could name a path', { timeout }, async t => {
  const outcomes = [
    ofExit({ description: 'could not be started', cause: 'spawn /srv/app ENOENT', code: null }),
    ofError(new ProgramFailure('its event loop has not turned (for 60 s)')),
    ofError(new Error('It has opened /srv/app/other'))
  ]
  t.same(outcomes.map(({ summary, message }) => [summary, message]), [
    ['it could not be started', 'The program could not be started (spawn /srv/app ENOENT)'],
    ['its event loop has not turned (for 60 s)', 'The program cannot continue on this machine. Its event loop has not turned (for 60 s)'],
    ['see its log', 'The program cannot continue on this machine. It has opened /srv/app/other']
  ])
})

test('records that were overwritten by hand are read without an error, and a pin or a stop still holds', { timeout }, async t => {
  const db = new MemoryLevel()
  for (const text of ['', 'null', '7', '{"stopMs":-1}', '{"stopMs":1e99}', '{"events":[null],"paths":3,"failures":"x"}']) {
    for (const key of ['program!term', 'program!move', 'run!pin', 'run!stopped']) await db.put(`!quorum-level.${key}`, text)
    const { term, pin, stop, move } = await readProgramRecords(db)
    t.same([term?.stopMs, term?.failures, pin?.id, pin?.paths, stop?.unfinished, move?.term], [30_000, 0, '', [], [], -1])
  }
})

test('the health of each state', { timeout }, async t => {
  const well: ProgramReport = {
    state: 'running', problem: '', isOnProbation: false, isRateLimited: false, awaitsRecovery: false, stopTimeoutMs: 30_000, killedTerm: null, machine: 'db1', term: 1, standbys: ['db2'], canFailOver: true, pinnedTo: null, isUnused: false, isLoopbackOnly: false, failures: 0, exit: '', movingTo: null, stop: null, oldStandbys: [], blockedStandbys: [], local: []
  }
  const expected: Record<string, Array<Partial<ProgramReport>>> = {
    good: [{}, { local: ['./cache'] }],
    fair: [{ state: 'starting' }, { state: 'stopping' }, { canFailOver: false }, { failures: 2 }, { isUnused: true }, { isRateLimited: true }],
    bad: [{ state: 'nowhere' }, { state: 'unhealthy' }, { state: 'starting', awaitsRecovery: true }, { state: 'stopping', awaitsRecovery: true }, { failures: 3 }, { pinnedTo: 'db1' }, { isLoopbackOnly: true }, { state: 'stopped', stop: { at: 0, scriptOn: null, failure: '' } }]
  }
  for (const [health, changes] of Object.entries(expected)) {
    t.same(changes.filter(one => remarkOnProgram({ report: { ...well, ...one }, events: [], isHere: false }, 3).health !== health), [], health)
  }
})
