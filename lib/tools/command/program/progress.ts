/** How `quorum-level program` sees the result of its request: in the status of one node. */
import { setTimeout as delay } from 'node:timers/promises'
import type { Status } from '../../../add-ons/monitor/index.ts'
import type { ProgramReport } from '../../../add-ons/monitor/program.ts'
import { describeTooOld, remarkOnProgram } from '../../../add-ons/monitor/program.ts'
import { STOP_MS } from '../../../add-ons/monitor/program-records.ts'
import { describeState } from '../../../add-ons/monitor/report.ts'
import type { TlsSource } from '../../../config/tls-source.ts'
import { askMonitor, monitorAt, requestTlsOf } from '../ask-monitor.ts'
import { AdminError, UsageError } from '../command.ts'
import type { Output } from '../output.ts'
import { printableInLine } from '../printable.ts'

/** A command waits for the program's time to stop, and this much longer, for a takeover and a slow start. */
const WAIT_MARGIN_MS = 60_000
/** A node that cannot tell for this long will not show the result. A shorter pause is part of a takeover. */
const BLIND_MS = 20_000
const POLL_MS = 200

/** The fields that a node of 2.0.0 does not send. */
const DEFAULTS = { problem: '', isOnProbation: false, stopTimeoutMs: STOP_MS, killedTerm: null, local: [] }

/**
 * Returns null for success, the reason for a failure, or undefined to wait. `steadyMs` is the age of the state, and
 * `isLast` says that the wait is over.
 */
export type Verdict = (program: ProgramReport, steadyMs: number, isLast: boolean) => string | null | undefined

export class Progress {
  /** By name, the last state in which each member was seen while it was not live or not connected. */
  readonly absences = new Map<string, string>()
  readonly #url: URL
  readonly #tls: TlsSource | null
  readonly #output: Output
  #members = 0

  constructor (node: string, tls: TlsSource | null, output: Output) {
    this.#url = monitorAt(node, tls)
    this.#tls = tls
    this.#output = output
  }

  /** For the checks before a request. Waits while the node is busy, or in a takeover. */
  async look (): Promise<ProgramReport> {
    for (const began = performance.now(); ; await delay(POLL_MS)) {
      const seen = await this.#ask()
      if (typeof seen !== 'string') return seen
      if (performance.now() - began > BLIND_MS) throw new AdminError({ message: seen, outcome: 'aborted' })
    }
  }

  describe (report: ProgramReport): string {
    return printableInLine(remarkOnProgram({ report, events: [], isHere: false }, this.#members).text)
  }

  /** Prints the result, and resolves with whether it is a success. Rejects if it could not be seen. */
  async until (before: ProgramReport, verdict: Verdict): Promise<boolean> {
    const began = performance.now()
    for (let [state, since, seenAt] = ['', began, began]; ; await delay(POLL_MS)) {
      const program = await this.#ask().catch(({ message }: Error) => message)
      if (typeof program === 'string') {
        if (performance.now() - seenAt > BLIND_MS) throw unknown(`The request is stored, but ${program}`)
        continue
      }
      seenAt = performance.now()
      const current = JSON.stringify([program.state, program.machine, program.term])
      if (current !== state) [state, since] = [current, seenAt]
      const isLast = seenAt - began > before.stopTimeoutMs + WAIT_MARGIN_MS
      const failure = verdict(program, seenAt - since, isLast)
      const wasKilled = before.term !== null && program.killedTerm === before.term
      const text = this.describe(program) + (wasKilled ? `\n${describeKill(before)}` : '')
      if (failure !== undefined) {
        const error = failure && printableInLine(failure)
        await this.#output.print({ program, failure, wasKilled }, error === null ? text : `${error}. ${text}`)
        return failure === null
      }
      if (isLast) throw unknown(`The request is stored, but has had no result yet. ${text}`)
      this.#output.count(() => this.describe(program))
    }
  }

  /** Resolves with the node's report, or with the reason why it has none just now. */
  async #ask (): Promise<ProgramReport | string> {
    const tls = requestTlsOf(this.#tls, [this.#url])
    const { name, program, nodes, summary } = await askMonitor<Status>(this.#url, 'status.json', ['nodes'], tls)
    const tooOld = describeTooOld(nodes)
    if (tooOld !== null) throw new AdminError({ message: printableInLine(tooOld), outcome: 'aborted' })
    if (program === undefined) {
      throw new UsageError(printableInLine(`${name} knows of no program of 'quorum-level run'. If it is not ready, ` +
        'give the address of another node'))
    }
    this.#members = nodes.length
    for (const node of nodes) if (!node.live || !node.connected) this.absences.set(node.name, describeState(node))
    if (program === null) return printableInLine(`${name} cannot tell where the program runs. ${summary.text}`)
    return { ...DEFAULTS, ...program }
  }
}

function describeKill ({ machine, stopTimeoutMs }: ProgramReport): string {
  return printableInLine(
    `The program had to be killed on ${machine}, because it had not stopped within ${stopTimeoutMs / 1000} s of ` +
      'SIGTERM. Have it close its connections, or raise --stop-timeout: see docs/existing-programs.md#stop-gracefully'
  )
}

function unknown (message: string): AdminError { return new AdminError({ message, outcome: 'unknown' }) }
