/**
 * What each replicator shows to the other entry points of this package; also by its database, for as long as it wraps
 * that. See `lib/kernel.ts`.
 */
export const insides = new WeakMap<object, unknown>()

/** An option of `changes()` for this package: a range in bytes, which may reach into the hidden space. */
export const rawRange = Symbol('range')
