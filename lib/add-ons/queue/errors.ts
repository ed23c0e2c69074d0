import { codes, ReplicatorError } from '../../base/errors.ts'
import { describeIssues } from '../table/errors.ts'
import type { Issue } from '../table/types.ts'

const ERROR_CHARS_MAX = 2000

/** A handler throws it to make its job dead at once, whatever attempts are left. */
export class PermanentError extends Error {
  override readonly name = 'PermanentError'
}

/** By name, because a bundler may load this module twice. */
export function isPermanent (error: unknown): boolean {
  return (error as Error | undefined)?.name === 'PermanentError'
}

export function invalidJob (issues: readonly Issue[]): ReplicatorError {
  const message = `The payload is invalid: ${describeIssues(issues)}`
  return Object.assign(new ReplicatorError(codes.invalidJob, message, { outcome: 'aborted' }), { issues })
}

export function stalledResults (cause: unknown): ReplicatorError {
  const message = "The function that the handler returned hangs, or needs more than a transaction's time: " +
    'do slow work in the handler'
  return new ReplicatorError(codes.timeout, message, { cause })
}

const transient = new Set<unknown>([
  codes.timeout, codes.conflict, codes.inDoubt, codes.queueFull, codes.connectionLost, codes.unreachable, codes.closed,
  codes.snapshotLost, codes.withdrawn, codes.incomplete, codes.damaged, codes.storeFailed, codes.corruption,
  codes.diverged, codes.internal, codes.removed, codes.upgrade, 'LEVEL_DATABASE_NOT_OPEN', 'LEVEL_IO_ERROR'
])

/** Whether the error is about the database, and not about what was written. */
export function isTransient (error: unknown): boolean {
  const { code, outcome } = (error ?? {}) as Partial<ReplicatorError>
  return outcome === 'unknown' || transient.has(code)
}

/** What a job keeps of anything that a handler has thrown. */
export function textOf (error: unknown): string {
  try {
    const isPlain = typeof error === 'object' && error?.toString === Object.prototype.toString
    return (isPlain ? JSON.stringify(error) : String(error)).slice(0, ERROR_CHARS_MAX)
  } catch {
    return 'An error that cannot be converted to text'
  }
}
