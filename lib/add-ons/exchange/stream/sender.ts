import { WireError } from '../../../wire/bytes.ts'
import type { Replica, SiteSummary } from '../delta-transport.ts'
import type { Header, Remainder } from '../model/delta.ts'
import { encodeHeader, isFull, PIECE_BYTES } from '../model/delta.ts'
import type { Vector } from '../model/vector.ts'
import { countBeyond, covers } from '../model/vector.ts'
import type { SiteChannel } from './site-channel.ts'
import type { Message } from './messages.ts'
import { costOf, isWindowOpen, retryMs } from './pacing.ts'
import { asError, isRefusal } from './problems.ts'
import type { OpenTransfers, Transfer } from './open-transfers.ts'
import type { SiteState } from './site-state.ts'
import type { Semaphore } from '../../../base/semaphore.ts'

/** Deltas of at most this many writes start without a permit, so slow initial syncs do not delay fresh writes. */
const LIVE_WRITES_MAX = 64

export interface SenderParts {
  readonly replica: Replica
  readonly site: SiteState
  readonly transfers: OpenTransfers
  readonly permits: Semaphore
}

/** A peer's request for a delta, and its flow-control state. */
interface Request {
  readonly number: number
  readonly resume: SiteSummary['inbox']
  readonly remainder: Remainder | null
  /** Whether the answer continues `remainder`. */
  isContinuation: boolean
  /** The costs of the pieces that are not acknowledged, oldest first. */
  readonly unacknowledged: number[]
  acknowledgements: number
  /** Set once the receiver wants no more pieces. */
  stop: { readonly mayResume: boolean } | null
}

/** Answers each request with one delta, as soon as the peer lacks something. */
export class Sender {
  readonly #parts: SenderParts
  readonly #channel: SiteChannel
  readonly #wake = (): void => { this.#channel.wake() }
  #request: Request | null = null
  /** The content of the last `remainder` message, kept for the `want` message that follows it. */
  #remainder: Remainder | null = null
  /** The result of the last export. Until the revision changes, a peer that covers this vector needs no new export. */
  #exported: { readonly revision: number, readonly vector: Vector } | null = null
  /** The id of the delta that this sender last kept open for resuming. */
  #parked: string | null = null

  constructor (parts: SenderParts, channel: SiteChannel) {
    this.#parts = parts
    this.#channel = channel
  }

