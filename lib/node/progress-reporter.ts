import type { Progress } from '../core/catch-up/catch-up.ts'
import type { Core } from '../core/core.ts'
import type { PeerStatusSource } from './describe.ts'
import { describeProgress } from './describe.ts'
import type { NodeEvents } from './node-events.ts'
import { TransferRestarts } from './transfer-restarts.ts'

const PROGRESS_LOG_MS = 10_000

/** Reports how far a node has caught up: each change as an event, and long work and restarted transfers in the log. */
export class ProgressReporter {
  readonly #events: NodeEvents
  readonly #peers: PeerStatusSource
  readonly #restarts = new TransferRestarts()
  #last: Progress | null = null
  /** When progress is next logged; null if there is none. */
  #logDueAt: number | null = null

  constructor (events: NodeEvents, peers: PeerStatusSource) {
    this.#events = events
    this.#peers = peers
  }

  observe (core: Core, progress: Progress | null): void {
    const before = this.#last
    this.#last = progress
    if (progress !== null && JSON.stringify(progress) !== JSON.stringify(before)) this.#events.onSync(progress)
    const warning = this.#restarts.observe(core, this.#peers)
    if (warning !== null) this.#events.onTransferRestart(warning)
  }

  /** Logs a transfer or a digest once per `PROGRESS_LOG_MS`. `scanned` says how much data the digest has read. */
  log (core: Core | null, scanned: string | undefined, now: number): void {
    const text = describeProgress(core, this.#peers, scanned)
    if (text === '') this.#logDueAt = null
    else if (now >= (this.#logDueAt ??= now + PROGRESS_LOG_MS)) {
      this.#logDueAt = now + PROGRESS_LOG_MS
      this.#events.onProgress(text)
    }
  }
}
