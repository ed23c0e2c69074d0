/**
 * The supervisor of `quorum-level run`, which runs a Level program while its node holds the lock.
 *
 * `term.ts` starts the program with the code of `preload/`, which replaces LevelDB's addon by calls over a local socket
 * (`protocol.ts`). `session.ts` orders those calls, and `steps.ts` runs them on the fenced database. `directories.ts`
 * maps paths to sublevels, and `files.ts` handles all other files. `processes/` starts, finds and ends the program's
 * processes. `term-reporter.ts` decides whether the program runs, from `health-watch.ts` and `forward/port-watch.ts`.
 * `orders.ts` follows the commands of `quorum-level program`, and `scripts.ts` runs those of `exec`.
 * See `spec/run.md`.
 */
import { once } from 'node:events'
import type { Term } from '../add-ons/lock/index.ts'
import { runActive } from '../add-ons/lock/index.ts'
import type { ActiveJob } from '../add-ons/lock/term.ts'
import type { OwnProgram } from '../add-ons/monitor/own-program.ts'
import { ownPrograms } from '../add-ons/monitor/own-program.ts'
import type { ProgramRecords } from '../add-ons/monitor/program-records.ts'
import { readProgramRecords } from '../add-ons/monitor/program-records.ts'
import type { AnyLevel } from '../base/any-level.ts'
import { realEnvironment } from '../base/env.ts'
import { onAbort, retry, sleep, withSignal } from '../base/wait.ts'
import { isSuccessorCluster } from '../core/members/successor-cluster.ts'
import type { Replicator } from '../factory.ts'
import { Currency } from '../replicator/kernel/currency.ts'
import { requireKernel } from '../replicator/kernel/kernel.ts'
import { BYTES, LOCK } from './catalog.ts'
import type { Declaration } from './declarations.ts'
import { Layout } from './declarations.ts'
import type { Setup } from './eligibility.ts'
import { EligibilityCheck } from './eligibility.ts'
import { ProgramFiles } from './files.ts'
import type { Forwarding } from './forward/index.ts'
import type { HealthCheck } from './health-check.ts'
import { ask } from './health-check.ts'
import { announcingStop, untilProgramHasStopped } from './joint-stop.ts'
import { localNamesOf } from './local-names.ts'
import { LocalReads } from './local-reads.ts'
import type { Log } from './log.ts'
import { Orders } from './orders.ts'
import { ofError, ofExit, ofStopFor } from './outcome.ts'
import { assertInstalled, assertStartable } from './processes/executable.ts'
import { assertSocketWorks, endEarlierTerms } from './processes/term-folder.ts'
import type { ProgramFailure } from './program-failure.ts'
import { acceptScripts } from './script-socket.ts'
import type { Launch } from './scripts.ts'
import { Scripts } from './scripts.ts'
import { SetupError } from './setup-error.ts'
import { Reserver } from './standby.ts'
import type { TermSettings } from './term.ts'
import { runProgram } from './term.ts'
import { recordLostTerm, TermReporter } from './term-reporter.ts'
import { resolveWorkingDirectory } from './working-directory.ts'

/** The pause before a machine queues again doubles with each exit, unless the program had become stable. */
const [PAUSE_MIN_MS, PAUSE_MAX_MS] = [1000, 30_000]
const POLL_MS = 50
/** This long after the failure timeout, another machine has taken the role of a silent one. */
const TAKEOVER_MARGIN_SECONDS = 2

export interface Supervision {
  /** The node's directory. */
  readonly directory: string
  /** The id of the cluster that the node must be in, or of one that it was recovered from; or empty. */
  readonly cluster: string
  readonly declarations: readonly Declaration[]
  /** Null with `--node-only`. */
  readonly command: readonly string[] | null
  /** The name of the program's working directory, which each start resolves again. */
  readonly workingDirectory: string
  readonly hangSeconds: number
  readonly stopMs: number
  readonly health?: HealthCheck | undefined
  readonly forwarding?: Forwarding | undefined
  readonly stop: AbortSignal
}

interface Ending {
  readonly message: string
  readonly wasStable: boolean
  /** Whether the command has exited with 0, as a script would. */
  readonly hasSucceeded: boolean
}

