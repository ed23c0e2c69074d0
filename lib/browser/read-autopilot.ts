import { codes, ReplicatorError } from '../base/errors.ts'

/** Refuses the option `autopilot`, which needs a server. */
export function withAutopilot (): never {
  throw new ReplicatorError(codes.notSupported, "The option 'autopilot' is for servers")
}
