/** Lists a queue's jobs by state, finds one by its id, retries or deletes it, and pauses the queue. */
import type { FoundJob } from '../../../queue/types.ts'
import { counted, decimal } from '../../format.ts'
import type { QueueReport } from '../../queues.ts'
import { call, targetOf, write } from './api.ts'
import type { Content } from './dom.ts'
import { box, button, confirmed, element, form, heading, labelled, note, submit } from './dom.ts'
import type { View } from './view.ts'
import { addressOf, PAGE_SIZE, pager, titleOf } from './view.ts'

interface ShownJob {
  readonly job: FoundJob
  readonly version: string
}

const states = [['waiting', 'Waiting'], ['running', 'Running'], ['dead', 'Dead'], ['done', 'Done']] as const

const actions = {
  retry: { verb: 'Retry', done: 'Queued', effect: 'It gets all its attempts again.' },
  discard: { verb: 'Delete', done: 'Deleted', effect: 'This cannot be undone.' },
  pause: { verb: 'Pause', done: 'Paused', effect: 'Running jobs go on. No other starts until the queue is resumed.' },
  resume: { verb: 'Resume', done: 'Resumed', effect: 'Workers start its waiting jobs again.' }
}

export async function queueView (view: View, queue: QueueReport): Promise<Content> {
  const id = view.params.get('id') ?? ''
  const state = view.params.get('state') ?? (queue.dead > 0 ? 'dead' : 'waiting')
  // A cursor belongs to one state, so the pager's links name it.
  view.params.set('state', state)
  const input = element('input', { value: id, autocapitalize: 'off', spellcheck: false })
  const search = (): Promise<void> => view.show({ address: addressOf('queue', queue, ['id', input.value]) })
  const isPaused = queue.isPaused === true
  return [
    heading([titleOf(queue), isPaused && [' ', element('span', { className: 'tag fair' }, 'paused')]],
      button('Refresh', view.show), actionButton(view, queue, isPaused ? 'resume' : 'pause', titleOf(queue))),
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
  return element('article', { className: 'card stack', ariaLabel: id },
    box('heading',
      element('h2', {}, element('a', { href: addressOf('queue', queue, ['id', id]) }, id)),
      box('buttons',
        state === 'dead' && actionButton(view, queue, 'retry', `job ${id}`, shown),
        state !== 'running' && actionButton(view, queue, 'discard', `job ${id}`, { ...shown, state }))),
    note([state, counted(job.attempts, 'attempt'), ...facts].join(' · ')),
    job.error !== undefined && note(job.error, 'bad'),
    job.onDeadError !== undefined && note(`onDead failed: ${job.onDeadError}`, 'bad'),
    element('pre', {}, JSON.stringify(job.payload, null, 2) ?? ''),
    job.stack !== undefined && element('details', {}, element('summary', {}, 'Stack'), element('pre', {}, job.stack)))
}

function timeOf (at: number | undefined): string | undefined {
  return at === undefined ? at : new Date(at).toLocaleString(undefined, { dateStyle: 'medium', timeStyle: 'long' })
}

function actionButton (view: View, queue: QueueReport, type: keyof typeof actions, subject: string, job = {}): Content {
  const { verb, done, effect } = actions[type]
  return view.canWrite && button(verb, async () => {
    if (!await confirmed(`${verb} ${subject}?`, verb, note(effect))) return
    await write({ type, ...targetOf('queue', queue), ...job })
    // Without the state in the address, other jobs would appear under the pointer after the last dead one.
    await view.show({ address: `#${view.params}`, message: `${done} ${subject}.` })
  }, type === 'discard' ? 'danger' : '')
}
