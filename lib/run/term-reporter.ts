import type { Told } from '../add-ons/monitor/event-log.ts'
import type { OwnProgram } from '../add-ons/monitor/own-program.ts'
import type { TermRecord } from '../add-ons/monitor/program-records.ts'
import { isUnfinished, noTerm, parseTerm, programKeys, UTF8 } from '../add-ons/monitor/program-records.ts'
import type { AnyLevel } from '../base/any-level.ts'
import type { Environment, Timer } from '../base/env.ts'
import type { Replicator } from '../factory.ts'
import type { Forwarding } from './forward/index.ts'
import type { Ports } from './forward/port-watch.ts'
import type { Health, HealthHistory, HealthWatch } from './health-watch.ts'
import { PATIENCE_MIN_MS, watchHealth } from './health-watch.ts'
import type { Log } from './log.ts'
import type { Outcome } from './outcome.ts'
import type { ProgramFailure } from './program-failure.ts'

/** A program that has run for this long without a break, or a rate limit, is stable. */
const STABLE_MS = 60_000
/** A program that has opened no replicated directory after this long is reported. */
const UNUSED_MS = 60_000
/** A program that opens its directories only at its first request counts as loaded after this long. */
const LOADING_MS = 10_000
const EVENTS_MAX = 30

export interface Reporting {
  /** The fenced database. */
  readonly db: Pick<AnyLevel, 'put'>
  readonly timers: Pick<Environment, 'setTimer'>
  readonly own: OwnProgram
  readonly log: Log
  readonly stopMs: number
  readonly hasHealthCheck: boolean
  readonly forwarding?: Pick<Forwarding, 'forwards' | 'onRecord'> | undefined
  readonly local?: TermRecord['local']
}

/**
 * Reports one term to all machines, and is the only place that decides whether the program is *running*. It is while
 *
 * - with `--forward`, its ports are open to its callers, and
 * - with `--health`, it is healthy; without, it has opened a replicated directory, or has had `LOADING_MS` for that.
 *
 * Otherwise the term is `starting`, with `isUnhealthy` if it has had callers. It is `stopping` after a request, and
 * ends as `stopped` or `failed`. A lost term cannot write, so `recordLostTerm()` ends its record.
 */
export class TermReporter {
  /** Whether the program has been stable at some time in this term. */
  wasStable = false
  readonly #reporting: Reporting
  readonly #timers: Timer[]
  #history: HealthHistory
  /** Set while the program is running, and no rate limit hides its health. */
  #runningTimers: Timer[] = []
  #record: TermRecord
  #hasOpened = false
  #hasLoaded = false
  /** Whether the program has run, or has got callers despite its health. */
  #hasStarted = false
  #isLoggedAsUnhealthy = false
  /** The latest result of each check; null before its first. */
  #ports: Ports | null
  #health: Health | null
  /** Resolves with whether the latest record has committed. */
  #written = Promise.resolve(true)