/** Resolves once `ended` has aborted, and the node may close. */
export async function supervise (
  supervision: Supervision, replicator: Replicator<any>, log: Log, ended: AbortSignal
): Promise<void> {
  await runTerms(supervision, replicator, log, ended).catch((error: unknown) => { if (!ended.aborted) throw error })
  if (!ended.aborted) await once(ended, 'abort')
  if (supervision.stop.aborted) await untilProgramHasStopped(requireKernel(replicator))
}

async function runTerms (
  supervision: Supervision, replicator: Replicator<any>, log: Log, ended: AbortSignal
): Promise<void> {
  const { directory, cluster, declarations, command, hangSeconds, stopMs, health, forwarding, stop } = supervision
  const kernel = requireKernel(replicator)
  const own: OwnProgram = { exits: 0, isRunning: false, lostTerm: null, forwarding }
  ownPrograms.set(replicator.db, own)
  // Until the database is open, its directory may be another supervisor's.
  while (replicator.db.status !== 'open') await sleep(realEnvironment, POLL_MS, ended)
  await endEarlierTerms(directory)
  if (command !== null) await assertSocketWorks(directory)
  await untilReadyIn(cluster.toLowerCase(), replicator, ended)
  await forwarding?.listen(stop)
  if (command === null) return
  const cwdNow = (): Promise<string> => resolveWorkingDirectory(supervision.workingDirectory)
  const layoutNow = async (): Promise<Layout> => {
    assertInstalled()
    const cwd = await cwdNow()
    await assertStartable(command[0] as string, cwd)
    return await Layout.resolve(declarations, directory, cwd)
  }
  const reserver = new Reserver(kernel, layoutNow, log)
  const report = (error: Error): void => {
    if (!ended.aborted) log.write('error', `The check of the directories: ${error.message}`, { event: 'error' })
  }
  const eligibility = new EligibilityCheck(replicator, declarations, log)
  const onChecked = (setup: Setup): void => { eligibility.setSetup(setup) }
  // A standby that could not take over must not look healthy. Each term checks again, so an outage can skip this.
  await reserver.reserve().then(onChecked, (error: Error) => {
    if (error instanceof SetupError) throw error
    report(error)
  })
  void reserver.follow(onChecked, report, ended)

  const takeoverSeconds = Math.ceil(kernel.settings.failureTimeoutMs / 1000) + TAKEOVER_MARGIN_SECONDS
  const silentSeconds = (): number | false => kernel.members > 1 && takeoverSeconds
  const settings = { command, directory, silentSeconds, hangSeconds, stopMs, store: replicator.db, log, stop }

  const launch: Launch = (db, records, given) => announcingStop(kernel, stop, () => reserver.pausedFor(async () => {
    const { id, name } = replicator.stats()
    const layout = await layoutNow()
    const files = new ProgramFiles(db, layout, { id, name }, given.log ?? log)
    await files.prepare(records)
    const reads = new LocalReads(db, kernel, new Currency(replicator.db))
    return await runProgram({ ...settings, ...given, layout, db, reads, files })
  }))
  const orders = new Orders(replicator)

  /** Resolves with null unless the program has ended by itself. A restart keeps the lock, so no standby gets it. */
  async function holdLock (signal: AbortSignal, term: Term): Promise<Ending | null> {
    const db = term.open(BYTES)
    eligibility.markForTerm(signal)
    for (let { token } = term; ; token++) {
      const records = await readProgramRecords(db)
      if (!eligibility.allows(records) || await orders.yieldsTurn(records)) return null
      const { result, order } = await orders.during(token, signal, halt => runTerm(db, records, token, signal, halt))
      if (result !== null || order !== 'restart' || signal.aborted) return result
    }
  }

  async function runTerm (
    db: AnyLevel, records: ProgramRecords, token: number, signal: AbortSignal, halt: AbortSignal
  ): Promise<Ending | null> {
    const { id, name } = replicator.stats()
    const hasHealthCheck = health !== undefined
    const local = localNamesOf(declarations)
    const reporting = { db, own, timers: realEnvironment, log, stopMs, hasHealthCheck, forwarding, local }
    const reporter = new TermReporter(reporting, records.term, { id, name, token })
    const unlisten = onAbort(halt, () => { reporter.onStopping() })
    const onOpened = (): void => { reporter.onOpened() }
    const failing = new AbortController()
    const checks = checksFor(reporter, failing)
    const end = await withSignal([halt, failing.signal], halt =>
      launch(db, records, { signal, halt, onOpened, forwarding, checks })).then(ofExit, ofError)
    const outcome = failing.signal.aborted ? ofStopFor(failing.signal.reason as ProgramFailure, end) : end
    unlisten()
    if (!halt.aborted) {
      await reporter.endAsFailed(outcome)
      return { message: outcome.message, wasStable: reporter.wasStable, hasSucceeded: outcome.code === 0 }
    }
    await (end.isOverdue ? reporter.endAsKilled() : reporter.endAsStopped())
    log.write(end.isOverdue ? 'warn' : 'info', end.message, { event: 'program-stopped' }, null)
    return null
  }

  /** Aborts `failing` with the reason to stop a program that still answers. */
  function checksFor (reporter: TermReporter, failing: AbortController): NonNullable<TermSettings['checks']> {
    const checks: Array<(done: AbortSignal) => Promise<void>> = []
    const onPorts = reporter.onPorts.bind(reporter)
    if (forwarding) checks.push(done => forwarding.watchPorts({ replicator, hangSeconds, log, onPorts }, done))
    if (health) {
      const watch = { ask: () => ask(health), hangSeconds }
      checks.push(async done => { failing.abort(await reporter.followHealth(watch, done)) })
    }
    return checks
  }

  const endRecord = (): Promise<void> => recordLostTerm(replicator, replicator.stats().id, own)
  const scripts = new Scripts({ replicator, eligibility, launch, cwdNow, log, ended })
  const closeSocket = await acceptScripts(directory, script => scripts.run(script), log)
  try {
    for (let pauseMs = 0; ;) {
      // An outage fails the read or the write, and a successor's record the condition.
      await retry(endRecord, { when: () => true, pause: () => sleep(realEnvironment, POLL_MS, ended), signal: ended })
      await eligibility.until(true, ended)
      const ending = await runWhileEligible(replicator, eligibility, holdLock, ended)
      if (ending === null) continue
      own.exits++
      pauseMs = ending.wasStable ? PAUSE_MIN_MS : Math.min(Math.max(2 * pauseMs, PAUSE_MIN_MS), PAUSE_MAX_MS)
      const advice = ending.hasSucceeded ? ". To run a script only once, use 'quorum-level exec' instead of 'run'" : ''
      const message = `${ending.message}. This machine is a standby again in ${pauseMs / 1000} s${advice}`
      log.write('error', message, { event: 'program-ended' }, null)
      // After `program stop`, the operator's `start` does not wait for the rest of the pause.
      await withSignal([ended], done => Promise.race([sleep(realEnvironment, pauseMs, done), orders.untilStop(done)]))
    }
  } finally {
    await closeSocket()
  }
}

