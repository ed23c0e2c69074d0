import type { ErrorReporter } from '../../../base/error-reporter.ts'
import type { Environment } from '../../../base/env.ts'
import { codes } from '../../../base/errors.ts'
import type { WaitOptions } from '../../../base/wait.ts'
import { Conditions } from '../../../base/wait.ts'
import { fixedLimits } from '../../../config/limits.ts'
import type { Session } from '../../../net/network.ts'
import type { HeaderBase } from '../model/delta.ts'
import { NO_BASE } from '../model/delta.ts'
import type { Message, Task } from './messages.ts'
import { baseAfter, encodeFrame } from './messages.ts'
import type { Problem } from './problems.ts'
import { failedMessage, reported } from './problems.ts'
import type { SiteState } from './site-state.ts'

/** The state shared by a session's sender and receiver: output, both sides' vectors, errors and waits. */
export class SiteChannel {
  /** The vector and horizon that the peer last announced. */
  theirs: HeaderBase = NO_BASE
  /** Whether the peer's first vector has arrived. */
  hasVector = false
  /** This side's current failures, by task. */
  readonly problems = new Map<Task, Problem>()
  isClosed = false
  /** False while the connection applies backpressure. */
  isWritable = true

  readonly #session: Session
  readonly #site: SiteState
  readonly #errors: ErrorReporter
  readonly #waits: Conditions
  /** The vector and horizon last sent; null before the first. */
  #announced: HeaderBase | null = null
  /** Frames sent since backpressure began. */
  #unread = 0
  #flushCount = 0

  constructor (session: Session, site: SiteState, errors: ErrorReporter, env: Environment) {
    this.#session = session
    this.#site = site
    this.#errors = errors
    this.#waits = new Conditions(env)
  }

  get announced (): HeaderBase { return this.#announced ?? NO_BASE }

  /** Sends one frame. */
  send (...messages: Message[]): void {
    if (this.isClosed || messages.length === 0) return
    const frame = encodeFrame(messages, this.announced)
    for (const message of messages) {
      if (message.type === 'have' || message.type === 'horizon') this.#announced = baseAfter(this.announced, message)
    }
    if (!this.isWritable && ++this.#unread > fixedLimits.unreadMessages.value) this.#session.close(codes.queueFull)
    else if (!this.#session.send(frame)) this.isWritable = false
  }

  /** Sends one frame, prefixed with the site's vector if that has changed. */
  sendWithVector (...messages: Message[]): void {
    const { vector } = this.#site
    if (vector === this.#announced?.vector) this.send(...messages)
    else this.send({ type: 'have', vector }, ...messages)
  }

  onDrain (): void {
    this.isWritable = true
    this.#unread = 0
  }

  /** Reports a failure to the application and the peer. */
  fail (task: Task, error: Error): void {
    if (this.isClosed) return
    this.problems.set(task, reported(this.#errors, error))
    this.send(failedMessage(task, error))
    this.wake()
  }

  recover (task: Task): void {
    const problem = this.problems.get(task)
    if (problem === undefined) return
    this.problems.delete(task)
    this.#errors.clear(problem?.error)
    this.send({ type: 'recovered', task })
  }

  /** Waits for the condition, checked at each `wake()`, or the timeout. Returns false if the channel has closed. */
  async until (condition: () => boolean, options?: WaitOptions): Promise<boolean> {
    await this.#waits.until(() => this.isClosed || condition(), options)
    return !this.isClosed
  }

  /** Pauses until the timeout, the condition, or a flush on either side. `since` is an earlier `flushCount`. */
  async pause (timeoutMs: number, since: number, condition: () => boolean = () => false): Promise<void> {
    if (timeoutMs > 0) await this.until(() => this.#flushCount !== since || condition(), { timeoutMs })
  }

  get flushCount (): number { return this.#flushCount }

  onFlush (): void {
    this.#flushCount++
    this.wake()
  }

  wake (): void { this.#waits.check() }

  end (): void {
    this.isClosed = true
    this.wake()
  }
}
