import type { ErrorCode } from './errors.ts'
import { ReplicatorError } from './errors.ts'

/** The parts of the message of a connection error. */
export interface FailedAttempt {
  /** The `host:port` of the other side, or the name that was looked up; empty if unknown. */
  readonly target: string
  readonly reason: string
  readonly isInbound?: boolean
}

/** Kept outside the errors, because programs print and compare their properties. */
export const failedAttempts = new WeakMap<Error, FailedAttempt>()

export function attemptError (code: ErrorCode, what: string, attempt: FailedAttempt, cause: unknown): ReplicatorError {
  const error = new ReplicatorError(code, `${what}: ${attempt.reason}`, { cause })
  failedAttempts.set(error, attempt)
  return error
}

export function dialError (code: ErrorCode, target: string, reason: string, cause: unknown): ReplicatorError {
  return attemptError(code, `Cannot connect to ${target}`, { target, reason }, cause)
}

/** An error of an inbound connection, which anybody can cause. `from` is empty, or begins with " from". */
export function acceptError (code: ErrorCode, from: string, reason: string): ReplicatorError {
  const error = new ReplicatorError(code, `Cannot accept a connection${from}: ${reason}`)
  failedAttempts.set(error, { target: '', reason, isInbound: true })
  return error
}
