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

  /** Resolves with null at the timeout, or when the peer is gone or not fit, as with a disk that hangs. */
  async call (peer: MemberId, request: Request, timeoutMs?: number): Promise<Answer | null> {
    const core = this.#host.core()
    // A peer may still answer an earlier start of this node, so each start has its own ids.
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

  /** Call it after each step of the core: a session may have ended. */
  observe (): void { this.#changed.check() }
}
