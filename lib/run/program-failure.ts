/** Why the supervisor kills the program. The message names no path and no key, so the status may show it. */
export class ProgramFailure extends Error {}

/** The program has outlasted `--stop-timeout`. */
export class StopTimeout extends ProgramFailure {
  constructor (stopMs: number) {
    super(`It has not stopped within ${stopMs / 1000} s of SIGTERM`)
  }
}

/** The advice of each failure that a slow start can cause. */
export const IF_SLOW = 'if it needs longer to start, raise --hang-timeout'
