import type { Environment } from '../../base/env.ts'
import type { ErrorCode, Outcome } from '../../base/errors.ts'
import { codes, ReplicatorError } from '../../base/errors.ts'
import { nextTurnOf } from '../../base/wait.ts'
import type { Failure } from '../../wire/client-messages.ts'

const nodeFailureCodes = new Set<unknown>([
  codes.connectionLost, codes.closed, codes.timeout, codes.inDoubt, codes.unreachable, codes.incomplete, codes.damaged,
  codes.storeFailed, codes.corruption, codes.diverged, codes.internal, codes.removed, 'LEVEL_DATABASE_NOT_OPEN',
  'LEVEL_IO_ERROR'
])

/** Whether the node or connection seems at fault, so the call may succeed on another node. */
export function isNodeFailure (error: unknown): boolean {
  const { code, outcome } = error as Partial<ReplicatorError>
  return outcome === 'unknown' || nodeFailureCodes.has(code)
}

/** Whether the failed write may have committed, or may still commit. */
export function isInDoubt (error: unknown): boolean {
  return isNodeFailure(error) && (error as ReplicatorError).outcome !== 'aborted'
}

export function errorOf ({ name, code, message, outcome, transaction }: Failure): Error {
  if (name === 'TypeError') return new TypeError(message)
  const options = { ...outcome && { outcome }, ...transaction !== undefined && { transaction } }
  return new ReplicatorError(code === '' ? codes.internal : code as ErrorCode, message, options)
}

export function withOutcome (error: unknown, outcome: Outcome): unknown {
  if (!(error instanceof ReplicatorError) || error.outcome === outcome) return error
  return new ReplicatorError(error.code, error.message, { cause: error, outcome })
}

export function clientClosedError (outcome?: 'aborted'): ReplicatorError {
  return new ReplicatorError(codes.closed, 'The client is closed', { reason: 'database', ...outcome && { outcome } })
}

/** Rejects in the next event-loop turn, so that a caller's retry loop cannot starve the connection. */
export async function refuseLater (env: Environment, error: Error): Promise<never> {
  await nextTurnOf(env)
  throw error
}
