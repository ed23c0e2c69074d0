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
}

export function summaryOf ({ description }: Exit): string { return `it ${description.replace(/ \(.*/s, '')}` }

export function ofExit (exit: Exit): Outcome {
  return { message: `The program ${exit.description}`, summary: summaryOf(exit), code: exit.code, isOverdue: false }
}

export function ofError (error: Error): Outcome {
  const isOverdue = error instanceof StopTimeout
  return {
    message: `The program ${isOverdue ? 'was killed' : 'cannot continue on this machine'}. ${error.message}`,
    summary: error instanceof ProgramFailure ? error.message.replace(/^It/, 'it') : 'see its log',
    code: null,
    isOverdue
  }
}
