import { Conditions } from '../../base/wait.ts'
import type { MemberId } from '../../core/model/entry.ts'
import type { ScrubMessage } from '../../wire/scrub-messages.ts'
import type { ScrubHost } from './host.ts'

type Request =
  | Omit<Extract<ScrubMessage, { type: 'compare' }>, 'id'>
  | Omit<Extract<ScrubMessage, { type: 'check' }>, 'id'>
type Answer = Extract<ScrubMessage, { type: 'compared' | 'checked' }>

/** Matches the requests of a scrubber with the answers of its peers. */
export class ScrubCalls {
  readonly #host: ScrubHost
  readonly #ended: AbortSignal
  readonly #open = new Map<number, { readonly peer: MemberId, answer: Answer | null }>()
  readonly #changed: Conditions
  #lastId = 0

  constructor (host: ScrubHost, ended: AbortSignal) {
    this.#host = host
    this.#ended = ended
    this.#changed = new Conditions(host.env)
  }

  /** Sends a request. Resolves with null on timeout, or if the peer disconnects or reports itself unhealthy. */
  async call (peer: MemberId, request: Request, timeoutMs?: number): Promise<Answer | null> {
    const core = this.#host.core()
    // Ids include the incarnation, because answers to an earlier one may still arrive.
    const id = ((core?.start ?? 0) % 2 ** 20) * 2 ** 32 + (++this.#lastId % 2 ** 32)
    const call = { peer, answer: null as Answer | null }
    this.#open.set(id, call)
    try {
      this.#host.send(peer, { ...request, id })
      const isOver = (): boolean =>
        call.answer !== null || core?.isUp(peer) !== true || core.agreement.statusOf(peer)?.fit === false
      await this.#changed.until(isOver, { timeoutMs, signal: this.#ended })
      return call.answer
    } finally {
      this.#open.delete(id)
    }
  }

  onAnswer (from: MemberId, answer: Answer): void {
    const call = this.#open.get(answer.id)
    if (call?.peer !== from) return
    call.answer = answer
    this.#changed.check()
  }

  /** Ends the calls to lost peers. Call it after each core step. */
  observe (): void { this.#changed.check() }
}
