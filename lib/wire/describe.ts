// In a browser, `lib/browser/describe.ts` takes the place of this file.
import { lastPosition } from '../core/model/entry.ts'
import type { WireMessage } from './messages.ts'

/** Summarizes a message for debug output. */
export function describe (message: WireMessage): string {
  switch (message.type) {
    case 'prepare':
      return `prepare ${message.group.first}..${lastPosition(message.group)}, committed ${message.committed}`
    case 'submit':
      return `submit ${message.origin}:${message.first}..${message.first + message.writes.length - 1}`
    case 'withdraw':
      return `withdraw ${message.origin}:${message.number}`
    case 'ack':
      return `ack ${message.end}`
    case 'commit':
      return `commit ${message.committed}`
    case 'fetch':
      return `fetch from ${message.outline.base + 1} or later`
    case 'fetched':
      return describeFetched(message)
    // Keys are user data, and must not be logged.
    case 'copy':
      return message.after === null
        ? 'copy'
        : `copy after a key of ${message.after.length} bytes, at ${message.applied}`
    case 'snapshot':
      return `snapshot at ${message.base.position}`
    case 'chunk':
      return (
        `chunk of ${message.entries.length} entries, high ` +
        `${message.high}${message.through === null ? ', the last' : ''}`
      )
    case 'relay':
      return `relay ${describe(message.message)} of ${message.node.slice(0, 8)}`
    default:
      return message.type
  }
}

function describeFetched ({ common, committed, truncated, groups }: Extract<WireMessage, { type: 'fetched' }>): string {
  if (truncated) return `fetched nothing after ${common}: truncated`
  const [first, last] = [groups[0], groups[groups.length - 1]]
  const range = first === undefined || last === undefined ? 'nothing' : `${first.first}..${lastPosition(last)}`
  return `fetched ${range} after ${common}, committed ${committed}`
}
