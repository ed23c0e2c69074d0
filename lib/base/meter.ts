/**
 * The hooks through which shared code reports what a traced call costs. `tracing.ts` supplies the meters, so this file
 * needs nothing of Node.js, and does nothing while no traced call is running.
 */

export interface Meter {
  /** Counts the time until `answer` settles as a wait for other nodes. Waits that overlap count once. */
  onWait (answer: Promise<unknown>): void
  onAttempt (isRetry: boolean): void
  /** Counts a row that a query has examined. */
  onRow (): void
}

export interface Meters {
  /** The meter of the innermost traced call in this async context. */
  current (): Meter | undefined
  /** Runs work that several calls share, and reports its cost to each of them. */
  share<Result> (meters: readonly Meter[], work: () => Result): Result
}

let meters: Meters | undefined

export function setMeters (given: Meters | undefined): void {
  meters = given
}

export function currentMeter (): Meter | undefined {
  return meters?.current()
}

export function withMeters<Result> (shared: readonly Meter[], work: () => Result): Result {
  return meters === undefined ? work() : meters.share(shared, work)
}
