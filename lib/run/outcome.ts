/** How one run of the program has ended, in words for the log and for the status. */
import type { Exit } from './processes/guard.ts'
import { ProgramFailure, StopTimeout } from './program-failure.ts'

export interface Outcome {
  /** For the log. */
  readonly message: string
  /** For the status. That needs no token, so it gets no message that could name a path or a key. */
  readonly summary: string
  /** Null unless the command has exited by itself. */
  readonly code: number | null
  /** Whether the program was killed at `--stop-timeout`. */
  readonly isOverdue: boolean
  /** Whether the supervisor has ended the program because it hung, or failed a check. */
  readonly hasFailedCheck: boolean
}

export function summaryOf ({ description }: Exit): string { return `it ${description}` }

export function describeExit ({ description, cause }: Exit): string {
  return cause === undefined ? description : `${description} (${cause})`
}

export function ofExit (exit: Exit): Outcome {
  const message = `The program ${describeExit(exit)}`
  return { message, summary: summaryOf(exit), code: exit.code, isOverdue: false, hasFailedCheck: false }
}

export function ofError (error: Error): Outcome {
  const isOverdue = error instanceof StopTimeout
  return {
    message: `The program ${isOverdue ? 'was killed' : 'cannot continue on this machine'}. ${error.message}`,
    summary: error instanceof ProgramFailure ? error.reason : 'see its log',
    code: null,
    isOverdue,
    hasFailedCheck: error instanceof ProgramFailure && !isOverdue
  }
}

/** The outcome of a graceful stop because of `failure`. `stop` is how that stop has ended. */
export function ofStopFor (failure: ProgramFailure, stop: Outcome): Outcome {
  const outcome = ofError(failure)
  const message = `${outcome.message}. It was asked to stop. ${stop.message}`
  return { ...outcome, message, isOverdue: stop.isOverdue }
}
