import { fixedLimits } from '../../../config/limits.ts'
import { WireError } from '../../../wire/bytes.ts'
import type { Replica } from '../delta-transport.ts'
import type { Header, HeaderBase, Remainder } from '../model/delta.ts'
import { damagedError, decodeHeader } from '../model/delta.ts'
import type { SiteChannel } from './site-channel.ts'
import { CONTINUING_VERSION } from './messages.ts'
import type { DeltaOutcome } from './pacing.ts'
import { costOf, retryPlanOf } from './pacing.ts'
import { asError, isRefusal } from './problems.ts'
import type { SiteState } from './site-state.ts'

/** One `want`, and what has arrived for it. */
interface Request {
  readonly number: number
  /** What it has offered to have continued; null again if the answer is a new delta. */
  remainder: Remainder | null
  /** With the vectors that were its base when it arrived. */
  header: { readonly bytes: Uint8Array, readonly base: HeaderBase } | null
  /** Not stored yet, oldest first. */
  readonly pieces: Array<{ readonly bytes: Uint8Array, readonly isLast: boolean }>
  /** Of the pieces that were given to the replica. */
  bytes: number
  isAborted: boolean
}

/** Asks the other side for one delta after the other, and gives their pieces to the replica. */
export class Receiver {
  readonly #replica: Replica
  readonly #site: SiteState
  readonly #channel: SiteChannel
  #requestCount = 0
  /** Null between requests: pieces that were under way then are dropped. */
  #request: Request | null = null

  constructor ({ replica, site }: { replica: Replica, site: SiteState }, channel: SiteChannel) {
    this.#replica = replica
    this.#site = site
    this.#channel = channel
  }

  onDelta (number: number, bytes: Uint8Array, isContinuation: boolean): void {
    const request = this.#request
    if (request?.number !== number || request.header !== null || (isContinuation && request.remainder === null)) {
      throw new WireError('a delta that was not asked for')
    }
    if (!isContinuation) request.remainder = null
    request.header = { bytes, base: this.#channel.theirs }
  }

  onPiece (bytes: Uint8Array, isLast: boolean): void {
    const request = this.#request
    if (request === null || request.header === null) return
    const waiting = request.pieces.reduce((sum, piece) => sum + costOf(piece.bytes), 0)
    if (waiting >= fixedLimits.exchangeWindowBytes.value) throw new WireError('more pieces than the window')
    request.pieces.push({ bytes, isLast })
  }

  onAbort (number: number): void {
    if (this.#request?.number === number) this.#request.isAborted = true
  }

  /** Resolves when the line has ended, and the replica is not used any more. */
  async run (): Promise<void> {
    const [channel, site] = [this.#channel, this.#site]
    let last: DeltaOutcome | null = null
    let repeats = 0
    // After a delta that was applied, its header says all that is new.
    while (last === 'applied' ? !channel.isClosed : await channel.until(site.refresh())) {
      const mayContinue = last !== 'applied' && this.#replica.hasInterrupted === true
      const remainder = mayContinue ? await this.#remainder() : null
      const request = this.#ask(last === 'applied' ? null : site.inbox, remainder)
      await channel.until(() => request.header !== null || request.isAborted)
      const { flushCount } = channel
      const outcome = await this.#receiveDelta(request).catch(thrown => this.#fail(asError(thrown)))
      this.#request = null
      repeats = outcome === last ? repeats + 1 : 0
      last = outcome
      if (outcome === 'applied') continue

      const { pauseMs, mayResume } = retryPlanOf(outcome, repeats, request.bytes)
      channel.sendWithVector({ type: 'stop', mayResume })
      if (outcome === 'busy') await this.#awaitInbox(pauseMs, flushCount)
      else await channel.pause(pauseMs, flushCount)
    }
  }

  /** Which one the other side can continue depends on its vector. */
  async #remainder (): Promise<Remainder | null> {
    const channel = this.#channel
    // The other side may be waiting in the same way.
    channel.sendWithVector()
    if (!await channel.until(() => channel.version > 0) || channel.version < CONTINUING_VERSION) return null
    return await this.#replica.remainder?.(channel.theirs.vector).catch((thrown: unknown) => {
      this.#fail(asError(thrown))
      return null
    }) ?? null
  }

  #ask (resume: SiteState['inbox'], remainder: Remainder | null): Request {
    const request = { number: ++this.#requestCount, remainder, header: null, pieces: [], bytes: 0, isAborted: false }
    this.#request = request
    const offer = remainder === null ? [] : [{ type: 'remainder', remainder } as const]
    this.#channel.sendWithVector(...offer, { type: 'want', request: request.number, resume })
    return request
  }

  async #receiveDelta (request: Request): Promise<DeltaOutcome> {
    const channel = this.#channel
    let header: Header | undefined
    while (await channel.until(() => request.pieces.length > 0 || request.isAborted)) {
      const [piece] = request.pieces
      if (piece === undefined || request.header === null) break
      header ??= decodeHeader(request.header.bytes, request.header.base)
      request.bytes += piece.bytes.length
      const receipt = await this.#replica.receive(header, piece.bytes, request.remainder ?? undefined)
      request.pieces.shift()

      if (receipt === 'applied' || receipt === 'known') {
        this.#site.learn(header.vector)
        channel.recover('import')
        channel.wake()
      }
      if (receipt !== 'stored') return receipt
      if (piece.isLast) throw damagedError('it ends before its last piece')
      const problem = channel.problems.get('import')
      // A refusal may be for a later piece.
      if (problem !== undefined && !isRefusal(problem.error)) channel.recover('import')
      channel.send({ type: 'stored' })
    }
    return 'aborted'
  }

  #fail (error: Error): DeltaOutcome {
    this.#channel.fail('import', error)
    return isRefusal(error) ? 'refused' : 'failed'
  }

  /** Waits until the delta that is in the way has left the inbox. If none is there, it has just left. */
  async #awaitInbox (timeoutMs: number, flushCount: number): Promise<void> {
    const [channel, site] = [this.#channel, this.#site]
    if (!await channel.until(site.refresh())) return
    const [id, { vector }] = [site.inbox?.id, site]
    await channel.pause(timeoutMs, flushCount, () => id === undefined ? site.vector !== vector : site.inbox?.id !== id)
  }
}
