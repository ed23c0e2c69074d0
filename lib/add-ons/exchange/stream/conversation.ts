import type { ErrorReporter } from '../../../base/error-reporter.ts'
import { codes, ReplicatorError } from '../../../base/errors.ts'
import type { Address, Session } from '../../../net/network.ts'
import { WireError } from '../../../wire/bytes.ts'
import type { Direction, Link } from '../courier.ts'
import type { Vector } from '../model/vector.ts'
import { covers, intersection } from '../model/vector.ts'
import { Line } from './line.ts'
import type { Hello, Message, Task } from './messages.ts'
import { baseAfter, decodeFrame, decodeHello, encodeHello } from './messages.ts'
import type { Problem } from './problems.ts'
import { isLasting, remoteError, reported } from './problems.ts'
import { Receiver } from './receiver.ts'
import type { SenderParts } from './sender.ts'
import { Sender } from './sender.ts'

export interface ConversationParts extends SenderParts {
  readonly direction: Direction
  readonly errors: ErrorReporter
}

/** One session with a node of another site: turns its frames into calls of the two directions, and flushes it. */
export class SiteConversation {
  readonly session: Session
  /** Where the other side is, for events; null while that is not known. */
  address: Address | null = null
  /** Resolves after `end()`, when the replica is not used any more. */
  readonly stopped: Promise<unknown>

  readonly #parts: ConversationParts
  readonly #line: Line
  readonly #sender: Sender | null
  readonly #receiver: Receiver | null
  readonly #theirProblems = new Map<Task, Problem>()
  #hello: ReturnType<typeof decodeHello> = null
  /** Set if the two sides share no version. The session stays, or the dialler would come back at once. */
  #incompatible: Error | null = null
  #hasVector = false
  #lastContact: number
  /** Rounds of `sync`: the last that this side has asked and got, and that the other side has asked. */
  readonly #rounds = { asked: 0, answered: 0, theirs: 0 }

