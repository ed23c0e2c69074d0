import type { LatestDeath } from '../../queue/revival-order.ts'
import type { FoundJob } from '../../queue/types.ts'

/** Fetches one page of a queue's dead letters from the route `jobs`. */
export type ListDead =
  (after: string | null) => Promise<{ lines: Array<{ job: FoundJob }>, end: { cursor: string | null } }>

/**
 * Yields each id's latest dead letter after the listing has passed that id, so a job that fails again is not repeated.
 */
export async function * latestDeadLetters (list: ListDead): AsyncGenerator<LatestDeath[]> {
  const latest = new Map<string, LatestDeath>()
  let after: string | null = null
  do {
    const { lines, end } = await list(after)
    for (const { job: { id, cursor, group, diedAt } } of lines) latest.set(id, { id, cursor, group, diedAt })
    after = end.cursor
    const passed = [...latest.values()].slice(0, after === null ? undefined : -1)
    for (const { id } of passed) latest.delete(id)
    yield passed
  } while (after !== null)
}
