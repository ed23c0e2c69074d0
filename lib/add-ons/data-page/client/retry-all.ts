/** Retries all dead jobs of a queue. Unlike the route `revive`, this needs no admin token and may be repeated. */
import { inRevivalOrder } from '../../queue/revival-order.ts'
import { counted } from '../../monitor/format.ts'
import type { Named, RouteError } from './api.ts'
import { call, commit, isRefused, sentence, targetOf } from './api.ts'
import { confirmed, note, showMessage, withProgress } from './dom.ts'
import type { ListDead } from './latest-dead-letters.ts'
import { latestDeadLetters } from './latest-dead-letters.ts'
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
  const list: ListDead = after => call('jobs', { ...targetOf('queue', queue), state: 'dead', after, limit: BATCH_JOBS })
  const tally = { retried: 0, skipped: 0 }
  const summary = (): string => `Queued ${counted(tally.retried, 'job')}.` + (tally.skipped === 0
    ? ''
    : ` Skipped ${counted(tally.skipped, 'job')} whose id a later job has taken, or that had gone.`)
  const message = await withProgress(async (report, signal) => {
    report('Retrying')
    for await (const deaths of inRevivalOrder(() => latestDeadLetters(list))) {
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
