/** Why the supervisor ends the program. The reason names no path and no key, so the status may show it. */
export class ProgramFailure extends Error {
  /** Continues a sentence, such as `it has crashed`. The message has the same words, as a sentence of its own. */
  readonly reason: string

  constructor (reason: string) {
    super(reason.charAt(0).toUpperCase() + reason.slice(1))
    this.reason = reason
  }
}

/** The program has outlasted `--stop-timeout`. */
export class StopTimeout extends ProgramFailure {
  constructor (stopMs: number) {
    super(`it has not stopped within ${stopMs / 1000} s of SIGTERM`)
  }
}

/** The advice of each failure that a slow start can cause. */
export const IF_SLOW = 'if it needs longer to start, raise --hang-timeout'
