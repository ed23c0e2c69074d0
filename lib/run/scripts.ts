/**
 * The scripts of `quorum-level exec`. Each is one term, in place of the stopped program. The stop's record lists it as
 * unfinished before it starts, and until it has succeeded, so `program start` learns of a failure even if this machine
 * dies. See "Scripts" in `spec/run.md`.
 */
import { createHash } from 'node:crypto'
import { runActive } from '../add-ons/lock/index.ts'
import { ticketOwners } from '../add-ons/monitor/program.ts'
import type { ProgramRecords, ScriptRun, Stop } from '../add-ons/monitor/program-records.ts'
import {
  AFTER_EXPORT, parseStop, programKeys, readProgramRecords, runningScript, STOP_MS, UTF8
} from '../add-ons/monitor/program-records.ts'
import type { AnyLevel } from '../base/any-level.ts'
import { realEnvironment } from '../base/env.ts'
import { onAbort, sleep, withSignal } from '../base/wait.ts'
import type { Replicator } from '../factory.ts'
import { BYTES, LOCK } from './catalog.ts'
import type { EligibilityCheck } from './eligibility.ts'
import type { Log } from './log.ts'
import { untilRecord } from './orders.ts'
import { describeExit, summaryOf } from './outcome.ts'
import { assertStartable } from './processes/executable.ts'
import type { Exit } from './processes/guard.ts'
import type { Script, ScriptResult } from './script-socket.ts'
import type { TermSettings } from './term.ts'

/** Runs a command on the fenced database. By default, that is the program. */
export type Launch = (
  db: AnyLevel, records: ProgramRecords,
  settings: Pick<TermSettings, 'signal' | 'halt' | 'onOpened'> & Partial<TermSettings>
) => Promise<Exit>

interface ScriptHost {
  readonly replicator: Replicator<any>
  readonly eligibility: EligibilityCheck
  readonly launch: Launch
  /** Resolves with the working directory of a start now. */
  readonly cwdNow: () => Promise<string>
  readonly log: Log
  readonly ended: AbortSignal
}

/** A program that is still stopping holds the lock. A script waits for its time to stop, and this much longer. */
const WAIT_MARGIN_MS = 30_000
const UNFINISHED_MAX = 20
const NOT_STOPPED = "The program is not stopped: first run 'quorum-level program stop NODE'"
const OVERTAKEN = 'Another script has begun, or the program was started'

export class Scripts {
  readonly #host: ScriptHost

  constructor (host: ScriptHost) { this.#host = host }

  /** Never rejects. */
  async run (script: Script): Promise<ScriptResult> {
    const { replicator, eligibility, cwdNow, ended } = this.#host
    let result: Promise<ScriptResult> | undefined
    const leaving = new AbortController()
    const refuse = (message: string): void => { if (result === undefined) leaving.abort(new Error(message)) }
    try {
      await assertStartable(script.command[0] as string, await cwdNow())
      const { stop: seen, waitMs } = await this.#check()
      await eligibility.mark()
      await withSignal([ended, leaving.signal], async signal => {
        onAbort(script.interrupted, () => { refuse('It was interrupted') })
        // These reject only when the wait is over.
        untilRecord(replicator, programKeys.stop, text => text === undefined || !isSame(parseStop(text), seen), signal)
          .then(() => { refuse(OVERTAKEN) }, () => {})
        sleep(realEnvironment, waitMs, signal)
          .then(() => { refuse(`The lock was not free within ${waitMs / 1000} s: see the status`) }, () => {})
        await runActive(replicator, LOCK, async (over, term) => {
          await (result ??= this.#runTerm(script, seen, term.open(BYTES), over))
          // After a lost term, runActive() would queue again.
          if (over.aborted) leaving.abort()
        }, { signal, queue: true })
      })
    } catch (error) {
      result ??= Promise.resolve(refusal(leaving.signal.reason ?? error))
    }
    return await result as ScriptResult
  }

  /** Throws unless a script could begin. */
  async #check (): Promise<{ stop: Stop, waitMs: number }> {
    const { replicator } = this.#host
    const records = await readProgramRecords(replicator.db)
    const stop = this.#stopIn(records)
    const [holder] = await ticketOwners(replicator)
    const running = runningScript(stop, holder)
    if (running !== undefined) throw new Error(`Another script is running on ${running.name}`)
    return { stop, waitMs: (records.term?.stopMs ?? STOP_MS) + WAIT_MARGIN_MS }
  }

  #stopIn (records: ProgramRecords): Stop {
    if (records.stop === null) throw new Error(NOT_STOPPED)
    if (records.stop.isExported) throw new Error(AFTER_EXPORT)
    const obstacle = this.#host.eligibility.obstacle(records)
    if (obstacle !== null) throw new Error(obstacle)
    return records.stop
  }

