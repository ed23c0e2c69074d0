import type { TraceEvent } from '../../node/trace.ts'
import { duration, timeOf } from './format.ts'
import { slowCauses } from './slow-members.ts'

/** A human-readable event. */
export interface Told {
  /** The time of the last occurrence. */
  at: number
  text: string
  /** Only for a repeated event: the number of occurrences, and the time of the first. */
  count?: number
  firstAt?: number
}

/** Identical consecutive events within this time are merged. */
const REPEAT_MS = 60_000
/** An event this soon after a write pause began counts as its start. */
const NOTICE_MS = 500
/** A shorter wait is not listed: any write may take as long. */
const WAIT_MIN_MS = 10

type Names = (ids: readonly string[]) => string

/**
 * Summarises a trace for an operator who reviews an incident. The details of view changes stay in `trace()`.
 *
 * Identical messages are merged only if they are consecutive, so that each outage keeps its own start and end.
 */
export function describeEvents (events: readonly TraceEvent[], nameOf: (id: string) => string): Told[] {
  const described: Array<Required<Told>> = []
  for (const { at, text, count, firstAt } of sentences(events, ids => ids.map(nameOf).join(', '))) {
    const last = described.at(-1)
    if (last?.text === text && firstAt - last.at < REPEAT_MS) {
      Object.assign(last, { at: Math.max(at, last.at), count: last.count + count })
    } else {
      described.push({ at, text, count, firstAt })
    }
  }
  return described.sort((a, b) => a.at - b.at).map(({ at, text, count, firstAt }) => count === 1
    ? { at, text }
    : { at, text: `${text} (${count} times, first at ${timeOf(firstAt, at)})`, count, firstAt })
}

/** Returns one sentence per relevant event. A finished wait includes its duration. */
function sentences (events: readonly TraceEvent[], names: Names): Array<Required<Told>> {
  const all: Array<Required<Told>> = []
  const add = (text: string, firstAt: number, at = firstAt, count = 1): Told => {
    const described = { at, text, count, firstAt }
    all.push(described)
    return described
  }
  let readsWait: Told | null = null
  let writesWait: Told | null = null
  for (const [i, event] of events.entries()) {
    if (event.event === 'start') readsWait = writesWait = null
    if (event.event === 'ready' && writesWait !== null && isResumeNext(events, i)) continue
    if (event.event === 'resume' && event.ms < WAIT_MIN_MS && writesWait === null) continue
    if (event.event === 'resume') {
      // A silent member holds up writes for a while before the trace has any event of it.
      const beganAt = event.at - event.ms
      if (writesWait === null) add('Writes blocked', beganAt)
      else if (writesWait.at - beganAt > NOTICE_MS) Object.assign(writesWait, { at: beganAt, firstAt: beganAt })
    }
    if (event.event === 'ready' || event.event === 'resume') writesWait = null
    if (event.event === 'lease' && event.state === 'expired') {
      readsWait ??= add('Lease expired: consistent reads wait', event.at)
    } else if (event.event === 'lease' && event.state !== 'none' && readsWait !== null) {
      readsWait.text = `Lease expired: consistent reads waited ${duration(Math.max(0, event.at - readsWait.at))}`
      if (event.at - readsWait.at < WAIT_MIN_MS) all.splice(all.lastIndexOf(readsWait as Required<Told>), 1)
      readsWait = null
    }
    const text = describeEvent(event, names)
    if (text === '') continue
    const described = 'count' in event ? add(text, event.at, event.last, event.count) : add(text, event.at)
    if (event.event === 'notready') writesWait ??= described
  }
  return all
}

/**
 * Whether a `resume` event follows before the next outage or restart. A node is ready a moment before its first write
 * commits.
 */
function isResumeNext (events: readonly TraceEvent[], after: number): boolean {
  for (let i = after + 1; i < events.length; i++) {
    const name = events[i]?.event
    if (name === 'resume' || name === 'notready' || name === 'start') return name === 'resume'
  }
  return false
}

function describeEvent (event: TraceEvent, names: Names): string {
  switch (event.event) {
    case 'start':
      return `This node started (start ${event.start})`
    case 'stop':
      return event.why === 'closed' ? 'This node was closed' : 'This node has stopped'
    case 'failed':
      return `${event.message} (${event.code})`
    case 'error':
      return `Error: ${event.message}`
    case 'up':
      return `Connected to ${names([event.peer])}`
    case 'down': {
      const name = names([event.peer])
      return `Connection to ${name} lost: ${event.message.replace(event.peer.slice(0, 8), () => name)}`
    }
    case 'disconnect':
      return `Disconnected from ${names([event.peer])}: ${event.reason}`
    case 'view':
      return describeView(event, names)
    case 'removed':
      return 'This node was removed from the cluster'
    case 'change':
      return event.wanted
        ? `Asked to ${event.what === 'remove' ? 'remove' : 'recover with only'} ${names(event.members)}`
        : ''
    case 'deny':
      return `${names([event.id])} was refused by ${names([event.by])}: ${event.why}`
    case 'ready':
      return 'Accepting writes'
    case 'resume':
      return `Writes resumed${event.ms < WAIT_MIN_MS ? '' : `, after a pause of ${duration(event.ms)}`}`
    case 'lag':
      return `${names([event.member])} is slow: ${slowCauses[event.cause]}`
    case 'demote':
      return `${names([event.member])} is demoted, so that writes do not wait for it`
    case 'notready':
      return `Writes blocked${event.waitingFor === '' ? '' : ` (${event.waitingFor})`}`
    case 'waiting':
      return event.reason.charAt(0).toUpperCase() + event.reason.slice(1)
    case 'sync':
      return `${syncs[event.phase]} ${names([event.source])}`
    case 'synced':
      return 'Caught up'
    case 'serve':
      return `Sending a snapshot to ${names([event.peer])}`
    case 'slow':
      return `The disk took ${event.done ? '' : 'more than '}${(event.ms / 1000).toFixed(1)} s for one write`
    case 'pause':
      return `This process stalled for ${(event.ms / 1000).toFixed(1)} s`
    case 'reject':
      return `Writes were rejected: ${event.code}, ${event.outcome}`
    default:
      return ''
  }
}

const syncs = {
  log: 'Catching up from the log of',
  copy: 'Receiving a snapshot from',
  verify: 'Verifying its data against'
}

function describeView (view: TraceEvent & { event: 'view' }, names: Names): string {
  const { coordinator, members, live, excluded, admitted, joined, left } = view
  const changes = [
    [excluded, 'excluded'],
    [admitted.filter(id => !joined.includes(id)), 'readmitted'],
    [joined, 'added'],
    [left, 'removed']
  ] as const
  const described = changes.filter(([ids]) => ids.length > 0 && ids.length < members.length)
    .map(([ids, what]) => `${what} ${names(ids)}`).join(', ')
  return (
    `The cluster ${described === '' ? 'began a new epoch' : described}: ${names([coordinator])} is coordinator, ` +
    `${live.length} of ${members.length} ${live.length === 1 ? 'is' : 'are'} live`
  )
}
