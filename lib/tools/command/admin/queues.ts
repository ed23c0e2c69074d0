import { adminLimits } from '../../../add-ons/http-api/protocol.ts'
import { counted, decimal, duration } from '../../../add-ons/monitor/format.ts'
import type { QueueReport } from '../../../add-ons/monitor/queues.ts'
import type { DeadJob } from '../../../add-ons/queue/types.ts'
import { command, UsageError } from '../command.ts'
import type { Output } from '../output.ts'
import { printableInLine, printableJson } from '../printable.ts'
import { formatTable } from '../text-table.ts'
import { AdminClient, nodeHelp, nodeOptions } from './client.ts'
import { confirm, yesOption } from './confirm.ts'

/** Without `--json`, payloads are truncated to this length. */
const PAYLOAD_CHARS = 200

export const queues = command({
  summary: 'Counts the jobs of all queues; lists, revives or deletes dead jobs; or runs waiting jobs now.',
  notes: `${nodeHelp} The exit code is 1 if a job was skipped because it is not dead, or because another job now has ` +
    'its id. With --run-now, a job is skipped if it is not waiting.',
  words: 'NODE [QUEUE] [ID…]',
  options: {
    revive: { what: 'retry these dead jobs, with their attempts reset' },
    delete: { what: 'delete these dead jobs' },
    'run-now': { what: 'end the delay or backoff of these waiting jobs' },
    all: { what: 'revive or delete all dead jobs of the queue, after confirmation; give no IDs' },
    limit: { value: 'N', what: 'list at most N dead jobs' },
    sublevel: {
      value: 'NAME', many: true, what: 'the sublevel that contains the queue, if its clients are limited to one'
    },
    ...yesOption,
    ...nodeOptions
  },
  examples: [
    ['queues db1:9000', 'waiting, running and dead jobs of each queue'],
    ['queues db1:9000 hooks', 'the dead jobs of hooks, with their errors'],
    ['queues db1:9000 hooks --revive --all', 'after the cause is fixed'],
    ['queues db1:9000 hooks order/17 --run-now', 'without waiting for its next attempt']
  ],
  async run ([node = '', queue, ...ids], options, output) {
    const { revive, all, sublevel } = options
    const fields = { queue, ...sublevel.length > 0 && { sublevel } }
    if (options['run-now']) {
      if (queue === undefined || ids.length === 0) throw new UsageError('Give a queue, and the ids of waiting jobs')
      if (revive || options.delete || all || options.limit !== undefined) {
        throw new UsageError('--run-now cannot be combined with --revive, --delete, --all or --limit')
      }
      return await runNow(await AdminClient.forChange(node, options), fields, [...new Set(ids)], output)
    }
    if (!revive && !options.delete) {
      if (all || ids.length > 0) throw new UsageError('Say what to do with them: --revive, --delete or --run-now')
      if (options.limit !== undefined && !/^[1-9]\d{0,14}$/.test(options.limit)) {
        throw new UsageError('--limit takes a whole number from 1')
      }
      const client = await AdminClient.of(node, options)
      if (queue === undefined) await listQueues(client, sublevel, output)
      else await listDead(client, { ...fields, limit: options.limit && Number(options.limit) }, output)
      return true
    }
    if (revive && options.delete) throw new UsageError('Give either --revive or --delete')
    if (queue === undefined || (ids.length > 0) === all) throw new UsageError('Give a queue, and either ids or --all')
    if (options.limit !== undefined) throw new UsageError('--limit is only for listing')
    const client = await AdminClient.forChange(node, options)
    const plan = `This ${revive ? 'revives' : 'deletes'} all dead jobs of the queue ${printableInLine(queue)}, ` +
      `in the cluster of ${client.label}`
    if (all && !await confirm(output, plan, options.yes)) return false
    const skipped: string[] = []
    const request = { ...fields, ...all ? { all } : { ids: [...new Set(ids)] } }
    const { changed } = await client.call(revive ? 'revive' : 'discard', request, line => skipped.push(line.skipped))
    return await reportChanged(output, revive ? 'Revived' : 'Deleted', changed, skipped)
  }
})

