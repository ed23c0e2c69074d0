import type { Environment } from '../../base/env.ts'
import type { ErrorCode, Outcome } from '../../base/errors.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { nextTurnOf } from '../../base/wait.ts'
import type { Failure } from '../../wire/client-messages.ts'

/** The codes that tell of one node or connection, and not of the call. */
const nodeFailureCodes = new Set<unknown>([
  codes.connectionLost, codes.closed, codes.timeout, codes.inDoubt, codes.unreachable, codes.incomplete, codes.damaged,
  codes.storeFailed, codes.corruption, codes.diverged, codes.internal, codes.removed, 'LEVEL_DATABASE_NOT_OPEN',
  'LEVEL_IO_ERROR'
])

/** Whether another node may do better. */
export function isNodeFailure (error: unknown): boolean {
  const { code, outcome } = error as Partial<ReplicatorError>
  return outcome === 'unknown' || nodeFailureCodes.has(code)
}

/** Whether the write that has this error may have committed, or may yet. */
export function isInDoubt (error: unknown): boolean {
  return isNodeFailure(error) && (error as ReplicatorError).outcome !== 'aborted'
}

export function errorOf ({ name, code, message, outcome, transaction }: Failure): Error {
  if (name === 'TypeError') return new TypeError(message)
  const options = { ...outcome && { outcome }, ...transaction !== undefined && { transaction } }
  return new ReplicatorError(code === '' ? codes.internal : code as ErrorCode, message, options)
}

/** The same error, as that of a write with this outcome. */
export function withOutcome (error: unknown, outcome: Outcome): unknown {
  if (!(error instanceof ReplicatorError) || error.outcome === outcome) return error
  return new ReplicatorError(error.code, error.message, { cause: error, outcome })
}

export function clientClosedError (outcome?: 'aborted'): ReplicatorError {
  return new ReplicatorError(codes.closed, 'The client is closed', { reason: 'database', ...outcome && { outcome } })
}

/** Rejects in the next turn, so that a caller that retries at once does not starve the connection. */
export async function refuseLater (env: Environment, error: Error): Promise<never> {
  await nextTurnOf(env)
  throw error
}
