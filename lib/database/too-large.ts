import { codes, ReplicatorError } from '../base/errors.ts'
import { OPERATIONS_MAX } from '../wire/operations.ts'

export function tooLarge (message: string): ReplicatorError {
  return new ReplicatorError(codes.tooLarge, message, { outcome: 'aborted' })
}

export function tooManyOperations (count: number): ReplicatorError {
  return tooLarge(`A write of ${count} operations or more exceeds the limit of ${OPERATIONS_MAX}: split it`)
}
