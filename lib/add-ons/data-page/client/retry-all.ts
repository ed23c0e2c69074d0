/** Retries all dead jobs of a queue. Unlike the route `revive`, this needs no admin token and may be repeated. */
import type { LatestDeath } from '../../queue/revival-order.ts'
import { inRevivalOrder } from '../../queue/revival-order.ts'
import type { FoundJob } from '../../queue/types.ts'
import { counted } from '../../monitor/format.ts'
import type { Named, RouteError } from './api.ts'
import { call, commit, isRefused, sentence, targetOf } from './api.ts'
import { confirmed, note, showMessage, withProgress } from './dom.ts'
import type { View } from './view.ts'
import { addressOf, titleOf } from './view.ts'

/** This many jobs of 512 KiB fit into one transaction. */
const BATCH_JOBS = 16

interface Tally {
  retried: number
  skipped: number
}

export async function retryAll (view: View, queue: Named): Promise<void> {
  const effect = note('Their attempts are reset. Of several dead jobs with one id, only the latest is retried.')
  if (!await confirmed(`Retry all dead jobs of ${titleOf(queue)}?`, 'Retry all', effect)) return
  const tally = { retried: 0, skipped: 0 }
  const summary = (): string => `Queued ${counted(tally.retried, 'job')}.` + (tally.skipped === 0
    ? ''
    : ` Skipped ${counted(tally.skipped, 'job')} whose id a later job has taken, or that had gone.`)
  const message = await withProgress(async (report, signal) => {
    report('Retrying')
    for await (const deaths of inRevivalOrder(() => latestDeadLetters(queue))) {
      do {
        if (signal.aborted) return `Stopped. ${summary()}`
        await retry(queue, deaths.splice(0, BATCH_JOBS).map(({ id }) => id), tally)
        report(`Retrying: ${counted(tally.retried, 'job')} so far`)
      } while (deaths.length > 0)
    }
    return summary()
  }).catch(({ message }: Error) => new Error(`${summary()} Then it failed: ${sentence(message)}`))
  // The user may have navigated away.
  if (view.signal.aborted) showMessage(message)
  else await view.show({ address: addressOf('queue', queue, ['state', 'dead']), message })
}

/**
 * Yields each id's latest dead letter after the listing has passed that id, so a job that fails again is not repeated.
 */
async function * latestDeadLetters (queue: Named): AsyncGenerator<LatestDeath[]> {
  const latest = new Map<string, LatestDeath>()
  let after: string | null = null
  do {
    const request: object = { ...targetOf('queue', queue), state: 'dead', after, limit: BATCH_JOBS }
    const { lines, end } = await call<{ job: FoundJob }, { cursor: string | null }>('jobs', request)
    for (const { job: { id, cursor, group, diedAt } } of lines) latest.set(id, { id, cursor, group, diedAt })
    after = end.cursor
    const passed = [...latest.values()].slice(0, after === null ? undefined : -1)
    for (const { id } of passed) latest.delete(id)
    yield passed
  } while (after !== null)
}

/** Retries each id's latest dead letter. If one is refused, the others are resent without it. */
async function retry (queue: Named, ids: string[], tally: Tally): Promise<void> {
  while (ids.length > 0) {
    try {
      await commit(ids.map(id => ({ type: 'retry', ...targetOf('queue', queue), cursor: id })))
      tally.retried += ids.length
      return
    } catch (thrown) {
      const error = thrown as RouteError
      if (!isRefused(error) || error.operation === undefined) {
        throw new Error(`${sentence(error.message)} ${counted(ids.length, 'more job')} may have been queued`)
      }
      ids.splice(error.operation, 1)
      tally.skipped++
    }
  }
}
