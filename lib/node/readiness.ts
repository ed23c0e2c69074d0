import type { Core } from '../core/core.ts'
import { holders, isQuorum } from '../core/model/view.ts'
import type { Environment, Timer } from '../base/env.ts'

/**
 * Members join, and the coordination changes hands, in less than this. Writes wait meanwhile, and no event is needed.
 */
const MOMENT_MS = 1000

/**
 * Tells when a node becomes ready, and when it is not ready any more: at once where it stops, or too few members are
 * connected; else only if it lasts.
 */
export class Readiness {
  readonly #env: Environment
  readonly #momentMs: number
  readonly #tell: (ready: boolean) => void
  #told = false
  #timer: Timer | null = null

  constructor (env: Environment, failureTimeoutMs: number, tell: (ready: boolean) => void) {
    this.#env = env
    this.#momentMs = Math.min(MOMENT_MS, failureTimeoutMs)
    this.#tell = tell
  }

  get told (): boolean { return this.#told }

  /** `core`: null where the node stops. */
  update (ready: boolean, core: Standing | null): void {
    if (ready === this.#told) this.#cancel()
    else if (ready || core === null || !areEnough(core)) this.#change(ready)
    else this.#timer ??= this.#env.setTimer(() => { this.#change(false) }, this.#momentMs)
  }

  #change (ready: boolean): void {
    this.#cancel()
    this.#told = ready
    this.#tell(ready)
  }

  #cancel (): void {
    this.#timer?.cancel()
    this.#timer = null
  }
}

type Standing = Pick<Core, 'self' | 'knownView' | 'connected' | 'minConsensus' | 'observes'>

/** With those that are connected, this node can be ready again. */
export function areEnough ({ self, knownView, connected, minConsensus, observes }: Standing): boolean {
  if (knownView === null || observes) return connected.length > 0
  return (
    isQuorum([self, ...connected], knownView, true) &&
    holders(knownView).filter(id => id !== self && connected.includes(id)).length >= minConsensus
  )
}
