import { codes, ReplicatorError } from '../../base/errors.ts'
import { describeIssues } from '../table/errors.ts'
import type { Issue } from '../table/types.ts'

const ERROR_CHARS_MAX = 2000
const FRAMES_MAX = 5
const CAUSES_MAX = 5
export const DELAY_MS_MAX = 2 ** 46
export const LEASE_LOST = 'Its worker stopped renewing its lease'

/** The property that identifies these error classes. A global symbol, because a bundler may load this module twice. */
const KIND = Symbol.for('quorum-level.queue.error')

/** Throw this from a handler to make the job dead immediately, even with attempts left. */
export class PermanentError extends Error {
  override readonly name = 'PermanentError'

  // `KIND` is not declared as a member, so that any error with this name satisfies the type.
  static { Object.defineProperty(this.prototype, KIND, { value: 'permanent' }) }
}

/**
 * Throw this from a handler to retry after `delayMs`, without spending an attempt or calling `onError`.
 * @example
 * if (response.status === 429) throw new RetryLater(60_000)
 */
export class RetryLater extends Error {
  override readonly name: string = 'RetryLater'
  readonly delayMs: number

  constructor (delayMs: number) {
    if (typeof delayMs !== 'number' || !(Math.abs(delayMs) <= DELAY_MS_MAX)) {
      throw new TypeError("The first argument 'delayMs' must be a number of milliseconds, up to 2^46")
    }
    super(`The job runs again in ${delayMs} ms`)
    // A delay that is computed from a date may have passed already.
    this.delayMs = Math.max(0, delayMs)
  }

  /** @internal */
  get [KIND] (): string { return 'later' }
}

export function isPermanent (error: any): boolean {
  return error?.[KIND] === 'permanent' || error?.name === 'PermanentError'
}

export function isRetryLater (error: any): error is RetryLater {
  return error?.[KIND] === 'later'
}

/** Creates the error that `onError` gets for an earlier attempt, by default one whose lease expired. */
export function lostAttempt (message = LEASE_LOST): ReplicatorError {
  return new ReplicatorError(codes.timeout, message)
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

/** Whether the error is a failure of the database, such as a timeout, rather than a rejection of the written data. */
export function isTransient (error: unknown): boolean {
  const { code, outcome } = (error ?? {}) as Partial<ReplicatorError>
  return outcome === 'unknown' || transient.has(code)
}

/** Converts any thrown value to the job's `error` text. */
export function textOf (error: unknown): string {
  try {
    const isPlain = typeof error === 'object' && error?.toString === Object.prototype.toString
    return (isPlain ? JSON.stringify(error) : String(error)).slice(0, ERROR_CHARS_MAX)
  } catch {
    return 'An error that cannot be converted to text'
  }
}

/**
 * Formats an error and its causes, each with its code and first stack frames. Returns undefined if the result would
 * only repeat `textOf(error)`.
 */
export function stackOf (error: unknown, framesMax = FRAMES_MAX): string | undefined {
  const chain = new Set<any>([error])
  const parts: string[] = []
  try {
    for (const each of chain) {
      const text = textOf(each).slice(0, ERROR_CHARS_MAX / 4)
      const code = typeof each?.code === 'string' && !text.includes(each.code) ? ` (${each.code})` : ''
      const frames = String(each?.stack).split('\n').filter(line => line.startsWith('    at ')).slice(0, framesMax)
      if (parts.push([text + code, ...frames].join('\n').slice(0, ERROR_CHARS_MAX / 2)) > CAUSES_MAX) break
      const causes = [each?.cause, ...Array.isArray(each?.errors) ? each.errors.slice(0, CAUSES_MAX) : []]
      for (const cause of causes) if (cause != null) chain.add(cause)
    }
  } catch {
    parts.push('An error whose properties cannot be read')
  }
  const stack = parts.join(framesMax === 0 ? ', caused by ' : '\nCaused by: ')
  return textOf(error).startsWith(stack) ? undefined : stack
}
