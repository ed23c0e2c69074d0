import type { ErrorReporter } from '../../../base/error-reporter.ts'
import { codes, ReplicatorError } from '../../../base/errors.ts'
import type { Address, Session } from '../../../net/network.ts'
import { WireError } from '../../../wire/bytes.ts'
import type { Direction, Link } from '../delta-transport.ts'
import type { Vector } from '../model/vector.ts'
import { covers, intersection } from '../model/vector.ts'
import { SiteChannel } from './site-channel.ts'
import type { Hello, Message, Task } from './messages.ts'
import { baseAfter, decodeFrame, decodeHello, encodeHello } from './messages.ts'
import type { Problem } from './problems.ts'
import { isPermanent, remoteError, reported } from './problems.ts'
import { Receiver } from './receiver.ts'
import type { SenderParts } from './sender.ts'
import { Sender } from './sender.ts'

export interface SiteSessionParts extends SenderParts {
  readonly direction: Direction
  readonly errors: ErrorReporter
}

/** A session with another site's node. Dispatches frames to the sender and receiver, and implements `flush()`. */
export class SiteSession {
  readonly session: Session
  /** The peer's address, for events; null while unknown. */
  address: Address | null = null
  /** Resolves after `end()`, when the replica is not used any more. */
  readonly stopped: Promise<unknown>

  readonly #parts: SiteSessionParts
  readonly #channel: SiteChannel
  readonly #sender: Sender | null
  readonly #receiver: Receiver | null
  readonly #theirProblems = new Map<Task, Problem>()
  #hello: ReturnType<typeof decodeHello> = null
  /** Set if the sides share no protocol version. The session stays open to prevent immediate redialling. */
  #incompatible: Error | null = null
  #lastContact: number
  /** The latest `sync` round requested by this side, answered by the peer, and requested by the peer. */
  readonly #rounds = { asked: 0, answered: 0, theirs: 0 }

  constructor (session: Session, parts: SiteSessionParts) {
    const { replica, site, errors, direction } = parts
    this.session = session
    this.#parts = parts
    this.#lastContact = replica.env.wall()
    this.#channel = new SiteChannel(session, site, errors, replica.env)
    this.#sender = direction === 'pull' ? null : new Sender(parts, this.#channel)
    this.#receiver = direction === 'push' ? null : new Receiver(parts, this.#channel)
    session.send(encodeHello({ site: replica.site, direction }))
    this.stopped = Promise.all([this.#sender?.run(), this.#receiver?.run(), this.#answerSyncs()])
  }

  get link (): Omit<Link, 'kind' | 'to'> {
    const { isClosed, theirs } = this.#channel
    const errors = this.#problems.map(({ error }) => error)
    return {
      site: this.#hello?.site ?? null,
      connected: !isClosed,
      lastContact: this.#lastContact,
      vector: this.#channel.hasVector ? theirs.vector : null,
      sends: this.#sends,
      error: this.#incompatible ?? errors.find(isPermanent) ?? errors[0] ?? null
    }
  }

  /** Throws a WireError if the other side breaks the protocol. */
  onFrame (body: Uint8Array): void {
    if (this.#channel.isClosed || this.#incompatible !== null) return
    this.#lastContact = this.#parts.replica.env.wall()
    if (this.#hello === null) this.#onHello(decodeHello(body))
    else for (const message of decodeFrame(body, this.#channel.theirs)) this.#onMessage(message, this.#hello)
    this.#channel.wake()
  }

  onDrain (): void {
    this.#channel.onDrain()
    this.#channel.sendWithVector()
    this.#channel.wake()
  }

  onChange (): void { this.#channel.wake() }

  /** Called after each attempt to read the local site's summary. */
  onRead (error: Error | null): void {
    const channel = this.#channel
    if (error !== null) return channel.fail('read', error)
    channel.recover('read')
    this.#recoverIfCaughtUp()
    if (channel.isWritable) channel.sendWithVector()
    channel.wake()
  }

  end (): void { this.#channel.end() }

  /** Like `DeltaTransport.flush()`, but returns false if the session ends first. */
  async flush (vector: Vector, signal: AbortSignal): Promise<boolean> {
    const [channel, { site }] = [this.#channel, this.#parts]
    // Ignore earlier errors: a flush makes both sides retry immediately.
    const earlier = new Set(this.#problems)
    const until = async (condition: () => boolean): Promise<boolean> => await channel.until(() => {
      if (condition()) return true
      const problem = this.#problems.find(problem => !earlier.has(problem) && isPermanent(problem.error))
      const error = this.#incompatible ?? problem?.error
      if (error !== undefined) throw error
      return false
    }, { signal })

    const [round, isRead] = [++this.#rounds.asked, site.refresh()]
    channel.send({ type: 'sync', round })
    channel.onFlush()
    if (!await until(() => this.#rounds.answered >= round && isRead())) return false

    const target = channel.theirs.vector
    return await until(() =>
      (!this.#sends || covers(channel.theirs.vector, vector)) &&
      // Do not wait for versions that the peer has lost in a reset().
      (!this.#receives || covers(site.vector, intersection(target, channel.theirs.vector))))
  }

  get #sends (): boolean { return this.#sender !== null && this.#hello?.direction !== 'push' }

  get #receives (): boolean { return this.#receiver !== null && this.#hello?.direction !== 'pull' }

  get #problems (): Problem[] { return [...this.#channel.problems.values(), ...this.#theirProblems.values()] }

  #onHello (hello: ReturnType<typeof decodeHello>): void {
    this.#hello = hello
    if (hello !== null) return
    const message = 'The two sites share no version of the exchange: upgrade quorum-level at the one that is older'
    this.#incompatible = reported(this.#parts.errors, new ReplicatorError(codes.upgrade, message)).error
  }

  #onMessage (message: Message, { site }: Hello): void {
    const [channel, { errors }] = [this.#channel, this.#parts]
    switch (message.type) {
      case 'have':
        channel.hasVector = true
        channel.theirs = baseAfter(channel.theirs, message)
        this.#parts.replica.observe?.(channel.theirs.vector)
        return this.#recoverIfCaughtUp()
      case 'horizon':
        channel.theirs = baseAfter(channel.theirs, message)
        return
      // The peer may ask before it learns that this site is pull-only.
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
        return channel.onFlush()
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

  /** Clears an import error if the data arrived by another route, since no delta would follow to clear it. */
  #recoverIfCaughtUp (): void {
    const channel = this.#channel
    if (channel.problems.has('import') && covers(this.#parts.site.vector, channel.theirs.vector)) {
      channel.recover('import')
    }
  }

  async #answerSyncs (): Promise<void> {
    const channel = this.#channel
    for (let answered = 0; await channel.until(() => this.#rounds.theirs !== answered);) {
      answered = this.#rounds.theirs
      await channel.until(this.#parts.site.refresh())
      channel.sendWithVector({ type: 'synced', round: answered })
    }
  }
}
