import { codes, ReplicatorError } from '../base/errors.ts'

/** The declarations, this machine's disk and the cluster disagree. Only an operator can correct that. */
export class SetupError extends ReplicatorError {
  constructor (message: string) { super(codes.setup, message) }
}
