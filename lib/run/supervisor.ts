/**
 * The supervisor of `quorum-level run`, which runs a Level program while its node holds the lock.
 *
 * `term.ts` starts the program with the code of `preload/`, which replaces LevelDB's addon by calls over a local socket
 * (`protocol.ts`). `session.ts` orders those calls, and `steps.ts` runs them on the fenced database. `directories.ts`
 * maps paths to sublevels, and `files.ts` handles all other files. `processes/` starts, finds and ends the program's
 * processes. `term-reporter.ts` feeds the status. See `spec/run.md`.
 */
import { once } from 'node:events'
import type { Term } from '../add-ons/lock/index.ts'
import { runActive } from '../add-ons/lock/index.ts'
import type { ActiveJob } from '../add-ons/lock/term.ts'
import { ownPrograms } from '../add-ons/monitor/program.ts'
import { readProgramRecords } from '../add-ons/monitor/program-records.ts'
import { realEnvironment } from '../base/env.ts'
import { onAbort, sleep, withSignal } from '../base/wait.ts'
import { isSuccessorCluster } from '../core/members/successor-cluster.ts'
import type { Replicator } from '../factory.ts'
import { requireKernel } from '../replicator/kernel/kernel.ts'
import { BYTES, LOCK } from './catalog.ts'
import type { Declaration } from './declarations.ts'
import { Layout } from './declarations.ts'
import { EligibilityCheck } from './eligibility.ts'
import { ProgramFiles } from './files.ts'
import type { Forwarding } from './forward/index.ts'
import { announcingStop, untilProgramHasStopped } from './joint-stop.ts'
import { LocalReads } from './local-reads.ts'
import type { Log } from './log.ts'
import { assertSocketWorks, endEarlierTerms } from './processes/term-folder.ts'
import { SetupError } from './setup-error.ts'
import { Reserver } from './standby.ts'
import { runProgram } from './term.ts'
import { STABLE_MS, TermReporter } from './term-reporter.ts'

/** The pause before a machine queues again doubles with each exit, unless the program had run for `STABLE_MS`. */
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
  readonly hangSeconds: number
  readonly forwarding?: Forwarding | undefined
  readonly stop: AbortSignal
}

interface Ending {
  readonly message: string
  readonly ranMs: number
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
  const { directory, cluster, declarations, command, hangSeconds, forwarding, stop } = supervision
  const kernel = requireKernel(replicator)
  const layoutNow = (): Promise<Layout> => Layout.resolve(declarations, directory)
  const own = { exits: 0, isRunning: false }
  ownPrograms.set(replicator.db, own)
  // Until the database is open, its directory may be another supervisor's.
  while (replicator.db.status !== 'open') await sleep(realEnvironment, POLL_MS, ended)
  await endEarlierTerms(directory)
  if (command !== null) await assertSocketWorks(directory)
  await untilReadyIn(cluster.toLowerCase(), replicator, ended)
  if (command === null) return
  const reserver = new Reserver(kernel, layoutNow, log)
  const report = (error: Error): void => {
    if (!ended.aborted) log.write('error', `The check of the directories: ${error.message}`, { event: 'error' })
  }
  // A standby that could not take over must not look healthy. Each term checks again, so an outage can skip this.
  await reserver.reserve().catch((error: Error) => {
    if (error instanceof SetupError) throw error
    report(error)
  })
  const eligibility = new EligibilityCheck(replicator, declarations, log)
  void reserver.follow(fault => { eligibility.setSetupFault(fault) }, report, ended)

  const takeoverSeconds = Math.ceil(kernel.settings.failureTimeoutMs / 1000) + TAKEOVER_MARGIN_SECONDS
  const silentSeconds = (): number | false => kernel.members > 1 && takeoverSeconds
  const settings = { command, directory, silentSeconds, hangSeconds, store: replicator.db, log, stop }

  /** Resolves with null if this machine may not run the program after all. */
  async function runTerm (signal: AbortSignal, term: Term): Promise<Ending | null> {
    const began = performance.now()
    const db = term.open(BYTES)
    const records = await readProgramRecords(db)
    if (!eligibility.allows(records)) return null
    const { id, name } = replicator.stats()
    const reporting = { db, own, timers: realEnvironment, forwarding }
    const reporter = new TermReporter(reporting, records.term, { id, name, token: term.token })
    const unlisten = onAbort(signal, () => { reporter.onStopping() })
    const callers = forwarding?.callersOf(replicator, hangSeconds, log, isSo => { reporter.onLoopbackOnly(isSo) })
    async function start (): Promise<string> {
      const layout = await layoutNow()
      const files = new ProgramFiles(db, layout, { id, name }, log)
      await files.prepare(records)
      const reads = new LocalReads(db, kernel)
      const onOpened = (): void => { reporter.onOpened() }
      return await runProgram({ ...settings, layout, signal, db, reads, files, onOpened, callers })
    }
    // The status needs no token, so it gets no message that could name a path or a key.
    const { message, summary } = await announcingStop(kernel, stop, () => reserver.pausedFor(start)).then(
      exit => ({ message: `The program ${exit}`, summary: `it ${exit.replace(/ \(.*/s, '')}` }),
      (error: Error) =>
        ({ message: `The program cannot continue on this machine. ${error.message}`, summary: 'see its log' })
    )
    unlisten()
    await reporter.end(signal.aborted ? null : summary)
    if (signal.aborted) log.write('info', message, { event: 'program-stopped' })
    return { message, ranMs: performance.now() - began }
  }

  for (let pauseMs = 0; ;) {
    await eligibility.until(true, ended)
    const ending = await runWhileEligible(replicator, eligibility, runTerm, ended)
    if (ending === null) continue
    own.exits++
    pauseMs = ending.ranMs >= STABLE_MS ? PAUSE_MIN_MS : Math.min(Math.max(2 * pauseMs, PAUSE_MIN_MS), PAUSE_MAX_MS)
    const message = `${ending.message}. This machine is a standby again in ${pauseMs / 1000} s`
    log.write('error', message, { event: 'program-ended' }, null)
    await sleep(realEnvironment, pauseMs, ended)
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
