/** Whether this machine may run the program. One that may not stays out of the lock's queue, so it is no standby. */
import type { ProgramRecords } from '../add-ons/monitor/program-records.ts'
import { BLOCKED, programKeys, readProgramRecords, UTF8 } from '../add-ons/monitor/program-records.ts'
import { realEnvironment } from '../base/env.ts'
import { retry, sleep, withSignal } from '../base/wait.ts'
import type { Replicator } from '../factory.ts'
import { requireKernel } from '../replicator/kernel/kernel.ts'
import { CATALOG, rangeOf } from './catalog.ts'
import type { Declaration } from './declarations.ts'
import { commandsToDrop, quote } from './flag-advice.ts'
import type { Log } from './log.ts'

/** The status records sort just before the catalog. */
const RECORDS = [Buffer.from(programKeys.supervisor('')), rangeOf(CATALOG).lt] as const
/** Between two checks, since a program may create many directories, each of which changes the catalog. */
const PAUSE_MS = 500

const STOPPED = "The program is stopped until 'quorum-level program start'"

/** Returns why a member may run neither the program nor a script, or null. */
export function obstacleIn (
  { term, pin, files }: ProgramRecords, declarations: readonly Declaration[], id: string, isAlone: boolean
): string | null {
  if (pin !== null && pin.id !== id) {
    return `The program is pinned to ${pin.name}, whose log names the flags that it needs. If that machine or its ` +
      "node's directory is lost, or the cluster was restored, run 'quorum-level program unpin NODE'"
  }
  const declared = declarations.filter(({ kind }) => kind === 'file')
  const lacking = files.find(name => !declared.some(one => one.name === name))
  if (lacking !== undefined) {
    return `The cluster has a file that is not declared here: add --file ${lacking}=PATH. To stop replicating it ` +
      `instead, run ${commandsToDrop(lacking)}`
  }
  // A standby's copy of a new file may be stale, or the one that came with the code.
  const added = declared.find(({ name }) => !files.includes(name))
  if (added === undefined || isAlone || (pin ?? term)?.id === id) return null
  return `The cluster has no file '${added.name}' yet. ` +
    (term === null ? 'Publish' : `Restart ${term.name}, which ran the program last, with the same --file. Or publish`) +
    ` the right copy: quorum-level put NODE file/${added.name} - --sublevel ${CATALOG} < ${quote(added.path)}`
}

/** The result of a check of this machine's disk. */
export interface Setup {
  /** Why no term could begin here, or null. */
  readonly fault: string | null
  /** Whether the program could run, but not open one of its directories. */
  readonly isBlocked: boolean
}

export class EligibilityCheck {
  readonly #replicator: Replicator<any>
  readonly #declarations: readonly Declaration[]
  readonly #log: Log
  #obstacle: string | null = null
  #setup: Setup = { fault: null, isBlocked: false }
  /** Aborts when `#setup` changes, which no record shows. */
  #unchanged = new AbortController()

  constructor (replicator: Replicator<any>, declarations: readonly Declaration[], log: Log) {
    this.#replicator = replicator
    this.#declarations = declarations
    this.#log = log
  }

  setSetup (setup: Setup): void {
    if (setup.fault === this.#setup.fault && setup.isBlocked === this.#setup.isBlocked) return
    const last = this.#unchanged
    this.#setup = setup
    this.#unchanged = new AbortController()
    last.abort()
  }

  /** Logs each new obstacle once. */
  allows (records: ProgramRecords): boolean {
    const obstacle = this.obstacle(records) ?? (records.stop === null ? null : STOPPED)
    if (obstacle !== null && obstacle !== this.#obstacle) {
      const level = obstacle === STOPPED ? 'info' : 'warn'
      this.#log.write(level, `This machine is no standby. ${obstacle}`, { event: 'no-standby' }, null)
    }
    return (this.#obstacle = obstacle) === null
  }

  /** Leaves out a stop, which does not keep a script from running. */
  obstacle (records: ProgramRecords): string | null {
    const { id, members } = this.#replicator.stats()
    return obstacleIn(records, this.#declarations, id, members.length === 1) ?? this.#setup.fault
  }

  /** A node of 2.0.0 ignores the records of an unmarked supervisor. The mark is lost in an outage, like a ticket. */
  async mark (isAnew = false): Promise<void> {
    const { db } = this.#replicator
    const [key, value] = [programKeys.supervisor(this.#replicator.stats().id), this.#setup.isBlocked ? BLOCKED : '']
    if (isAnew || await db.get(key, UTF8) !== value) await db.put(key, value, { ...UTF8, ephemeral: true })
  }

  /**
   * Nothing watches the mark during a term, and it may be lost, or be of an earlier session that is about to expire.
   * Written under the lock, it lasts as long as the ticket.
   */
  markForTerm (signal: AbortSignal): void {
    const pause = (): Promise<void> => sleep(realEnvironment, PAUSE_MS, signal)
    // That rejects only when the term ends.
    retry(() => this.mark(true), { when: () => true, pause, signal }).catch(() => {})
  }

  /** Resolves once this node's records give that answer. A term decides again, by what it reads through the fence. */
  async until (isEligible: boolean, signal: AbortSignal): Promise<void> {
    const follow = async (done: AbortSignal): Promise<void> => {
      const watch = requireKernel(this.#replicator).watch(RECORDS, done)
      for (; ; await sleep(realEnvironment, PAUSE_MS, done)) {
        await watch.next()
        if (await this.#check() === isEligible) return done.throwIfAborted()
      }
    }
    // An outage fails the watch or the check, and so does a change of the setup.
    const pause = (): Promise<void> => sleep(realEnvironment, PAUSE_MS, signal)
    await retry(() => withSignal([signal, this.#unchanged.signal], follow), { when: () => true, pause, signal })
  }

  async #check (): Promise<boolean> {
    if (!this.allows(await readProgramRecords(this.#replicator.db))) return false
    await this.mark()
    return true
  }
}
