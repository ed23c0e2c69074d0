/** Matches abstract-level's AbortError. Only writes need `outcome`, but 'aborted' is correct for other calls too. */
class AbortError extends Error {
  readonly code = 'LEVEL_ABORTED'
  readonly outcome = 'aborted'
  override readonly name = 'AbortError'
}

/** The error of a call that its caller ended by a signal. */
export function abortError (message: string, cause: unknown): Error {
  return new AbortError(message, { cause })
}

/** Throws a TypeError unless `signal` is absent or an AbortSignal. */
export function assertSignal (signal: AbortSignal | null | undefined): void {
  // Duck typing also accepts signals of other realms.
  if (signal == null || typeof (signal as Partial<AbortSignal>).addEventListener === 'function') return
  throw new TypeError("The option 'signal' must be an AbortSignal")
}
