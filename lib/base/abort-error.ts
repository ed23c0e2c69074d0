/** As abstract-level has it. Only of a write has it an outcome, but it is always true. */
class AbortError extends Error {
  readonly code = 'LEVEL_ABORTED'
  readonly outcome = 'aborted'
  override readonly name = 'AbortError'
}

/** The error of a call that its caller ended by a signal. */
export function abortError (message: string, cause: unknown): Error {
  return new AbortError(message, { cause })
}

/** Throws a TypeError unless this can tell a call when to end. */
export function assertSignal (signal: AbortSignal | null | undefined): void {
  // That of another realm is as good.
  if (signal == null || typeof (signal as Partial<AbortSignal>).addEventListener === 'function') return
  throw new TypeError("The option 'signal' must be an AbortSignal")
}