  constructor (reporting: Reporting, last: TermRecord | null, term: Pick<TermRecord, 'id' | 'name' | 'token'>) {
    const { forwarding, hasHealthCheck, stopMs, timers, local = [] } = reporting
    const { failures, exit, events, killedTerm, awaitsRecovery, failingTerms, startMs } = last ?? noTerm
    const inherited = { failures, exit, events, killedTerm, awaitsRecovery, failingTerms, startMs }
    this.#history = { awaitsRecovery, failingTerms, startMs }
    this.#reporting = reporting
    this.#ports = forwarding === undefined ? { problem: null, isLoopbackOnly: false } : null
    this.#health = hasHealthCheck ? null : { problem: null, isOnProbation: false }
    const forwards = forwarding?.forwards ?? []
    this.#record = { ...noTerm, ...inherited, stopMs, local, forwards }
    this.#set({ ...term, state: 'starting', holdsCallers: hasHealthCheck }, describeStart(last, term.name))
    this.#timers = [
      timers.setTimer(() => { this.#onLoaded() }, LOADING_MS),
      timers.setTimer(() => { this.#set({ isUnused: !this.#hasOpened }) }, UNUSED_MS)
    ]
  }

  onOpened (): void {
    this.#hasOpened = true
    this.#set({ isUnused: false })
    this.#onLoaded()
  }

  onPorts (ports: Ports): void {
    this.#ports = ports
    this.#update()
  }

  onHealth (health: Health): void {
    this.#health = health
    this.#update()
  }

  onStopping (): void { this.#set({ state: 'stopping' }) }

  /** Reports the answers to `--health`. Settles like `watchHealth()`, and the caller then has to end the program. */
  async followHealth (watch: Omit<HealthWatch, 'history' | 'onHealth'>, done: AbortSignal): Promise<ProgramFailure> {
    const onHealth = this.onHealth.bind(this)
    const failure = await watchHealth({ ...watch, history: () => this.#history, onHealth }, done)
    // A program that has never passed was only starting so far, so its term has not been counted.
    this.#set({ state: 'stopping', awaitsRecovery: true, failingTerms: this.#history.failingTerms + 1 })
    return failure
  }

  /** Records an end that nobody has asked for. Like the next two, it resolves when the record has settled. */
  async endAsFailed ({ summary, hasFailedCheck, isOverdue }: Outcome): Promise<void> {
    const { name, failures, token } = this.#record
    const exit = `${name}: ${summary}`
    const awaitsRecovery = this.#record.awaitsRecovery || hasFailedCheck
    const killedTerm = isOverdue ? token : this.#record.killedTerm
    const changes = { state: 'failed', failures: failures + 1, exit, awaitsRecovery, killedTerm } as const
    await this.#end(changes, `The program failed on ${exit}`)
  }

  async endAsStopped (): Promise<void> {
    await this.#end({ state: 'stopped' }, `The program stopped on ${this.#record.name}`)
  }

  async endAsKilled (): Promise<void> {
    const { name, token, stopMs } = this.#record
    const event = `The program was killed on ${name}, because it had not stopped within ${stopMs / 1000} s`
    await this.#end({ state: 'stopped', killedTerm: token }, event)
  }

  async #end (changes: Partial<TermRecord>, event: string): Promise<void> {
    const at = Date.now()
    for (const timer of this.#timers) timer.cancel()
    this.#set(changes, event)
    if (await this.#written) return
    const text = `The program was ended on ${this.#record.name}, which had lost the majority or the role`
    this.#reporting.own.lostTerm = { at, text }
  }

  #onLoaded (): void {
    this.#hasLoaded = true
    this.#update()
  }

  #update (): void {
    const last = this.#record
    if (last.state !== 'starting' && last.state !== 'running') return
    const ports = this.#ports
    const health = this.#health
    const isHealthy = health?.problem === null && (this.#reporting.hasHealthCheck || this.#hasLoaded)
    const isRunning = isHealthy && ports?.problem === null
    const isLoopbackOnly = ports?.isLoopbackOnly === true
    const isTolerated = health?.isTolerated === true
    this.#hasStarted ||= isRunning || isTolerated
    const isUnhealthy = !isRunning && (this.#hasStarted || isLoopbackOnly)
    const hasFailingStatus = isUnhealthy && health?.hasFailingStatus === true
    const problem = ports?.problem ?? health?.problem ?? ''
    const { failingTerms } = this.#history
    // A 429 shows no recovery.
    const isNews = isUnhealthy !== this.#isLoggedAsUnhealthy && (isUnhealthy || health?.isRateLimited !== true)
    const event = isNews ? this.#logHealth(isUnhealthy, problem) : undefined
    this.#set({
      state: isRunning ? 'running' : 'starting',
      problem,
      isUnhealthy,
      isLoopbackOnly,
      isOnProbation: health?.isOnProbation === true,
      isRateLimited: health?.isRateLimited === true,
      holdsCallers: last.holdsCallers && !isHealthy && !isTolerated,
      awaitsRecovery: !isRunning && (last.awaitsRecovery || isUnhealthy),
      failingTerms: hasFailingStatus ? failingTerms + 1 : isRunning ? failingTerms : last.failingTerms,
      startMs: Math.round(health?.startMs ?? last.startMs)
    }, event)
  }

  /** Returns the message, as an event for the status. */
  #logHealth (isUnhealthy: boolean, problem: string): string {
    const { log } = this.#reporting
    const { name } = this.#record
    this.#isLoggedAsUnhealthy = isUnhealthy
    const message = isUnhealthy ? `The program is unhealthy on ${name}. ${problem}` : `The program recovered on ${name}`
    if (isUnhealthy) log.write('warn', message, { event: 'program-unhealthy' })
    else log.write('info', message, { event: 'program-healthy' })
    return message
  }

  /** No other machine takes callers meanwhile, so a load balancer that avoided this one would serve nobody. */
  #keepsCallers (): boolean {
    const { state, holdsCallers } = this.#record
    const isAnswering = this.#health?.hasFailingStatus === true && this.#ports?.problem === null
    return state === 'starting' && !holdsCallers && isAnswering
  }

  #onStable (): void {
    this.wasStable = true
    this.#set({ failures: 0, exit: '' })
  }

  /** A dependency may come and go, or be noticed late. So a shorter time would move the program before its pause. */
  #onOutageOver (): void {
    this.#history = { ...this.#history, failingTerms: 0 }
    this.#set({ failingTerms: 0 })
  }

  #timeRunning (): Timer[] {
    const { timers } = this.#reporting
    return [
      timers.setTimer(() => { this.#onStable() }, STABLE_MS),
      timers.setTimer(() => { this.#onOutageOver() }, PATIENCE_MIN_MS)
    ]
  }

  /** The program does not wait for this write. The fence keeps the order, and ends the term if a write fails. */
  #set (changes: Partial<TermRecord>, event?: string): void {
    const { db, own, forwarding } = this.#reporting
    const last = this.#record
    const events = event === undefined ? last.events : withEvent(last.events, { at: Date.now(), text: event })
    this.#record = { ...last, ...changes, events }
    const text = JSON.stringify(this.#record)
    own.keepsCallers = this.#keepsCallers()
    if (text === JSON.stringify(last)) return
    own.isRunning = this.#record.state === 'running'
    if (!isKnownToRun(this.#record)) for (const timer of this.#runningTimers) timer.cancel()
    else if (!isKnownToRun(last)) this.#runningTimers = this.#timeRunning()
    this.#written = db.put(programKeys.term, text, UTF8).then(() => true, () => false)
    forwarding?.onRecord(this.#record, this.#written)
  }
}

/**
 * Ends the record of a term that this member has lost, or whose supervisor was killed. The member's ticket can outlast
 * that term, and the record would then still count. Call it between terms. The condition protects a successor's record.
 */
export async function recordLostTerm (
  replicator: Pick<Replicator<any>, 'db' | 'put'>, id: string, { lostTerm }: OwnProgram
): Promise<void> {
  const ifValue = await replicator.db.get(programKeys.term, UTF8) as string | undefined
  const record = parseTerm(ifValue ?? '')
  if (record.id !== id || !isUnfinished(record)) return
  const events = lostTerm === null ? record.events : withEvent(record.events, lostTerm)
  const ended: TermRecord = { ...record, state: 'stopped', events }
  await replicator.put(programKeys.term, JSON.stringify(ended), { ...UTF8, ifValue })
}

function isKnownToRun ({ state, isRateLimited }: TermRecord): boolean { return state === 'running' && !isRateLimited }

function withEvent (events: readonly Told[], event: Told): Told[] { return [...events, event].slice(-EVENTS_MAX) }

function describeStart (last: TermRecord | null, name: string): string {
  if (last === null) return `The program started on ${name}`
  if (last.name === name) return `The program started again on ${name}`
  if (isUnfinished(last)) return `${name} took the program over from ${last.name}`
  return `The program moved from ${last.name} to ${name}`
}
