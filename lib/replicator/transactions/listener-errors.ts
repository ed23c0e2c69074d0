import { warnFor } from '../../database/sublevels.ts'

/**
 * Caps the distinct listener errors that are logged. Their messages can differ with each write, and would use up the
 * node's limit on distinct warnings.
 */
const MESSAGES_MAX = 10

const logged = new WeakMap<object, Set<unknown>>()

/** Logs what a listener of `db`, or of a sublevel, has thrown after a commit. No caller gets that error. */
export function warnOfListener (db: object, error: unknown): void {
  const messages = logged.get(db) ?? new Set()
  if (messages.size >= MESSAGES_MAX) return
  const message = String(typeof error === 'object' ? (error as Error | null)?.message : error)
  logged.set(db, messages.add(message))
  warnFor(db, `A listener has thrown after a transaction committed: ${message}`)
}