  onRemainder (remainder: Remainder): void { this.#remainder = remainder }

  onWant (number: number, resume: SiteSummary['inbox']): void {
    this.onStop(false)
    const remainder = this.#remainder
    this.#remainder = null
    this.#request =
      { number, resume, remainder, isContinuation: false, unacknowledged: [], acknowledgements: 0, stop: null }
  }

  onStored (): void {
    if (this.#request?.unacknowledged.shift() === undefined) throw new WireError('a receipt for no piece')
    this.#request.acknowledgements++
  }

  onStop (mayResume: boolean): void {
    if (this.#request !== null) this.#request.stop ??= { mayResume }
  }

  /** Resolves once the channel has closed and the replica is no longer used. */
  async run (): Promise<void> {
    const channel = this.#channel
    let served: Request | null = null
    for (let failures = 0; await channel.until(() => this.#request !== served);) {
      const request: Request = served = this.#request as Request
      const { flushCount } = channel
      try {
        await this.#serve(request)
        failures = 0
      } catch (thrown) {
        const error = asError(thrown)
        this.#exported = null
        channel.fail('export', error)
        await channel.pause(retryMs(isRefusal(error), failures++), flushCount)
        channel.send({ type: 'abort', request: request.number })
      }
    }
  }

  async #serve (request: Request): Promise<void> {
    const { replica, transfers } = this.#parts
    const { resume } = request
    if (this.#parked !== null && this.#parked !== resume?.id) transfers.drop(this.#parked)
    this.#parked = null

    if (resume !== null) {
      // The delta is being sent to another node of that site, or over an undetected dead connection.
      if (transfers.isSending(resume.id, this.#wake)) {
        await this.#until(request, () => !transfers.isSending(resume.id, this.#wake))
        return this.#channel.send({ type: 'abort', request: request.number })
      }
      const transfer = transfers.take(resume.id)
      if (transfer !== null && resume.pieces <= transfer.resumeMax) {
        return await this.#send(request, transfer, resume.pieces)
      }
      if (transfer !== null) transfers.release(transfer, false)
    }
    const segment = request.remainder && await replica.exportRemainder?.(request.remainder)
    request.isContinuation = segment != null
    const transfer = segment == null ? await this.#export(request) : transfers.add(segment)
    if (transfer !== null) await this.#send(request, transfer, 0)
  }

  /** Waits until the receiver lacks something. Null if the request ends first. */
  async #export (request: Request): Promise<Transfer | null> {
    const { replica, transfers } = this.#parts
    const channel = this.#channel
    const mayHaveNews = (): boolean =>
      this.#exported?.revision !== replica.revision || !covers(channel.theirs.vector, this.#exported.vector)

    while (await this.#until(request, () => channel.isWritable && mayHaveNews())) {
      const [{ revision }, since] = [replica, channel.theirs.vector]
      const outgoing = await replica.export(since)
      this.#exported = { revision, vector: outgoing?.header.vector ?? since }
      if (outgoing !== null) {
        const transfer = transfers.add(outgoing)
        // The receiver's vector may have caught up during the export.
        if (!covers(channel.theirs.vector, outgoing.header.vector)) return transfer
        transfers.release(transfer, false)
      }
      channel.recover('export')
    }
    return null
  }

  async #send (request: Request, transfer: Transfer, first: number): Promise<void> {
    const { header } = transfer.outgoing
    const isLive = !isFull(header) && countBeyond(header.vector, header.since) <= LIVE_WRITES_MAX
    const hasRoom = (): boolean => this.#channel.isWritable &&
      isWindowOpen(request.unacknowledged.reduce((sum, cost) => sum + cost, 0), request.acknowledgements)
    let mayResume = false
    try {
      for (let number = first, isLast = false; !isLast && await this.#until(request, hasRoom); number++) {
        const send = async (): Promise<void> => {
          isLast = await this.#sendPiece(request, transfer, number, number === first)
        }
        await (isLive && number === 0 ? send() : this.#withPermit(request, send))
      }
      // A one-piece delta is not worth holding a snapshot for resuming.
      if (transfer.resumeMax === 0) return
      await this.#until(request, () => false)
      mayResume = request.stop?.mayResume ?? true
      if (mayResume) this.#parked = header.id
    } finally {
      this.#parts.transfers.release(transfer, mayResume)
    }
  }

  /** Runs `send`, holding a permit until the connection has drained. */
  async #withPermit (request: Request, send: () => Promise<void>): Promise<void> {
    let isDue = false
    const end = this.#parts.permits.acquire(() => {
      isDue = true
      this.#channel.wake()
    })
    try {
      if (await this.#until(request, () => isDue)) await send()
      await this.#until(request, () => this.#channel.isWritable)
    } finally {
      end()
    }
  }

  /** Returns whether the piece was the last. */
  async #sendPiece (request: Request, transfer: Transfer, number: number, isFirst: boolean): Promise<boolean> {
    const channel = this.#channel
    const { bytes, isLast } = await transfer.outgoing.piece(number)
    transfer.resumeMax = Math.max(transfer.resumeMax, isLast ? number : number + 1)
    if (request.stop !== null) return isLast

    const problem = channel.problems.get('export')
    // A refusal may concern a later piece, so only the last piece clears it.
    if (problem !== undefined && (isLast || !isRefusal(problem.error))) channel.recover('export')
    request.unacknowledged.push(costOf(bytes))
    const piece: Message = { type: 'piece', isLast, bytes }
    if (!isFirst) {
      channel.send(piece)
    } else if (bytes.length <= PIECE_BYTES) {
      channel.sendWithVector(...this.#headerMessages(request, transfer.outgoing.header), piece)
    } else {
      // The largest header and the largest piece do not fit into one frame.
      channel.sendWithVector(...this.#headerMessages(request, transfer.outgoing.header))
      channel.send(piece)
    }
    return isLast
  }

  /** Builds a delta's opening messages. They must follow the site's vector, against which the header is encoded. */
  #headerMessages (request: Request, header: Header): Message[] {
    const { site } = this.#parts
    const { horizon } = header
    site.learn(header.vector)
    const bytes = encodeHeader(header, { vector: site.vector, horizon })
    const type = request.isContinuation ? 'continuation' : 'delta'
    const delta: Message = { type, request: request.number, header: bytes }
    return horizon === this.#channel.announced.horizon ? [delta] : [{ type: 'horizon', vector: horizon }, delta]
  }

  /** Returns false if the request or the channel ends first. */
  async #until (request: Request, condition: () => boolean): Promise<boolean> {
    return await this.#channel.until(() => request.stop !== null || condition()) && request.stop === null
  }
}
