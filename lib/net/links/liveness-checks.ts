import type { Environment, Timer } from '../../base/env.ts'
import type { Link } from './link.ts'

/** A start that has been silent for this long gives way to a later one. Heartbeats come several times as often. */
const SILENCE_MS = 400
/** The least time that it has for its answer, however long it was silent before. */
const ANSWER_MS = 150

interface LivenessCheck {
  readonly link: Link
  readonly onOutcome: (hasAnswered: boolean) => void
  timer: Timer | null
}

/**
 * Finds out whether a connected peer still runs, when a later start with its id appears. Only the reply to a new ping
 * proves that: other frames may have been sent before a crash, so they only extend the wait.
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
      // After this process was busy, the answer may be there and still to be read.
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
