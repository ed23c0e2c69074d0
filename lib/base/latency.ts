/** The upper bounds of the buckets, in milliseconds. */
const BOUNDS = [0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000]

/** A histogram of durations since the start. */
export interface Latency {
  /** The number of samples. */
  count: number
  sumMs: number
  /** Cumulative buckets: `count` samples took at most `ms`. */
  atMost: Array<[ms: number, count: number]>
}

export class LatencyCounter {
  readonly #counts = BOUNDS.map(() => 0)
  #count = 0
  #sumMs = 0

  add (ms: number): void {
    this.#count++
    this.#sumMs += ms
    let i = 0
    while (i < BOUNDS.length && ms > (BOUNDS[i] as number)) i++
    if (i < BOUNDS.length) this.#counts[i] = this.#counts[i] as number + 1
  }

  get latency (): Latency {
    let sum = 0
    const atMost = this.#counts.map((count, i): [number, number] => {
      sum += count
      return [BOUNDS[i] as number, sum]
    })
    return { count: this.#count, sumMs: this.#sumMs, atMost }
  }
}