  /** Never rejects. */
  async #runTerm (script: Script, seen: Stop, db: AnyLevel, signal: AbortSignal): Promise<ScriptResult> {
    const { id, name } = this.#host.replicator.stats()
    const hash = createHash('sha256').update(JSON.stringify(script.command)).digest('hex')
    const others = seen.unfinished.filter(one => one.hash !== hash).map(markEnded)
    const record = (...own: ScriptRun[]): Promise<void> => {
      const stop: Stop = { ...seen, scripts: seen.scripts + 1, unfinished: [...others, ...own].slice(-UNFINISHED_MAX) }
      return db.put(programKeys.stop, JSON.stringify(stop), UTF8)
    }
    let records: ProgramRecords
    try {
      records = await readProgramRecords(db)
      if (!isSame(this.#stopIn(records), seen)) throw new Error(OVERTAKEN)
      await record({ id, name, hash, exit: '' })
    } catch (error) {
      return refusal(error)
    }
    const { code, message, summary } = await this.#launch(script, db, records, signal)
    const failure = await record(...code === 0 ? [] : [{ id, name, hash, exit: summary }])
      .then(() => null, (error: Error) => error)
    const result = code !== 0 || failure === null
      ? { code, message }
      : { code: null, message: `${message}, but that could not be recorded. ${failure.message}` }
    this.#host.log.write(result.code === 0 ? 'info' : 'error', result.message, { event: 'script-ended' }, null)
    return { ...result, hasBegun: true }
  }

  async #launch (
    { command, interrupted, onStreams, note }: Script, db: AnyLevel, records: ProgramRecords, signal: AbortSignal
  ): Promise<{ code: number | null, message: string, summary: string }> {
    const { launch, log: nodeLog } = this.#host
    nodeLog.write('info', `Running ${command[0]} once, for 'quorum-level exec'`, { event: 'script-started' })
    const log: Log = {
      write (level, message, facts, key) {
        if (facts.event === 'program-started' || facts.event === 'program-process') return
        nodeLog.write(level, message, facts, key)
        if (level !== 'info') note(message)
      }
    }
    const settings = { command, hangSeconds: Infinity, signal, halt: interrupted, log, onStreams, onOpened () {} }
    try {
      const exit = await launch(db, records, settings)
      const message = `The script ${describeExit(exit)}`
      if (!signal.aborted && !interrupted.aborted) return { code: exit.code, message, summary: summaryOf(exit) }
      // A script that handles SIGTERM may exit with 0 halfway.
      const cause = interrupted.aborted ? 'at the request of its caller' : 'by the end of its supervisor or its term'
      return { code: null, message: `The script was interrupted ${cause}`, summary: INTERRUPTED }
    } catch (error) {
      return { code: null, message: `The script was ended. ${(error as Error).message}`, summary: 'see its log' }
    }
  }
}

const INTERRUPTED = 'it was interrupted'

/** The holder of the lock knows that no other script runs. */
function markEnded (run: ScriptRun): ScriptRun { return { ...run, exit: run.exit || INTERRUPTED } }

function isSame (a: Stop, b: Stop): boolean { return JSON.stringify(a) === JSON.stringify(b) }

function refusal (error: unknown): ScriptResult {
  return { code: null, message: (error as Error).message, hasBegun: false }
}
