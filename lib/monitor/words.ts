import type { TraceEvent } from '../../index.ts'

/** Something that has happened, for people. */
export interface Told {
  at: number
  text: string
}

/** An event that comes again so soon is told once, in its last place. */
const REPEAT_MS = 60_000

/** What a person would ask for after a bad night. How a view came about, `trace()` tells. */
export function tell (events: readonly TraceEvent[], nameOf: (id: string) => string): Told[] {
  const told = new Map<string, { at: number, count: number }>()
  const older: Told[] = []
  const write = (text: string, { at, count }: { at: number, count: number }): Told => ({
    at,
    text: count > 1 ? `${text} (${count} times)` : text
  })
  for (const event of events) {
    const text = inWords(event, ids => ids.map(nameOf).join(', '))
    if (text === '') continue
    const [at, count] = 'count' in event ? [event.last, event.count] : [event.at, 1]
    const last = told.get(text)
    told.delete(text)
    const isRepeated = last !== undefined && event.at - last.at < REPEAT_MS
    if (last !== undefined && !isRepeated) older.push(write(text, last))
    told.set(text, { at, count: count + (isRepeated ? last.count : 0) })
  }
  return [...older, ...[...told].map(([text, last]) => write(text, last))].sort((a, b) => a.at - b.at)
}

function inWords (event: TraceEvent, names: (ids: readonly string[]) => string): string {
  switch (event.event) {
    case 'start':
      return `Start ${event.start} of this node`
    case 'stop':
      return event.why === 'closed' ? 'This node was closed' : 'This node has stopped'
    case 'failed':
      return `${event.message} (${event.code})`
    case 'error':
      return `Error: ${event.message}`
    case 'up':
      return `Connected with ${names([event.peer])}`
    case 'down':
      return `Connection with ${names([event.peer])} lost: ${event.message}`
    case 'disconnect':
      return `Hung up on ${names([event.peer])}: ${event.reason}`
    case 'view':
      return describeView(event, names)
    case 'removed':
      return 'This node was removed from the cluster'
    case 'change':
      return event.wanted
        ? `Asked to ${event.what === 'remove' ? 'remove' : 'go on with only'} ${names(event.members)}`
        : ''
    case 'deny':
      return `${names([event.id])} was refused by ${names([event.by])}: ${event.why}`
    case 'ready':
      return 'Writes commit'
    case 'notready':
      return `Writes wait${event.waitingFor === '' ? '' : ` (${event.waitingFor})`}`
    case 'waiting':
      return event.reason.charAt(0).toUpperCase() + event.reason.slice(1)
    case 'lease':
      return event.state === 'expired' ? 'Lease expired: consistent reads wait' : ''
    case 'sync':
      return `${syncs[event.phase]} ${names([event.source])}`
    case 'synced':
      return 'Has everything that it lacked'
    case 'serve':
      return `Gives a copy of the data to ${names([event.peer])}`
    case 'slow':
      return `The disk took ${event.done ? '' : 'more than '}${(event.ms / 1000).toFixed(1)} s for one step`
    case 'pause':
      return `This process stood still for ${(event.ms / 1000).toFixed(1)} s`
    case 'reject':
      return `Writes were rejected: ${event.code}, ${event.outcome}`
    default:
      return ''
  }
}

const syncs = {
  log: 'Gets what was written meanwhile from',
  copy: 'Gets a copy of the data from',
  verify: 'Compares its copy with that of'
}

function describeView (view: TraceEvent & { event: 'view' }, names: (ids: readonly string[]) => string): string {
  const { coordinator, members, live, excluded, admitted, joined, left } = view
  const changes = [
    [excluded, 'goes on without'],
    [admitted.filter(id => !joined.includes(id)), 'has back'],
    [joined, 'has the new member'],
    [left, 'has parted with']
  ] as const
  const told = changes.filter(([ids]) => ids.length > 0 && ids.length < members.length)
    .map(([ids, what]) => `${what} ${names(ids)}`).join(', ')
  return (
    `The cluster ${told === '' ? 'goes on' : told}: ${names([coordinator])} coordinates, ` +
    `${live.length} of ${members.length} are live`
  )
}