/** Uses one transaction, so that an error applies to all jobs. */
async function runNow (client: AdminClient, queue: object, ids: string[], output: Output): Promise<boolean> {
  const operations = ids.map(id => ({ type: 'runNow', ...queue, id }))
  const { results = [] } = await client.call('write', { operations, log: true })
  const skipped = ids.filter((_, i) => results[i]?.found !== true)
  return await reportChanged(output, 'Ended the delay of', ids.length - skipped.length, skipped)
}

/** Resolves with whether no job was skipped. */
async function reportChanged (output: Output, done: string, changed: number, skipped: string[]): Promise<boolean> {
  const lines = [`${done} ${counted(changed, 'job')}`, ...skipped.map(id => `Skipped ${printableInLine(id)}`)]
  await output.print({ changed, skipped }, lines.join('\n'))
  return skipped.length === 0
}

/** The queues of this sublevel, and of those within it that clients are confined to. */
async function countQueues (client: AdminClient, sublevel: readonly string[], output: Output): Promise<QueueReport[]> {
  const reports: QueueReport[] = []
  const add = (report: QueueReport): void => {
    if (sublevel.every((name, i) => report.sublevel[i] === name)) reports.push(report)
  }
  // The route `queues` covers only the sublevels that clients are confined to. `counts` covers any.
  if (sublevel.length === 0) {
    await client.call('queues', {}, add)
  } else if ((await client.call('counts', { sublevel }, add)).isPartial) {
    output.note(`Only the first ${counted(adminLimits.items, 'queue')} of a sublevel are listed`)
  }
  return reports
}

async function listQueues (client: AdminClient, sublevel: readonly string[], output: Output): Promise<void> {
  const reports = await countQueues(client, sublevel, output)
  const rows = reports.map(({ name, sublevel, waiting, running, dead, oldestDueMs, isEstimate, isPaused }) => [
    printableInLine([...sublevel, name].join(' > ')),
    ...[waiting, running, dead].map(count => decimal(count)),
    oldestDueMs === 0 ? '' : duration(oldestDueMs),
    [isEstimate && 'estimated', isPaused === true && 'paused'].filter(Boolean).join(', ')
  ])
  if (output.isJson) for (const report of reports) await output.print(report, '')
  else if (reports.length === 0) await output.print(null, 'There is no queue')
  else await output.print(null, formatTable(['queue', 'waiting', 'running', 'dead', 'oldest due', ''], rows, Infinity))
}

async function listDead (client: AdminClient, request: object, output: Output): Promise<void> {
  let count = 0
  for await (const jobs of client.stream('dead', request)) {
    for (const { job } of jobs) await output.print(job, describe(job))
    count += jobs.length
  }
  if (count === 0 && !output.isJson) await output.print(null, 'No job is dead')
}

function describe ({ id, attempts, diedAt, error = '', stack = '', onDeadError, payload = null }: DeadJob): string {
  const json = printableJson(payload)
  const when = new Date(diedAt ?? NaN).toJSON() as string | null
  const causes = [...String(stack).matchAll(/^Caused by: (.*)/gm)].map(([, cause = '']) => cause)
  return [
    `${printableInLine(id)}  after ${counted(attempts, 'attempt')}${when === null ? '' : `, at ${when}`}`,
    `  error:   ${printableInLine(String(error))}`,
    ...causes.map(cause => `  cause:   ${printableInLine(cause)}`),
    ...onDeadError === undefined ? [] : [`  onDead:  ${printableInLine(String(onDeadError))}`],
    `  payload: ${json.length > PAYLOAD_CHARS ? `${json.slice(0, PAYLOAD_CHARS)}…` : json}`
  ].join('\n')
}
