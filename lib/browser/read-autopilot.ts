import { codes, ReplicatorError } from '../base/errors.ts'

/** Takes the place of the option `autopilot`. */
export function withAutopilot (): never {
  throw new ReplicatorError(codes.notSupported, "The option 'autopilot' is for servers")
}
