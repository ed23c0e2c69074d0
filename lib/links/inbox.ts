import { isHidden, isReserved } from '../store/keys.ts'
import { isGoing } from '../store/layout.ts'
import { WireError } from '../wire/bytes.ts'
import type { WireMessage } from '../wire/messages.ts'
import { readMessages } from '../wire/messages.ts'
import type { Group } from '../core/model/entry.ts'
import { touches } from '../core/model/operations.ts'

/** Decodes a frame. Throws a WireError on an invalid one, and on one that reaches into the node's own records. */
export function readFrame (body: Uint8Array): WireMessage[] {
  const messages = readMessages(body)
  for (const message of messages) {
    switch (message.type) {
      case 'submit':
        for (const write of message.writes) refuseReserved(write.body)
        break
      case 'prepare':
        refuseGroup(message.group)
        break
      case 'fetched':
        for (const group of message.groups) refuseGroup(group)
        break
      case 'copy':
        if (message.after !== null) refuseKey(message.after)
        break
      case 'chunk':
        // Not only the entries: what is between these keys and not among the entries is going to be deleted.
        refuseKey(message.after)
        if (message.through !== null) refuseKey(message.through)
        for (const [key] of message.entries) refuseKey(key)
        break
    }
  }
  return messages
}

function refuseGroup (group: Group): void {
  for (const entry of group.entries) if (entry.kind === 'write') refuseReserved(entry.body)
}

function refuseReserved (body: Uint8Array): void {
  if (touches(body, isLocal)) throw new WireError('an operation on a reserved key')
}

function refuseKey (key: Uint8Array): void {
  // But for what goes with the user's keys.
  if (isLocal(key) && !isGoing(key)) throw new WireError('a copy of a reserved key')
}

/** The node's own records, which no write changes. */
function isLocal (key: Uint8Array): boolean {
  return isReserved(key) && !isHidden(key)
}
