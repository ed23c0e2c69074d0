import { WireError } from '../../../wire/bytes.ts'
import type { Replica, Standing } from '../courier.ts'
import type { Header, Remainder } from '../model/delta.ts'
import { encodeHeader, isFull, PIECE_BYTES } from '../model/delta.ts'
import type { Vector } from '../model/vector.ts'
import { countBeyond, covers } from '../model/vector.ts'
import type { Line } from './line.ts'
import type { Message } from './messages.ts'
import { costOf, isWindowOpen, retryMs } from './pacing.ts'
import { asError, isRefusal } from './problems.ts'
import type { Shelf, Transfer } from './shelf.ts'
import type { SiteState } from './site-state.ts'
import type { Semaphore } from '../../../base/semaphore.ts'

/** A delta of no more writes needs no turn, so first copies over slow lines do not hold up live writes. */
const LIVE_WRITES_MAX = 64

export interface SenderParts {
  readonly replica: Replica
  readonly site: SiteState
  readonly shelf: Shelf
  readonly turns: Semaphore
}

/** One `want`, and what the receiver has said about its delta. */
interface Request {
  readonly number: number
  readonly resume: Standing['inbox']
  readonly remainder: Remainder | null
  /** The answer is the next segment of the remainder. */
  isContinuation: boolean
  /** The costs of the pieces that are not acknowledged, oldest first. */
  readonly unacknowledged: number[]
  acknowledgements: number
  /** Null while the receiver takes pieces. */
  stop: { readonly mayResume: boolean } | null
}

/** Answers each request of the other side with one delta, as soon as there is one. */
export class Sender {
  readonly #parts: SenderParts
  readonly #line: Line
  readonly #wake = (): void => { this.#line.wake() }
  #request: Request | null = null
  /** For the next `want`. */
  #remainder: Remainder | null = null
  /** While the replica has this revision, a receiver with this vector lacks nothing. */
  #exported: { readonly revision: number, readonly vector: Vector } | null = null
  /** The delta that this line has parked last. */
  #parked: string | null = null

  constructor (parts: SenderParts, line: Line) {
    this.#parts = parts
    this.#line = line
  }

