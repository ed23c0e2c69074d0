import type { Environment } from '../../base/env.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { Conditions } from '../../base/wait.ts'
import { CLOCK_RATE_BOUND } from '../../core/model/constants.ts'
import type { Serving } from '../../replicator/kernel/serving.ts'

/** The coordinator's clock runs at most this much faster than that of this node. */
const RATE_MAX = (1 + CLOCK_RATE_BOUND) / (1 - CLOCK_RATE_BOUND)
/** A sample older than `FRESH_MS` gives a safe but loose bound, so callers wait `PROBE_WAIT_MS` for a new one. */
const [FRESH_MS, PROBE_WAIT_MS] = [500, 250]
/** A sample older than this is not used, so callers wait until their deadline. Also a probe's timeout. */
const USABLE_MS = 30_000

/** When this node's clocks showed `at` and `wall`, the clock of `coordinator` had not passed `age`. */
interface Sample {
  readonly age: number
  readonly coordinator: string
  readonly at: number
  readonly wall: number
}

/**
 * An upper bound on the log's age. The node's own estimate lags by the coordinator's message delay, so a deadline based
 * on it would be too early. See `spec/client.md`, "Ephemeral keys".
 */
export class AgeCeiling {
  readonly #env: Environment
  readonly #serving: Serving
  readonly #probed: Conditions
  #sample: Sample | null = null
  #isProbing = false
  /** The last probe's error; null if it succeeded. */
  #failure: Error | null = null

  constructor (env: Environment, serving: Serving) {
    this.#env = env
    this.#serving = serving
    this.#probed = new Conditions(env)
  }

  /** Resolves with an age that the log had not passed at the time of the call. */
  async read (deadline: number): Promise<number> {
    const { coordinator } = this.#serving
    let sample = this.#sample
    if (sample?.coordinator === coordinator && this.#elapsed(sample) <= USABLE_MS) {
      // The coordinator seems far away. A probe would come too late, and delay the caller's write by a round trip.
      if (sample.age + this.#elapsed(sample) - this.#serving.age > PROBE_WAIT_MS) return this.#ceilingBy(sample)
    } else {
      const hasEnded = await this.#probe(deadline - this.#env.now())
      if (!hasEnded) throw new ReplicatorError(codes.timeout, 'The coordinator has not answered in time')
      if (this.#failure !== null) throw this.#failure
      sample = this.#sample as Sample
      // Only a probe that has waited for a failover is worth repeating.
      if (sample.coordinator === coordinator) return this.#ceilingBy(sample)
    }
    const ceiling = this.#ceilingBy(sample)
    if (this.#elapsed(sample) <= FRESH_MS) return ceiling
    await this.#probe(Math.min(PROBE_WAIT_MS, (deadline - this.#env.now()) / 4))
    const newest = this.#sample as Sample
    return newest === sample ? ceiling : this.#ceilingBy(newest)
  }

  /** Runs a write, and uses it as a sample, unless the coordinator changed meanwhile, which would loosen the bound. */
  async sampling (write: () => Promise<void>): Promise<void> {
    const [at, wall, { coordinator }] = [this.#env.now(), this.#env.wall(), this.#serving]
    await write()
    const isNewest = at >= (this.#sample?.at ?? 0) && coordinator === this.#serving.coordinator
    if (isNewest) this.#sample = { age: this.#serving.age, coordinator, at, wall }
  }

  /** Starts a probe unless one is under way. Resolves with whether it has ended in time. */
  #probe (timeoutMs: number): Promise<boolean> {
    if (!this.#isProbing) void this.#takeSample()
    return this.#probed.until(() => !this.#isProbing, { timeoutMs: Math.max(1, timeoutMs) })
  }

  /** The coordinator stamps the probe after it was sent, and this node's estimate is never behind its own log. */
  async #takeSample (): Promise<void> {
    const [at, wall] = [this.#env.now(), this.#env.wall()]
    this.#isProbing = true
    try {
      await this.#serving.probe(at + USABLE_MS)
      this.#sample = { age: this.#serving.age, coordinator: this.#serving.coordinator, at, wall }
      this.#failure = null
    } catch (error) {
      this.#failure = error as Error
    }
    this.#isProbing = false
    this.#probed.check()
  }

  #ceilingBy (sample: Sample): number {
    return Math.ceil(sample.age + RATE_MAX * this.#elapsed(sample))
  }

  /** The monotonic clock stands still while the machine is suspended. */
  #elapsed ({ at, wall }: Sample): number {
    return Math.max(this.#env.now() - at, this.#env.wall() - wall)
  }
}
