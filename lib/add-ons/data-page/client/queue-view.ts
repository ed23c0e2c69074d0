/** Lists a queue's schedules and its jobs, finds a job by its id, runs, retries or deletes it, and pauses the queue. */
import { stringifyExact } from '../../../base/exact-number.ts'
import type { FoundJob, Schedule } from '../../queue/types.ts'
import { counted, decimal } from '../../monitor/format.ts'
import type { QueueReport } from '../../monitor/queues.ts'
import { call, targetOf, write } from './api.ts'
import type { Content } from './dom.ts'
import { box, button, confirmed, element, form, grid, heading, labelled, note, submit, textInput } from './dom.ts'
import { retryAll } from './retry-all.ts'
import type { View } from './view.ts'
import { addressOf, cellOf, PAGE_SIZE, pager, titleOf } from './view.ts'

interface ShownJob {
  readonly job: FoundJob
  readonly version: string
}

/** The number of schedules shown above the jobs. */
const FIRST_SCHEDULES = 5

const states = [['waiting', 'Waiting'], ['running', 'Running'], ['dead', 'Dead'], ['done', 'Done']] as const

const actions = {
  runNow: {
    verb: 'Run now',
    done: 'Ended the delay of',
    effect: 'Its delay ends. It still waits for the earlier jobs of its group, a pause and the rate.'
  },
  retry: { verb: 'Retry', done: 'Queued', effect: 'Its attempts are reset.' },
  discard: { verb: 'Delete', done: 'Deleted', effect: 'This cannot be undone.' },
  pause: { verb: 'Pause', done: 'Paused', effect: 'Running jobs continue. No others start until you resume it.' },
  resume: { verb: 'Resume', done: 'Resumed', effect: 'Workers start its waiting jobs again.' }
}

export async function queueView (view: View, queue: QueueReport): Promise<Content> {
  const isPaused = queue.isPaused === true
  const isAll = view.params.has('schedules')
  return [
    heading([titleOf(queue), isPaused && [' ', element('span', { className: 'tag fair' }, 'paused')]],
      button('Refresh', view.show), actionButton(view, queue, isPaused ? 'resume' : 'pause', titleOf(queue))),
    await Promise.all([scheduleList(view, queue, isAll), !isAll && jobSection(view, queue)])
  ]
}

/** Lists the first few schedules, or with `isAll`, one page of the full list. */
async function scheduleList (view: View, queue: QueueReport, isAll: boolean): Promise<Content> {
  const page = isAll ? { after: view.params.get('after'), limit: PAGE_SIZE } : { limit: FIRST_SCHEDULES }
  const { lines, end } =
    await call<{ schedule: Schedule }, { cursor: string | null }>('schedules', { ...targetOf('queue', queue), ...page })
  const rows = lines.map(({ schedule: { name, cron, timeZone, next, coalesce, replace, catchUpMs, payload } }) => {
    const options = [coalesce && 'coalesce', replace && 'replace', catchUpMs !== undefined && `catchUpMs ${catchUpMs}`]
    return [name, next === null ? 'none' : timeOf(next), cron, timeZone, options.filter(Boolean).join(', '), payload]
      .map(value => element('span', cellOf(value)))
  })
  return [
    rows.length > 0 && grid(['Schedule', 'Next tick', 'Cron', 'Time zone', 'Options', 'Payload'], rows),
    isAll
      ? pager(view, `${counted(rows.length, 'schedule')} on this page`, end.cursor)
      : end.cursor !== null &&
        element('p', {}, element('a', { href: addressOf('queue', queue, ['schedules', '']) }, 'All schedules'))
  ]
}

