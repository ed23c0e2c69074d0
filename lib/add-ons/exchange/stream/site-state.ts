import { Conditions } from '../../../base/wait.ts'
import type { Replica, SiteSummary } from '../delta-transport.ts'
import type { Vector } from '../model/vector.ts'
import { covers, EMPTY, union } from '../model/vector.ts'
import { retryMs } from './pacing.ts'
import { asError } from './problems.ts'

/** The delay between a change and rereading the summary. Deltas are not delayed. */
const REFRESH_DELAY_MS = 200

export interface SiteEvents {
  /** Whether any connection exists. Otherwise the summary is not read. */
  isNeeded (): boolean
  /** The replica's revision has changed. */
  onChange (): void
  /** Called after each attempt to read the summary. */
  onRead (error: Error | null): void
}

/** Caches the local site's summary, so that all connections share one watcher and one `summary()` call. */
export class SiteState {
  /** The site's cached version vector. It may lag or, after a `reset()`, be ahead until the next read. */
  vector: Vector = EMPTY
  inbox: SiteSummary['inbox'] = null
  readonly stopped: Promise<unknown>

  readonly #replica: Replica
  readonly #events: SiteEvents
  readonly #signal: AbortSignal
  readonly #waits: Conditions
  #asked = 0
  #read = 0
  #isDirty = false
  /** The vectors passed to `learn()` since the last read began. */
  #learned: Vector = EMPTY

  constructor (replica: Replica, signal: AbortSignal, events: SiteEvents) {
    this.#replica = replica
    this.#events = events
    this.#signal = signal
    this.#waits = new Conditions(replica.env)
    signal.addEventListener('abort', () => { this.#waits.check() })
    this.stopped = Promise.all([this.#watch(), this.#keepReading()])
  }

  /** Asks for a read that begins after this call. Returns a test for whether it is done. */
  refresh (): () => boolean {
    const ticket = ++this.#asked
    this.#waits.check()
    return () => this.#read >= ticket
  }

  /** Advances the cached vector from a sent or applied header, which saves a read per write. */
  learn (vector: Vector): void {
    this.#learned = covers(vector, this.#learned) ? vector : union(this.#learned, vector)
    if (covers(this.vector, vector)) return
    this.vector = covers(vector, this.vector) ? vector : union(this.vector, vector)
    this.#markDirty()
  }

  #markDirty (): void {
    this.#isDirty = true
    this.#waits.check()
  }

  async #watch (): Promise<void> {
    for (let failures = 0, { revision } = this.#replica; !this.#signal.aborted;) {
      try {
        await this.#replica.changed(revision, { signal: this.#signal })
        failures = 0
      } catch (error) {
        if (this.#signal.aborted) return
        this.#events.onRead(asError(error))
        await this.#until(() => false, retryMs(false, failures++))
      }
      revision = this.#replica.revision
      this.#events.onChange()
      this.#markDirty()
    }
  }

  async #keepReading (): Promise<void> {
    const isAsked = (): boolean => this.#asked > this.#read
    for (let failures = 0; ;) {
      await this.#until(() => (isAsked() || this.#isDirty) && this.#events.isNeeded())
      await this.#until(isAsked, REFRESH_DELAY_MS)
      if (this.#signal.aborted) return
      const error = await this.#readOnce().then(() => null, asError)
      if (this.#signal.aborted) return
      this.#events.onRead(error)
      if (error === null) {
        failures = 0
      } else {
        this.#asked++
        await this.#until(() => false, retryMs(false, failures++))
      }
    }
  }

  async #readOnce (): Promise<void> {
    const ticket = this.#asked
    this.#isDirty = false
    this.#learned = EMPTY
    const summary = await this.#replica.summary()
    const vector = union(summary.vector, this.#learned)
    // Keep the object if equal, because connections compare vectors by identity.
    if (!covers(vector, this.vector) || !covers(this.vector, vector)) this.vector = vector
    this.inbox = summary.inbox
    this.#read = ticket
  }

  async #until (condition: () => boolean, timeoutMs?: number): Promise<void> {
    await this.#waits.until(() => this.#signal.aborted || condition(), { timeoutMs })
  }
}
