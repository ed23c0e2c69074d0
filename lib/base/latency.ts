/** In milliseconds. */
const BOUNDS = [0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000, 10_000]

/** How long something has taken, each time since the start. */
export interface Latency {
  /** How many times. */
  count: number
  sumMs: number
  /** How many times it took at most so many milliseconds. */
  atMost: Array<[ms: number, count: number]>
}

/** Counts durations by their size. */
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
