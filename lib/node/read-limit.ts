import type { Environment } from '../base/env.ts'
import { HEARTBEAT_MS } from '../core/members/heartbeats.ts'
import type { NodeInfo } from './node-info.ts'

/** After a process stall, the node gets this many ticks to renew its lease. */
const RENEWAL_TICKS = 10

interface ReadLimitHost {
  readonly info: Pick<NodeInfo, 'answersReads'>
  readonly ready: boolean
}

/**
 * Applies `queueMax` to waiting reads. On a healthy node, the reads of one turn of the event loop are admitted together
 * if the first of them is: none can end before the caller yields, so their number tells nothing about the node.
 */
export class ReadLimit {
  readonly #host: ReadLimitHost
  readonly #env: Environment
  readonly #max: number
  #wasReachedInThisTurn = false
  /** For this many more ticks, an unreadable node counts as healthy, since a process stall may be the cause. */
  #graceTicks = 0

  constructor (host: ReadLimitHost, env: Environment, max: number) {
    this.#host = host
    this.#env = env
    this.#max = max
  }

  /** Whether one more read may wait beside `waiting` others. */
  admits (waiting: number): boolean {
    if (waiting >= this.#max) return this.#wasReachedInThisTurn && this.#isHealthy
    if (waiting === this.#max - 1 && !this.#wasReachedInThisTurn) {
      this.#wasReachedInThisTurn = true
      this.#env.nextTurn(() => { this.#wasReachedInThisTurn = false })
    }
    return true
  }

  /** Grants a grace tick as soon as the node is readable, since it may stall before its next tick. */
  onChange (): void {
    if (this.#graceTicks === 0 && this.#host.info.answersReads) this.#graceTicks = 1
  }

  onTick (lateMs: number): void {
    const hasStalled = lateMs > HEARTBEAT_MS && this.#graceTicks > 0
    if (hasStalled) this.#graceTicks = RENEWAL_TICKS
    else this.#graceTicks = this.#host.info.answersReads ? 1 : Math.max(0, this.#graceTicks - 1)
  }

  get #isHealthy (): boolean { return this.#host.info.answersReads ? this.#host.ready : this.#graceTicks > 0 }
}
