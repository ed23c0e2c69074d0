/** This lock needs no failover: without that, no restore could write while the holder is dead. */
export const RESTORE_LOCK = 'quorum-level.restore'

/** Validates a name. Lone surrogates are refused because they would all encode alike. */
export function assertName (name: unknown, argument: 'first' | 'second'): void {
  if (typeof name === 'string' && name !== '' && name.length <= 1000 && !/\p{Surrogate}/u.test(name)) return
  const message = `The ${argument} argument 'name' must be a string of 1 to 1,000 characters, without lone surrogates`
  throw new TypeError(message)
}
