const TIMEOUT_FACTOR_MAX = 64

/** The time to wait for the response to the one request in flight. It adapts to how long responses take. */
export class ResponseTimeout {
  readonly minMs: number
  ms: number
  #askedAt = 0
  /** When the request was sent, or part of its response last arrived. */
  #heardAt = 0

  constructor (minMs: number) {
    this.minMs = this.ms = minMs
  }

  onRequest (now: number): void { this.#askedAt = this.#heardAt = now }

  onReceiving (now: number): void { this.#heardAt = now }

  onResponse (now: number): void { this.#set(2 * (now - this.#askedAt)) }

  hasExpired (now: number): boolean { return now - this.#heardAt > this.ms }

  /** If all sources are slow, a fixed timeout would always expire. */
  backOff (): void { this.#set(2 * this.ms) }

  #set (ms: number): void { this.ms = Math.max(this.minMs, Math.min(ms, TIMEOUT_FACTOR_MAX * this.minMs)) }
}
