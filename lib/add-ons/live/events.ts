import { isUtf8 } from 'node:buffer'
import type { Changed, Piece } from '../../replicator/feeds/changes.ts'
import type { DatabaseReplicator } from '../../replicator/replicator.ts'
import type { Bytes, Change, LiveEvent } from './format.ts'

export type Source = Pick<DatabaseReplicator<any>, 'changes' | 'sync' | 'task'> & Partial<Writer> &
  { readonly status: string }

/** What a source also needs with the option `devices`. */
export type Writer = Pick<DatabaseReplicator<any>, 'transaction'>

export type Item = Changed<Buffer, Buffer> | Piece<Buffer, Buffer>

/** JSON has no raw line breaks, so no key or value can end the event. */
export function encodeEvent (event: LiveEvent): Buffer {
  return Buffer.from(`data: ${JSON.stringify(event)}\n\n`)
}

/** Encodes the changes once. The returned function makes the event with one client's sealed position. */
export function encodeChanges (item: Item): (position: string) => Buffer {
  const changes = item.entries?.map(([key, value]) => toChange(key, value)) ??
    (item as Changed<Buffer, Buffer>).changes.map(({ key, value }) => toChange(key, value))
  const tail = Buffer.from(`","changes":${JSON.stringify(changes)}}\n\n`)
  return position => {
    // A sealed position is base64url: it needs no escapes, and has one byte for each character.
    const head = `data: {"type":"changes","position":"${position}`
    const event = Buffer.allocUnsafe(head.length + tail.length)
    event.set(tail, event.write(head, 'latin1'))
    return event
  }
}

function toChange (key: Buffer, value: Buffer | undefined): Change {
  return value === undefined ? [toBytes(key)] : [toBytes(key), toBytes(value)]
}

function toBytes (bytes: Buffer): Bytes {
  const text = isUtf8(bytes) ? bytes.toString() : null
  // JSON takes up to six characters for a control character.
  return text === null || /\p{Cc}/u.test(text) ? [bytes.toString('base64')] : text
}
