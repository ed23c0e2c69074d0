import type { Environment, Timer } from '../../base/env.ts'
import type { Link } from './link.ts'

/** After this much silence, a newer incarnation replaces the connected one. This spans several heartbeats. */
const SILENCE_MS = 400
/** The minimum wait for the ping's reply, regardless of earlier silence. */
const ANSWER_MS = 150

interface LivenessCheck {
  readonly link: Link
  readonly onOutcome: (hasAnswered: boolean) => void
  timer: Timer | null
}

/**
 * Checks whether a connected peer still runs when a newer incarnation with its id appears. Only the reply to a new ping
 * proves that: other frames may predate a crash, so they only extend the wait.
 */
export class LivenessChecks {
  readonly #env: Environment
  readonly #open = new Set<LivenessCheck>()

  constructor (env: Environment) {
    this.#env = env
  }

  /** Calls `onOutcome` once, in a later turn. */
  begin (link: Link, onOutcome: (hasAnswered: boolean) => void): void {
    const challenge: LivenessCheck = { link, onOutcome, timer: null }
    this.#open.add(challenge)
    this.#wait(challenge, ANSWER_MS)
    link.session.ping?.(() => { this.#end(challenge, true) })
  }

  onClose (link: Link): void {
    for (const challenge of this.#open) if (challenge.link === link) this.#end(challenge, false)
  }

  #wait (challenge: LivenessCheck, ms: number): void {
    const { link } = challenge
    const { partial } = link.session
    challenge.timer = this.#env.setTimer(() => {
      // After an event loop stall, the reply may still be unread.
      this.#env.nextTurn(() => {
        if (!this.#open.has(challenge)) return
        const silentMs = link.session.partial === partial ? link.trafficAt(this.#env.now()).heardMs : 0
        if (silentMs >= SILENCE_MS) this.#end(challenge, false)
        else this.#wait(challenge, SILENCE_MS - silentMs)
      })
    }, ms)
  }

  #end (challenge: LivenessCheck, hasAnswered: boolean): void {
    if (!this.#open.delete(challenge)) return
    challenge.timer?.cancel()
    this.#env.nextTurn(() => { challenge.onOutcome(hasAnswered) })
  }
}
