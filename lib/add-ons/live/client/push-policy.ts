import { PUSH_MUTATIONS_MAX } from '../format.ts'
import { isRefused } from './connection.ts'
import type { CopyError } from '../../../base/page/error.ts'
import type { PushPlan, OutgoingRequest } from './outbox.ts'

/** A lone mutation is abandoned after this many consecutive refusals, each right after a successful probe. */
const STRIKES_MAX = 5

/** Decides, from failed pushes, when to send the next one and what it may carry. */
export class PushPolicy {
  /** Why the last push has failed, until one succeeds or nothing is pending. */
  error: CopyError | null = null
  /** Counts consecutive failed pushes. */
  failures = 0
  /** The exponent of the next pause. */
  backoff = 0
  /** Whether pushes are backing off, so requests only read. */
  isWaiting = false
  #limit = PUSH_MUTATIONS_MAX
  /** A mutation that was refused alone. */
  #suspect: { id: string, since: number, strikes: number } | undefined
  #isProbed = false

  /** A mutation must have been refused for `giveUpMs` before it is abandoned. */
  plan (giveUpMs: number): PushPlan {
    const suspect = this.#suspect
    const isLost = suspect !== undefined && suspect.strikes >= STRIKES_MAX && Date.now() - suspect.since >= giveUpMs
    return {
      limit: this.isWaiting ? 0 : this.#limit,
      skip: isLost ? suspect.id : undefined,
      isProbe: suspect !== undefined && !isLost && !this.#isProbed
    }
  }

  /** Records that a minimal no-op push has reached a server. */
  onProbe (): void { this.#isProbed = true }

  /** Makes the next request push all in-doubt mutations. */
  repeatAll (): void { [this.#limit, this.isWaiting] = [PUSH_MUTATIONS_MAX, false] }

  onFailure ({ push, isProbe }: OutgoingRequest, error: CopyError): void {
    const mutations = push?.mutations ?? []
    const [first, second] = mutations
    // Only these statuses can be about the content of a request.
    const blamesMutation = first && !second && !isProbe && [400, 403, 406, 413].includes(error.status as number)
    if (!blamesMutation) this.#suspect = undefined
    else if (this.#isProbed && this.#suspect?.id === first.id) this.#suspect.strikes++
    else this.#suspect = { id: first.id, since: Date.now(), strikes: 0 }
    // A proxy may also refuse a large body by closing the connection.
    if ((++this.failures > 1 || isRefused(error)) && first) this.#limit = Math.ceil(mutations.length / 2)
    // While the push can shrink, the next one has a better chance.
    this.backoff += second ? 0.25 : 1
    ;[this.error, this.isWaiting, this.#isProbed] = [error, true, false]
  }

  /** A push has been answered, or nothing is pending. */
  onSuccess (hasPending: boolean): void {
    this.#limit = Math.min(PUSH_MUTATIONS_MAX, hasPending ? Math.ceil(this.#limit * 1.25) : Infinity)
    ;[this.error, this.failures, this.backoff, this.isWaiting, this.#suspect] = [null, 0, 0, false, undefined]
  }
}
