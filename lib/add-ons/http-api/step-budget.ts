import { codes, ReplicatorError } from '../../base/errors.ts'
import { adminLimits } from './protocol.ts'

/**
 * Bounds one request's validation work. Clients write both JSON Schemas and rows, and although each is limited in size,
 * their product could occupy a node for minutes. A step is roughly the check of one value.
 */
export class StepBudget {
  #left: number = adminLimits.checkSteps

  spend (steps: number): void {
    if ((this.#left -= steps) >= 0) return
    const message = `Checking this request takes more than ${adminLimits.checkSteps} steps: send fewer or smaller rows`
    throw new ReplicatorError(codes.tooLarge, message, { outcome: 'aborted' })
  }
}
