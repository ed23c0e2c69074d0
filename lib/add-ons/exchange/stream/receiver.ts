import { fixedLimits } from '../../../config/limits.ts'
import { WireError } from '../../../wire/bytes.ts'
import type { Replica } from '../delta-transport.ts'
import type { Header, HeaderBase, Remainder } from '../model/delta.ts'
import { damagedError, decodeHeader } from '../model/delta.ts'
import type { SiteChannel } from './site-channel.ts'
import type { DeltaOutcome } from './pacing.ts'
import { costOf, retryPlanOf } from './pacing.ts'
import { asError, isRefusal } from './problems.ts'
import type { SiteState } from './site-state.ts'

/** A request for a delta, and the response so far. */
interface Request {
  readonly number: number
  /** The continuation requested; reset to null if the answer is a new delta. */
  remainder: Remainder | null
  /** The encoded header, and the base vectors needed to decode it. */
  header: { readonly bytes: Uint8Array, readonly base: HeaderBase } | null
  /** Pieces not yet stored, oldest first. */
  readonly pieces: Array<{ readonly bytes: Uint8Array, readonly isLast: boolean }>
  /** The bytes passed to the replica so far. */
  bytes: number
  isAborted: boolean
}

/** Requests deltas one at a time, and passes their pieces to the replica. */
export class Receiver {
  readonly #replica: Replica
  readonly #site: SiteState
  readonly #channel: SiteChannel
  #requestCount = 0
  /** Null between requests, when late pieces are dropped. */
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

  /** Resolves once the channel has closed and the replica is no longer used. */
  async run (): Promise<void> {
    const [channel, site] = [this.#channel, this.#site]
    let last: DeltaOutcome | null = null
    let repeats = 0
    // An applied delta's header has already updated the vector, so skip the refresh.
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

  /** Waits for the peer's vector, and finds an interrupted delta that it can continue. */
  async #remainder (): Promise<Remainder | null> {
    const channel = this.#channel
    // Send our vector first, since the peer may be waiting for it too.
    channel.sendWithVector()
    if (!await channel.until(() => channel.hasVector)) return null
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
      // Do not clear a refusal, which may concern a later piece.
      if (problem !== undefined && !isRefusal(problem.error)) channel.recover('import')
      channel.send({ type: 'stored' })
    }
    return 'aborted'
  }

  #fail (error: Error): DeltaOutcome {
    this.#channel.fail('import', error)
    return isRefusal(error) ? 'refused' : 'failed'
  }

  /** Waits until the blocking delta leaves the inbox or, if it already has, until the vector changes. */
  async #awaitInbox (timeoutMs: number, flushCount: number): Promise<void> {
    const [channel, site] = [this.#channel, this.#site]
    if (!await channel.until(site.refresh())) return
    const [id, { vector }] = [site.inbox?.id, site]
    await channel.pause(timeoutMs, flushCount, () => id === undefined ? site.vector !== vector : site.inbox?.id !== id)
  }
}