async function jobSection (view: View, queue: QueueReport): Promise<Content> {
  const id = view.params.get('id') ?? ''
  const state = view.params.get('state') ?? (queue.dead > 0 ? 'dead' : 'waiting')
  // A cursor belongs to one state, so the pager's links name it.
  view.params.set('state', state)
  const input = textInput(id)
  const search = (): Promise<void> => view.show({ address: addressOf('queue', queue, ['id', input.value]) })
  return [
    form('search card', search, labelled('Job id', input), submit('Find')),
    box('tabs', states.map(([name, label]) => element('a',
      { href: addressOf('queue', queue, ['state', name]), ariaCurrent: id === '' && name === state ? 'page' : null },
      label, name !== 'done' && ` ${queue.isEstimate ? '≈' : ''}${decimal(queue[name])}`))),
    id === '' ? await jobList(view, queue, state) : await jobById(view, queue, id)
  ]
}

async function jobList (view: View, queue: QueueReport, state: string): Promise<Content> {
  const { lines, end } = await call<ShownJob, { cursor: string | null }>('jobs',
    { ...targetOf('queue', queue), state, after: view.params.get('after'), limit: PAGE_SIZE })
  return [
    state === 'dead' && queue.dead > 0 && view.canWrite &&
      box('buttons', button('Retry all dead jobs', () => retryAll(view, queue))),
    state === 'dead' && lines.length > queue.dead &&
      note('Some of these are not counted, because a later job with their id was revived.', 'card soft'),
    lines.map(line => jobCard(view, queue, line)),
    pager(view, `${counted(lines.length, `${state} job`)} on this page`, end.cursor)
  ]
}

async function jobById (view: View, queue: QueueReport, id: string): Promise<Content> {
  const { end } = await call<never, ShownJob | { job: null }>('job', { ...targetOf('queue', queue), id })
  return end.job === null ? note('No job has this id. It may have ended.', 'card soft') : jobCard(view, queue, end)
}

function jobCard (view: View, queue: QueueReport, { job, version }: ShownJob): Content {
  const { id, state, cursor, group, priority, schedule } = job
  const times = { due: timeOf(job.dueAt), died: timeOf(job.diedAt), ended: timeOf(job.doneAt) }
  const facts = Object.entries({ ...times, group, priority, schedule })
    .flatMap(([name, value]) => value === undefined ? [] : [`${name} ${value}`])
  const shown = { cursor, ifVersion: version }
  const isDelayed = state === 'waiting' && (job.dueAt ?? 0) > Date.now()
  return element('article', { className: 'card stack', ariaLabel: id },
    box('heading',
      element('h2', {}, element('a', { href: addressOf('queue', queue, ['id', id]) }, id)),
      box('buttons',
        isDelayed && actionButton(view, queue, 'runNow', `job ${id}`, shown),
        state === 'dead' && actionButton(view, queue, 'retry', `job ${id}`, shown),
        state !== 'running' && actionButton(view, queue, 'discard', `job ${id}`, { ...shown, state }))),
    note([state, counted(job.attempts, 'attempt'), ...facts].join(' · ')),
    job.error !== undefined && note(job.error, 'bad'),
    job.onDeadError !== undefined && note(`onDead failed: ${job.onDeadError}`, 'bad'),
    element('pre', {}, stringifyExact(job.payload, 2) ?? ''),
    job.stack !== undefined && element('details', {}, element('summary', {}, 'Stack'), element('pre', {}, job.stack)))
}

function timeOf (at: number | undefined): string | undefined {
  return at === undefined ? at : new Date(at).toLocaleString(undefined, { dateStyle: 'medium', timeStyle: 'long' })
}

function actionButton (view: View, queue: QueueReport, type: keyof typeof actions, subject: string, job = {}): Content {
  const { verb, done, effect } = actions[type]
  return view.canWrite && button(verb, async () => {
    if (!await confirmed(type === 'runNow' ? `Run ${subject} now?` : `${verb} ${subject}?`, verb, note(effect))) return
    await write({ type, ...targetOf('queue', queue), ...job })
    // Keep the state in the URL, or waiting jobs would appear under the pointer once no dead job remains.
    await view.show({ address: `#${view.params}`, message: `${done} ${subject}.` })
  }, type === 'discard' ? 'danger' : '')
}
