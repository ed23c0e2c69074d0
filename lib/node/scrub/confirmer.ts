import { sleep } from '../../base/wait.ts'
import type { MemberId } from '../../core/model/entry.ts'
import type { Agreeing, Unconfirmed } from '../../core/model/unconfirmed.ts'
import { confirms } from '../../core/model/unconfirmed.ts'
import type { RangeComparison } from './comparer.ts'
import type { Pace, ScrubHost } from './host.ts'
import type { ScrubJobs } from './jobs.ts'
import type { PassRunner } from './passes.ts'
import { ALL_DATA } from './passes.ts'

/** How often to check whether enough members are connected for a confirmation. */
const POLL_MS = 1000
const ERROR_PAUSE_MS = 60_000

export interface ConfirmerServices {
  /** Resolves once this node's tables have been checked since its start. */
  checkTables (): Promise<unknown>
  pace (): Pace
  /** Runs a comparison of all data that counts as a scrub. */
  compareAll (): Promise<unknown>
}

/**
 * Confirms data received by snapshot transfer, by comparing them with other members in the background. It depends only
 * on the stored `unconfirmed` mark. See `spec/scrub.md`, "Unconfirmed copies".
 */
export class Confirmer {
  readonly #host: ScrubHost
  readonly #jobs: ScrubJobs
  readonly #passes: PassRunner
  readonly #services: ConfirmerServices
  #isRunning = false

  constructor (host: ScrubHost, jobs: ScrubJobs, passes: PassRunner, services: ConfirmerServices) {
    this.#host = host
    this.#jobs = jobs
    this.#passes = passes
    this.#services = services
  }

  observe (): void {
    if (this.#isRunning || this.#mark === null) return
    this.#isRunning = true
    void this.#jobs.background(() => this.#run())
  }

  async #run (): Promise<void> {
    const { timers, signal } = this.#jobs
    while (this.#mark !== null) {
      await sleep(timers, POLL_MS, signal)
      if (!await this.#jobs.background(() => this.#attempt())) await sleep(timers, ERROR_PAUSE_MS, signal)
    }
    this.#isRunning = false
  }

  async #attempt (): Promise<void> {
    const mark = this.#mark
    const passes = this.#passes
    if (mark === null || !this.#confirms(mark, { confirmed: passes.connected, unconfirmed: [] })) return
    await this.#services.checkTables()
    const { outcome } = await passes.run({
      ranges: [ALL_DATA],
      needs: 'majority',
      // A newer snapshot transfer makes this pass irrelevant, so let it finish without waiting.
      accepts: step => this.#mark !== mark || this.#accepts(mark, step),
      retryForMs: Infinity,
      pace: this.#services.pace(),
      signal: this.#jobs.signal
    })
    if (outcome !== 'done') return
    this.#host.confirm(mark)
    // This node's vote now counts, and may decide the disputed keys.
    if (passes.disputedKeys > 0) await this.#services.compareAll()
  }

  /**
   * Whether this comparison confirms the data. If not, reports its disputes, since the pass will not advance past it.
   */
  #accepts (mark: Unconfirmed, { agreeing, disputed }: RangeComparison): boolean {
    if (this.#confirms(mark, agreeing)) return true
    if (disputed.length > this.#passes.disputedKeys) this.#passes.setDisputed(disputed.length)
    return false
  }

  #confirms (mark: Unconfirmed, agreeing: Agreeing): boolean {
    const others: MemberId[] = this.#passes.members.filter(id => id !== this.#host.core()?.self)
    return others.length > 0 && confirms(mark, agreeing, others)
  }

  get #mark (): Unconfirmed | null { return this.#host.core()?.unconfirmed ?? null }
}