  onRemainder (remainder: Remainder): void { this.#remainder = remainder }

  onWant (number: number, resume: Standing['inbox']): void {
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

  /** Resolves when the line has ended, and the replica is not used any more. */
  async run (): Promise<void> {
    const line = this.#line
    let served: Request | null = null
    for (let failures = 0; await line.until(() => this.#request !== served);) {
      const request: Request = served = this.#request as Request
      const { hurries } = line
      try {
        await this.#serve(request)
        failures = 0
      } catch (thrown) {
        const error = asError(thrown)
        this.#exported = null
        line.fail('export', error)
        await line.pause(retryMs(isRefusal(error), failures++), hurries)
        line.send({ type: 'abort', request: request.number })
      }
    }
  }

  async #serve (request: Request): Promise<void> {
    const { replica, shelf } = this.#parts
    const { resume } = request
    if (this.#parked !== null && this.#parked !== resume?.id) shelf.drop(this.#parked)
    this.#parked = null

    if (resume !== null) {
      // Another node of that site gets it, or a connection that is dead and not known to be.
      if (shelf.isSending(resume.id, this.#wake)) {
        await this.#until(request, () => !shelf.isSending(resume.id, this.#wake))
        return this.#line.send({ type: 'abort', request: request.number })
      }
      const transfer = shelf.take(resume.id)
      if (transfer !== null && resume.pieces <= transfer.resumeMax) {
        return await this.#send(request, transfer, resume.pieces)
      }
      if (transfer !== null) shelf.release(transfer, false)
    }
    const segment = request.remainder && await replica.exportRemainder?.(request.remainder)
    request.isContinuation = segment != null
    const transfer = segment == null ? await this.#export(request) : shelf.add(segment)
    if (transfer !== null) await this.#send(request, transfer, 0)
  }

  /** Waits until the receiver lacks something. Null if the request ends first. */
  async #export (request: Request): Promise<Transfer | null> {
    const { replica, shelf } = this.#parts
    const line = this.#line
    const mayHaveNews = (): boolean =>
      this.#exported?.revision !== replica.revision || !covers(line.theirs.vector, this.#exported.vector)

    while (await this.#until(request, () => line.isWritable && mayHaveNews())) {
      const [{ revision }, since] = [replica, line.theirs.vector]
      const outgoing = await replica.export(since)
      this.#exported = { revision, vector: outgoing?.header.vector ?? since }
      if (outgoing !== null) {
        const transfer = shelf.add(outgoing)
        // The receiver may have told of the same writes meanwhile, or have sent them here itself.
        if (!covers(line.theirs.vector, outgoing.header.vector)) return transfer
        shelf.release(transfer, false)
      }
      line.recover('export')
    }
    return null
  }

  async #send (request: Request, transfer: Transfer, first: number): Promise<void> {
    const { header } = transfer.outgoing
    const isLive = !isFull(header) && countBeyond(header.vector, header.since) <= LIVE_WRITES_MAX
    const hasRoom = (): boolean => this.#line.isWritable &&
      isWindowOpen(request.unacknowledged.reduce((sum, cost) => sum + cost, 0), request.acknowledgements)
    let mayResume = false
    try {
      for (let number = first, isLast = false; !isLast && await this.#until(request, hasRoom); number++) {
        const send = async (): Promise<void> => {
          isLast = await this.#sendPiece(request, transfer, number, number === first)
        }
        await (isLive && number === 0 ? send() : this.#inTurn(request, send))
      }
      // A delta of one piece is not worth its snapshot.
      if (transfer.resumeMax === 0) return
      await this.#until(request, () => false)
      mayResume = request.stop?.mayResume ?? true
      if (mayResume) this.#parked = header.id
    } finally {
      this.#parts.shelf.release(transfer, mayResume)
    }
  }

  /** Holds a turn until the transport has taken what `send` gives it. */
  async #inTurn (request: Request, send: () => Promise<void>): Promise<void> {
    let isDue = false
    const end = this.#parts.turns.ask(() => {
      isDue = true
      this.#line.wake()
    })
    try {
      if (await this.#until(request, () => isDue)) await send()
      await this.#until(request, () => this.#line.isWritable)
    } finally {
      end()
    }
  }

  /** Returns whether it was the last. */
  async #sendPiece (request: Request, transfer: Transfer, number: number, isFirst: boolean): Promise<boolean> {
    const line = this.#line
    const { bytes, isLast } = await transfer.outgoing.piece(number)
    transfer.resumeMax = Math.max(transfer.resumeMax, isLast ? number : number + 1)
    if (request.stop !== null) return isLast

    const problem = line.problems.get('export')
    // A refusal may be for a later piece.
    if (problem !== undefined && (isLast || !isRefusal(problem.error))) line.recover('export')
    request.unacknowledged.push(costOf(bytes))
    const piece: Message = { type: 'piece', isLast, bytes }
    if (!isFirst) {
      line.send(piece)
    } else if (bytes.length <= PIECE_BYTES) {
      line.sendWithVector(...this.#opening(request, transfer.outgoing.header), piece)
    } else {
      // The largest header and the largest piece do not fit into one frame.
      line.sendWithVector(...this.#opening(request, transfer.outgoing.header))
      line.send(piece)
    }
    return isLast
  }

  /** The messages that begin a delta. They must follow the site's vector, which is the base of the header. */
  #opening (request: Request, header: Header): Message[] {
    const { site } = this.#parts
    const { horizon } = header
    site.learn(header.vector)
    const bytes = encodeHeader(header, { vector: site.vector, horizon })
    const type = request.isContinuation ? 'continuation' : 'delta'
    const delta: Message = { type, request: request.number, header: bytes }
    return horizon === this.#line.told.horizon ? [delta] : [{ type: 'horizon', vector: horizon }, delta]
  }

  /** Resolves with false if the request or the line ends first. */
  async #until (request: Request, condition: () => boolean): Promise<boolean> {
    return await this.#line.until(() => request.stop !== null || condition()) && request.stop === null
  }
}