/** Waits for the lock, and runs a term. Leaves the queue, and resolves with null, if this machine may not run it. */
async function runWhileEligible (
  replicator: Replicator<any>, eligibility: EligibilityCheck, runTerm: ActiveJob<Ending | null>, ended: AbortSignal
): Promise<Ending | null> {
  const leaving = new AbortController()
  return await withSignal([ended, leaving.signal], async signal => {
    // Only a standby watches the records, because a watch adds to the cost of each write.
    function watch (): AbortController {
      const watching = new AbortController()
      withSignal([signal, watching.signal], done => eligibility.until(false, done))
        .then(() => { if (!watching.signal.aborted) leaving.abort() }, () => {})
      return watching
    }
    let watching = watch()
    return await runActive(replicator, LOCK, async (...term) => {
      watching.abort()
      return await runTerm(...term).finally(() => { watching = watch() })
    }, { signal, queue: true }) ?? null
  }).catch((error: unknown) => {
    if (ended.aborted || !leaving.signal.aborted) throw error
    return null
  })
}

/** Unlike `serve`, refuses a node of another cluster: it may hold a stale copy that was adopted by mistake. */
async function untilReadyIn (expected: string, replicator: Replicator<any>, ended: AbortSignal): Promise<void> {
  for (; ; await sleep(realEnvironment, POLL_MS, ended)) {
    const { cluster, status } = replicator.stats()
    if (cluster !== '' && expected !== '' && cluster !== expected && !isSuccessorCluster(cluster, expected)) {
      throw new SetupError(
        `This node is in the cluster ${cluster}, but --cluster says ${expected}. If this node has the right data, as ` +
          `after 'restore' and 'adopt' here, give every machine --cluster ${cluster}. Only if another machine has ` +
          "the right data, rename this node's directory, and keep it: this machine then joins with an empty one"
      )
    }
    if (status === 'ready') return
  }
}