  constructor (session: Session, parts: ConversationParts) {
    const { replica, site, errors, direction } = parts
    this.session = session
    this.#parts = parts
    this.#lastContact = replica.env.wall()
    this.#line = new Line(session, site, errors, replica.env)
    this.#sender = direction === 'pull' ? null : new Sender(parts, this.#line)
    this.#receiver = direction === 'push' ? null : new Receiver(parts, this.#line)
    session.send(encodeHello({ site: replica.site, direction }))
    this.stopped = Promise.all([this.#sender?.run(), this.#receiver?.run(), this.#answerSyncs()])
  }

  get link (): Omit<Link, 'kind' | 'to'> {
    const { isOver, theirs } = this.#line
    const errors = this.#problems.map(({ error }) => error)
    return {
      site: this.#hello?.site ?? null,
      connected: !isOver,
      lastContact: this.#lastContact,
      vector: this.#hasVector ? theirs.vector : null,
      sends: this.#sends,
      error: this.#incompatible ?? errors.find(isLasting) ?? errors[0] ?? null
    }
  }

  /** Throws a WireError if the other side breaks the protocol. */
  onFrame (body: Uint8Array): void {
    if (this.#line.isOver || this.#incompatible !== null) return
    this.#lastContact = this.#parts.replica.env.wall()
    if (this.#hello === null) this.#onHello(decodeHello(body))
    else for (const message of decodeFrame(body, this.#line.theirs)) this.#onMessage(message, this.#hello)
    this.#line.wake()
  }

  onDrain (): void {
    this.#line.onDrain()
    this.#line.sendWithVector()
    this.#line.wake()
  }

  onChange (): void { this.#line.wake() }

  /** The state of this site was read, or could not be. */
  onRead (error: Error | null): void {
    const line = this.#line
    if (error !== null) return line.fail('read', error)
    line.recover('read')
    this.#recoverIfCaughtUp()
    if (line.isWritable) line.sendWithVector()
    line.wake()
  }

  end (): void { this.#line.end() }

  /** As in `Courier`. Resolves with false if the session ends first. */
  async flush (vector: Vector, signal: AbortSignal): Promise<boolean> {
    const [line, { site }] = [this.#line, this.#parts]
    // These may be over: the call makes both sides try again at once.
    const earlier = new Set(this.#problems)
    const until = async (condition: () => boolean): Promise<boolean> => await line.until(() => {
      if (condition()) return true
      const problem = this.#problems.find(problem => !earlier.has(problem) && isLasting(problem.error))
      const error = this.#incompatible ?? problem?.error
      if (error !== undefined) throw error
      return false
    }, { signal })

    const [round, isRead] = [++this.#rounds.asked, site.refresh()]
    line.send({ type: 'sync', round })
    line.hurry()
    if (!await until(() => this.#rounds.answered >= round && isRead())) return false

    const target = line.theirs.vector
    return await until(() =>
      (!this.#sends || covers(line.theirs.vector, vector)) &&
      // What the other side has lost in a reset() will never come.
      (!this.#receives || covers(site.vector, intersection(target, line.theirs.vector))))
  }

  get #sends (): boolean { return this.#sender !== null && this.#hello?.direction !== 'push' }

  get #receives (): boolean { return this.#receiver !== null && this.#hello?.direction !== 'pull' }

  get #problems (): Problem[] { return [...this.#line.problems.values(), ...this.#theirProblems.values()] }

  #onHello (hello: ReturnType<typeof decodeHello>): void {
    this.#hello = hello
    if (hello !== null) return
    const message = 'The other site speaks only later versions of the exchange: upgrade quorum-level at this site'
    this.#incompatible = reported(this.#parts.errors, new ReplicatorError(codes.upgrade, message)).error
  }

  #onMessage (message: Message, { site, version }: Hello & { version: number }): void {
    const [line, { errors }] = [this.#line, this.#parts]
    switch (message.type) {
      case 'have':
        this.#hasVector = true
        line.version = version
        line.theirs = baseAfter(line.theirs, message)
        this.#parts.replica.observe?.(line.theirs.vector)
        return this.#recoverIfCaughtUp()
      case 'horizon':
        line.theirs = baseAfter(line.theirs, message)
        return
      // It may have asked before it heard that this site only pulls.
      case 'want': return this.#sender?.onWant(message.request, message.resume)
      case 'remainder': return this.#sender?.onRemainder(message.remainder)
      case 'stored': return this.#sender?.onStored()
      case 'stop': return this.#sender?.onStop(message.mayResume)
      case 'delta':
      case 'continuation':
        if (this.#receiver === null) throw new WireError('a delta for a site that only pushes')
        return this.#receiver.onDelta(message.request, message.header, message.type === 'continuation')
      case 'piece': return this.#receiver?.onPiece(message.bytes, message.isLast)
      case 'abort': return this.#receiver?.onAbort(message.request)
      case 'sync':
        this.#rounds.theirs = message.round
        return line.hurry()
      case 'synced':
        if (message.round > this.#rounds.asked) throw new WireError('an answer to no "sync"')
        this.#rounds.answered = message.round
        return
      case 'failed':
        this.#theirProblems.set(message.task, reported(errors, remoteError(site, message)))
        return
      case 'recovered':
        errors.clear(this.#theirProblems.get(message.task)?.error)
        this.#theirProblems.delete(message.task)
        return
      default: return message satisfies never
    }
  }

  /** What could not be imported here may have come another way, and then no delta follows to show that all is well. */
  #recoverIfCaughtUp (): void {
    const line = this.#line
    if (line.problems.has('import') && covers(this.#parts.site.vector, line.theirs.vector)) line.recover('import')
  }

  async #answerSyncs (): Promise<void> {
    const line = this.#line
    for (let answered = 0; await line.until(() => this.#rounds.theirs !== answered);) {
      answered = this.#rounds.theirs
      await line.until(this.#parts.site.refresh())
      line.sendWithVector({ type: 'synced', round: answered })
    }
  }
}
